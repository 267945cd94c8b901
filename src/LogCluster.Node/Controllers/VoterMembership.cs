using LogCluster.Core;
using LogCluster.Core.Waiting;
using LogCluster.Node.Quorum;
using LogCluster.Node.Settings;
using LogCluster.Protocol;
using LogCluster.Replication.Quorum;
using LogCluster.Replication.Voters;
using LogCluster.StateMachines;

namespace LogCluster.Node.Controllers;

/// <summary>
/// Keeps the place of this controller among the voters (KIP-853). A voter whose endpoints changed updates them at the leader. With
/// <c>controller.quorum.auto.join.enable</c> an observer asks to become a voter, and first removes a voter with its id and another
/// directory. Under kraft.version 0 a voter reports to each new leader once, which needs that for an upgrade. Like Kafka it checks after
/// every fetch timeout, but more often until its first join. One loop, from start to stop.
/// </summary>
internal sealed class VoterMembership(
    RaftDriver raft,
    ControllerClient client,
    Voter self,
    string clusterId,
    NodeSettings settings,
    FeatureGuard features,
    TimeProvider time
)
{
    /// <summary>The checks of a new controller come this often: until it votes, the cluster depends on fewer nodes than it seems.</summary>
    private static readonly TimeSpan EagerPeriod = TimeSpan.FromMilliseconds(50);

    /// <summary>After so many such periods a join is in trouble, and neither haste nor waiting helps.</summary>
    private const int EagerPeriodsMax = 200;

    /// <summary>The last leader epoch in which this voter reported under kraft.version 0.</summary>
    private LeaderEpoch _updatedEpoch = LeaderEpoch.None;

    private RaftOptions Timers => settings.Quorum.Timers;

    private bool IsVoter => raft.Voters.Find(self.Key.Id)?.Key == self.Key;

    /// <summary>A voter that stops at once for a feature level would cost the quorum a vote.</summary>
    private bool Joins => settings.Quorum.JoinsByItself && features.IsSatisfied;

    public async Task RunAsync()
    {
        for (var i = 0; i < EagerPeriodsMax && settings.Quorum.JoinsByItself && !IsVoter && !raft.IsStopped; i++)
            await CheckAfterAsync(EagerPeriod);
        while (!raft.IsStopped)
            await CheckAfterAsync(TimeSpan.FromMilliseconds(Timers.FetchTimeoutMs));
    }

    /// <summary>
    /// Completes when a committed set of at least <paramref name="count"/> voters includes this controller, or after ten seconds: a broker
    /// is of use even if its controller cannot vote.
    /// </summary>
    public async Task WaitForVotersAsync(int count, CancellationToken stop)
    {
        long? votersEndOffset = null;
        for (var i = 0; i < EagerPeriodsMax && !raft.IsStopped; i++)
        {
            if (IsVoter && raft.Voters.Count >= count)
                votersEndOffset ??= raft.LogEndOffset;
            if (raft.HighWatermark.Current >= votersEndOffset)
                return;
            await Task.Delay(EagerPeriod, time, stop);
        }
    }

    private async Task CheckAfterAsync(TimeSpan period)
    {
        var outcome = await raft.LeadershipChanges.WaitForAsync(raft.LeadershipChanges.Current + 1, period);
        if (outcome == WaitOutcome.TimedOut && !raft.IsStopped)
            await CheckAsync();
    }

    private async Task CheckAsync()
    {
        var voters = raft.Voters;
        var known = voters.Find(self.Key.Id);
        try
        {
            if (voters.KRaftVersion == 0)
                await UpdateOnceAsync(isVoter: known is not null);
            else if (known is null)
                await JoinAsync();
            else if (known.Key != self.Key)
                await LeaveAsync(known.Key);
            else if ((settings.NamesControllerHosts || !settings.Quorum.IsAlone) && !known.Equals(self))
                await UpdateAsync();
        }
        catch (Exception e) when (e is LeaderUnavailableException or IOException)
        {
            // There is no leader now. The next check tries again.
        }
    }

    private Task JoinAsync() =>
        !Joins
            ? Task.CompletedTask
            : client.JoinVotersAsync(
                new AddRaftVoterRequest
                {
                    ClusterId = clusterId,
                    TimeoutMs = Timers.RequestTimeoutMs,
                    VoterId = self.Key.Id.Value,
                    VoterDirectoryId = self.Key.DirectoryId,
                    Listeners = [.. self.Endpoints.Select(RaftWire.ToWire)],
                    // The commit may need this node, which does not fetch while it waits.
                    AckWhenCommitted = false,
                }
            );

    private Task LeaveAsync(ReplicaKey former) =>
        !Joins
            ? Task.CompletedTask
            : client.LeaveVotersAsync(
                new RemoveRaftVoterRequest
                {
                    ClusterId = clusterId,
                    VoterId = former.Id.Value,
                    VoterDirectoryId = former.DirectoryId,
                }
            );

    /// <summary>Does nothing on the leader, nor before this node's log names the voters.</summary>
    private async Task UpdateOnceAsync(bool isVoter)
    {
        var epoch = raft.LeaderEpoch;
        if (isVoter && !raft.IsLeader && epoch != _updatedEpoch)
        {
            var updated = await UpdateAsync();
            if (updated.ErrorCode == ErrorCode.None)
                _updatedEpoch = epoch;
        }
    }

    private Task<UpdateRaftVoterResponse> UpdateAsync() =>
        client.UpdateOwnVoterAsync(
            new UpdateRaftVoterRequest
            {
                ClusterId = clusterId,
                CurrentLeaderEpoch = raft.LeaderEpoch.Value,
                VoterId = self.Key.Id.Value,
                VoterDirectoryId = self.Key.DirectoryId,
                Listeners = [.. self.Endpoints.Select(RaftWire.ToWire)],
                KRaftVersionFeature = new() { MinSupportedVersion = self.KRaftVersionMin, MaxSupportedVersion = self.KRaftVersionMax },
            }
        );
}
