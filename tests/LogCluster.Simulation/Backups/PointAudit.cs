using LogCluster.Backup.Format;
using LogCluster.Protocol;
using LogCluster.Protocol.Rpc;
using LogCluster.Records;
using LogCluster.Simulation.Clusters;
using LogCluster.Simulation.Queues;

namespace LogCluster.Simulation.Backups;

/// <summary>
/// Asks for many points, and checks the marks of each against the transactions. A wrong order of the steps shows in few points, and only
/// one is restored.
/// </summary>
internal sealed class PointAudit(ClusterWorkload workload, BackupLedger ledger) : PointWaiter(workload, "auditor")
{
    private const byte CommitMarkerType = 1;

    private readonly HashSet<string> _seen = new(StringComparer.Ordinal);

    protected override async Task RunAsync()
    {
        for (; ; await Delay(Random.Next(1_000)))
        {
            await OperateAsync(RpcCalls.BackUpNow);
            foreach (var (key, bytes) in World.Bucket.Objects)
            {
                if (key.Contains("/points/", StringComparison.Ordinal) && _seen.Add(key))
                    Check(Decode(bytes), key[..key.IndexOf("points/", StringComparison.Ordinal)]);
            }
        }
    }

    private static RestorePoint Decode(byte[] bytes) =>
        RestorePointCodec.Decode(bytes, bytes[RestorePointCodec.HeaderBytes..])!.Value.Point;

    private void Check(RestorePoint point, string prefix)
    {
        if (point.Topics.Find(topic => topic.Name == BackupLedger.Copies && topic.TimeMs == point.TimeMs) is not { } copies)
            return;
        if (ledger.FindMismatch(point, copies) is { } mismatch)
            throw World.Fail(mismatch);
        var passed = BackupLedger.PositionIn(point) - 1;
        foreach (var saved in copies.Partitions)
        {
            if (FindLastCommitted(copies, saved, $"{prefix}topics/{copies.Id}/") is { } last && last != passed)
                throw World.Fail($"the point of {point.TimeMs} has the offset of copy {passed}, but partition {saved.Index} has {last}");
        }
    }

    /// <summary>
    /// Returns the number in the last committed transaction of a saved partition. Null if an object is missing, which
    /// <see cref="ArchiveAudit"/> judges, because a delayed write may add a restore point that has already expired.
    /// </summary>
    private int? FindLastCommitted(RestorePoint.SavedTopic topic, RestorePoint.SavedPartition saved, string prefix)
    {
        var (objects, committed, open) = (World.Bucket.Objects, -1, (int?)null);
        if (topic.Indexes.Exists(index => !objects.ContainsKey(prefix + index.Name)))
            return null;
        var reached = saved.StartOffset;
        var extents = topic.Indexes.SelectMany(index => Decode(objects[prefix + index.Name]).Topics[0].Extents).Concat(topic.Extents);
        foreach (var extent in extents.Where(one => (one.Partition, one.Generation) == (saved.Index, saved.Generation)))
        {
            if (extent.FromOffset != reached)
                throw World.Fail($"in the point of {topic.TimeMs}, an extent starts at {extent.FromOffset} instead of {reached}");
            reached = extent.EndOffset;
            if (!objects.TryGetValue(prefix + extent.Pack, out var pack))
                return null;
            foreach (var batch in new RecordBatchEnumerator(pack.AsSpan(extent.Position, extent.LengthBytes)))
            {
                using var records = new RecordReader(batch);
                if (!batch.Header.IsControl)
                    open = int.Parse(TextRecord.Read(batch.Bytes).Single().Value);
                else if (records.MoveNext())
                    (committed, open) = (records.Current.Key.Span[^1] == CommitMarkerType ? open ?? committed : committed, null);
            }
        }

        return committed;
    }
}
