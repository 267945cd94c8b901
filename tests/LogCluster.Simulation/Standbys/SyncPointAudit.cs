using LogCluster.Metadata.Controllers;
using LogCluster.Protocol;
using LogCluster.Protocol.Rpc;
using LogCluster.Simulation.Backups;
using LogCluster.Simulation.Queues;

namespace LogCluster.Simulation.Standbys;

/// <summary>
/// Checks every stored sync point against the transactions, because a wrong order of the snapshot's steps shows in few of them. It also
/// checks that older sync points are deleted.
/// </summary>
internal sealed class SyncPointAudit(Site standby, BackupLedger ledger) : RetryingClient(standby.Workload, "auditor")
{
    /// <summary>Each crash between a write and the deletion that follows it may leave one more sync point.</summary>
    private const int StoredPointsMax = 5;

    private readonly SortedSet<long> _endOffsets = [];

    protected override async Task RunAsync()
    {
        for (var id = PartitionsOf(SystemTopic.SyncPoints.Name)[0]; ; await Delay(1_000))
        {
            await RepeatAsync(
                () => LeaderOf(id),
                RpcCalls.ReadSyncPoint.WriteRequest(new()),
                version: 0,
                response =>
                {
                    var result = RpcCalls.ReadSyncPoint.ReadResponse(response);
                    if (result.Response is { } stored && _endOffsets.Add(stored.EndOffset))
                        Check(VersionPrefix.Decode<SyncPoint>(stored.Value)!.Point);
                    return result.Code;
                }
            );
        }
    }

    private void Check(RestorePoint point)
    {
        var current = point.Topics.FindAll(topic => topic.TimeMs == point.TimeMs).ToDictionary(topic => topic.Name, StringComparer.Ordinal);
        if (
            current.ContainsKey(BackupLedger.Events)
            && current.TryGetValue(BackupLedger.Copies, out var copies)
            && ledger.FindMismatch(point, copies) is { } mismatch
        )
            throw World.Fail(mismatch);
        var startOffset = Cluster
            .Ids.SelectMany(id => Cluster[id].Replicas)
            .Where(replica => replica.TopicPartition.Topic == SystemTopic.SyncPoints.Name)
            .Max(replica => (long?)replica.Log.LogStartOffset);
        if (_endOffsets.Count(offset => offset > startOffset) > StoredPointsMax)
            throw World.Fail("sync points accumulate");
    }
}
