using LogCluster.Core;
using LogCluster.Core.Waiting;
using LogCluster.Metadata.Controllers;
using LogCluster.Protocol;
using LogCluster.Replication.Quorum;
using LogCluster.Replication.Voters;

namespace LogCluster.Node.Quorum;

/// <summary>
/// Handles AddRaftVoter, RemoveRaftVoter and UpdateRaftVoter at the leader (KIP-853), and the upgrade to kraft.version 1, which allows
/// them. A change waits, until the request's timeout, for the previous one to be committed and for a new voter to catch up. Thread-safe.
/// </summary>
/// <param name="self">This node as a voter.</param>
public sealed class VoterAdministration(RaftDriver raft, RaftWire wire, Voter self, TimeProvider time)
{
    /// <summary>The timeout for requests that do not specify their own.</summary>
    private static readonly TimeSpan DefaultTimeout = TimeSpan.FromSeconds(30);

    private static readonly TimeSpan RetryInterval = TimeSpan.FromMilliseconds(50);

    private volatile bool _isAborted;

    /// <summary>Fails pending voter changes with REQUEST_TIMED_OUT. Changes that are already in the log may still be committed.</summary>
    public void Abort() => _isAborted = true;

    public async Task<AddRaftVoterResponse> AddAsync(AddRaftVoterRequest request)
    {
        var fault = Check(request.ClusterId, request.VoterId)
            ?? CheckVersion()
            ?? (request.VoterDirectoryId.IsZero ? new Fault(ErrorCode.InvalidRequest, "The new voter's directory id is missing.") : null)
            ?? (request.Listeners.Count == 0 ? new Fault(ErrorCode.InvalidRequest, "The new voter has no listener.") : null);
        if (fault is null)
        {
            var voter = new Voter(
                new ReplicaKey(new NodeId(request.VoterId), request.VoterDirectoryId),
                [.. request.Listeners.Select(listener => new VoterEndpoint(listener.Name, listener.Host, listener.Port))]
            );
            var timeout = TimeSpan.FromMilliseconds(Math.Max(0, request.TimeoutMs));
            fault = await ChangeAsync(
                () => raft.TryAddVoter(voter),
                timeout,
                request.AckWhenCommitted,
                $"Voter {voter.Key} has not caught up, or another change is in progress."
            );
        }

        return new AddRaftVoterResponse { ErrorCode = fault?.Code ?? ErrorCode.None, ErrorMessage = fault?.Message };
    }

    public async Task<RemoveRaftVoterResponse> RemoveAsync(RemoveRaftVoterRequest request)
    {
        var key = new ReplicaKey(new NodeId(request.VoterId), request.VoterDirectoryId);
        var fault = Check(request.ClusterId, request.VoterId)
            ?? CheckVersion()
            ?? await ChangeAsync(
                () => raft.TryRemoveVoter(key),
                DefaultTimeout,
                waitsForCommit: true,
                "Another voter change is in progress."
            );
        return new RemoveRaftVoterResponse { ErrorCode = fault?.Code ?? ErrorCode.None, ErrorMessage = fault?.Message };
    }

    public async Task<UpdateRaftVoterResponse> UpdateAsync(UpdateRaftVoterRequest request)
    {
        var voter = new Voter(
            new ReplicaKey(new NodeId(request.VoterId), request.VoterDirectoryId),
            [.. request.Listeners.Select(listener => new VoterEndpoint(listener.Name, listener.Host, listener.Port))],
            request.KRaftVersionFeature.MinSupportedVersion,
            request.KRaftVersionFeature.MaxSupportedVersion
        );
        var fault = Check(request.ClusterId, request.VoterId)
            ?? (request.CurrentLeaderEpoch != raft.LeaderEpoch.Value ? new Fault(EpochFault(request.CurrentLeaderEpoch), null) : null)
            // Kafka's voters fetch again only after this response, and the commit may need them.
            ?? await ChangeAsync(
                () => raft.TryUpdateVoter(voter),
                DefaultTimeout,
                waitsForCommit: false,
                "Another voter change is in progress."
            );
        return new UpdateRaftVoterResponse
        {
            ErrorCode = fault?.Code ?? ErrorCode.None,
            CurrentLeader = new() { LeaderId = raft.Leader.Value, LeaderEpoch = raft.LeaderEpoch.Value },
        };
    }

    private ErrorCode EpochFault(int epoch) => epoch < raft.LeaderEpoch.Value ? ErrorCode.FencedLeaderEpoch : ErrorCode.UnknownLeaderEpoch;

    private Fault? Check(string? cluster, int voter)
    {
        if (!wire.IsOurs(cluster))
            return new Fault(ErrorCode.InconsistentClusterId, "The request is for another cluster.");
        return voter < 0 ? new Fault(ErrorCode.InvalidRequest, $"{voter} is not a valid voter id.") : null;
    }

    /// <summary>Rejects voter changes under kraft.version 0, where each node's configuration defines the voters.</summary>
    private Fault? CheckVersion() =>
        raft.Voters.KRaftVersion == 0
            ? new Fault(
                ErrorCode.UnsupportedVersion,
                "This cluster has static voters (controller.quorum.voters); changing them requires kraft.version 1."
            )
            : null;

    public QuorumLevel Level =>
        new(
            raft.Voters.KRaftVersion,
            raft.TryUpgradeVoters(self, isDryRun: true) == ErrorCode.InvalidUpdateVersion ? DescribeUpgrade : null
        );

    /// <summary>Raises kraft.version to 1, which moves the voters into the log. Completes when that is committed.</summary>
    public Task<Fault?> UpgradeAsync() =>
        ChangeAsync(() => raft.TryUpgradeVoters(self), DefaultTimeout, waitsForCommit: true, "A voter change is in progress.");

    private static string DescribeUpgrade =>
        $"Invalid upgrade of {FeatureLevels.KRaftVersionName} to KRAFT_VERSION_{FeatureLevels.KRaftVersionMax} because not all of the "
        + "voters support it";

    private async Task<Fault?> ChangeAsync(Func<ErrorCode> change, TimeSpan timeout, bool waitsForCommit, string onTimeout)
    {
        var started = time.GetTimestamp();
        while (true)
        {
            var error = change();
            if (error == ErrorCode.None && !waitsForCommit)
                return null;
            if (error == ErrorCode.None)
                return await IsCommittedAsync(raft.LogEndOffset) ? null : new Fault(ErrorCode.RequestTimedOut, onTimeout);
            if (error != ErrorCode.RequestTimedOut)
                return new Fault(error, Describe(error));
            if (IsOver())
                return new Fault(error, onTimeout);
            await Task.Delay(RetryInterval, time);
        }

        bool IsOver() => _isAborted || time.GetElapsedTime(started) >= timeout;

        async Task<bool> IsCommittedAsync(long endOffset)
        {
            var outcome = WaitOutcome.TimedOut;
            while (outcome == WaitOutcome.TimedOut && !IsOver())
                outcome = await raft.HighWatermark.WaitForAsync(endOffset, RetryInterval);
            return raft.HighWatermark.Current >= endOffset;
        }
    }

    private static string Describe(ErrorCode error) =>
        error switch
        {
            ErrorCode.DuplicateVoter => "The node is already a voter.",
            ErrorCode.VoterNotFound => "There is no such voter, or it is the last one.",
            ErrorCode.InvalidUpdateVersion => DescribeUpgrade,
            _ => "This node does not lead the metadata quorum.",
        };
}
