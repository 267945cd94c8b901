using LogCluster.Core;
using LogCluster.Core.Waiting;
using LogCluster.Metadata.Controllers;
using LogCluster.Metadata.Images;
using LogCluster.Networking;
using LogCluster.Node.Runtime;
using LogCluster.Protocol;
using LogCluster.Replication.Quorum;
using LogCluster.StateMachines;

namespace LogCluster.Node.Controllers;

/// <summary>
/// Collects log end offsets from the brokers, so that the active controller can elect leaders for partitions without an active replica
/// that is known to be complete. Such partitions follow the failure of the last in-sync replica, <c>recover-quorum</c> or a restored
/// backup.
/// </summary>
/// <param name="applied">The offset of the applied metadata, whose changes start a survey.</param>
/// <param name="addressOf">Where the controller reaches a broker; null if it has no listener.</param>
internal sealed class LogEndSurvey(
    StateMachineHost<ClusterController> host,
    RaftDriver raft,
    OffsetMonitor applied,
    NodeRuntime runtime,
    Func<BrokerImage, PeerAddress?> addressOf
)
{
    private const short Version = 4;

    /// <summary>The pause after a survey, which limits the surveys of a partition that waits while the metadata keeps changing.</summary>
    private static readonly TimeSpan IntervalMin = TimeSpan.FromMilliseconds(50);
    private static readonly TimeSpan IntervalMax = TimeSpan.FromMilliseconds(500);
    private static readonly TimeSpan RequestTimeout = TimeSpan.FromSeconds(5);

    /// <summary>How long all requests to an active broker must fail until it is unreachable. A dead broker is fenced sooner.</summary>
    private static readonly TimeSpan FailureMax = TimeSpan.FromSeconds(15);

    /// <summary>When each broker's requests began to fail, by its registration.</summary>
    private Dictionary<(NodeId Broker, long Epoch), long> _failingSince = [];

    /// <summary>Surveys the brokers whenever this node is the active controller and a partition awaits its logs.</summary>
    public async Task RunAsync()
    {
        while (true)
        {
            var seen = applied.Current;
            var hasSurveyed = raft.IsLeader && await TrySurveyAsync();
            if (hasSurveyed)
                await raft.LeadershipChanges.DelayAsync(IntervalMin);
            else
                _failingSince.Clear();
            if (await applied.WaitForAsync(seen + 1, hasSurveyed ? IntervalMax : Timeout.InfiniteTimeSpan) == WaitOutcome.Closed)
                return;
        }
    }

    /// <summary>Runs one survey and its elections. Returns false if no partition requires a survey.</summary>
    private async Task<bool> TrySurveyAsync()
    {
        try
        {
            var (image, brokers) = await host.ExecuteAsync<(MetadataImage, IReadOnlyList<BrokerImage>)>(
                (controller, _) => (controller.Image, controller.BrokersToSurvey())
            );
            if (brokers.Count == 0)
                return false;
            var reports = await brokers.Select(broker => AskAsync(broker, image)).ToList().InOrderAsync();
            var unreachable = FindUnreachable(brokers.Where((_, index) => reports[index] is null));
            await host.ExecuteAsync((controller, _) => controller.ElectByLogs(image, reports.SelectMany(ends => ends ?? []), unreachable));
        }
        catch (Exception e) when (e is LeaderUnavailableException or IOException)
        {
            // Another controller took over, or the disk failed, which is reported where it happens.
        }

        return true;
    }

    private List<NodeId> FindUnreachable(IEnumerable<BrokerImage> failed)
    {
        var now = runtime.Time.GetTimestamp();
        var registrations = failed.Select(broker => (broker.Id, broker.Epoch)).ToList();
        _failingSince = registrations.ToDictionary(one => one, one => _failingSince.GetValueOrDefault(one, now));
        return [.. registrations.Where(one => runtime.Time.GetElapsedTime(_failingSince[one]) >= FailureMax).Select(one => one.Id)];
    }

    /// <summary>Returns the logs of a broker's leaderless partitions; null if the request fails.</summary>
    private async Task<List<ReplicaLogEnd>?> AskAsync(BrokerImage broker, MetadataImage image)
    {
        if (addressOf(broker) is not { } address)
            return null;
        try
        {
            using var client = new PeerClient(runtime.ToBrokers, $"admin-{raft.Self.Id}", runtime.Time);
            using var response = await client.SendAsync(address, new DescribeLogDirsRequest { Topics = null }, Version, RequestTimeout);
            if (response.Body.ErrorCode != ErrorCode.None)
                return null;
            return
            [
                .. from topic in response.Body.Results.SelectMany(directory => directory.Topics)
                let known = image.FindTopic(topic.Name)
                from log in topic.Partitions
                where known is not null && (log.EndOffset >= 0 || log.IsUnopened)
                let endOffset = log.EndOffset >= 0 ? log.EndOffset : long.MaxValue
                select new ReplicaLogEnd(known.Id, log.PartitionIndex, broker.Id, new LeaderEpoch(log.LatestEpoch), endOffset)
                {
                    IsIntact = log.IsIntact || !runtime.Failpoints.DistrustsCrashedLogs,
                    IsDamaged = log.DamagedOffset >= 0,
                    IsUnopened = log.IsUnopened,
                },
            ];
        }
        catch (IOException)
        {
            return null;
        }
    }
}
