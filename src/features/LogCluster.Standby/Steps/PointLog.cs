using LogCluster.Records;
using LogCluster.Replication.InSync;
using LogCluster.Standby.Runtime;
using LogCluster.Storage;

namespace LogCluster.Standby.Steps;

/// <summary>
/// Stores one value in <c>__standby_points</c>, on its leader. A value is a sequence of chunks, whose keys mark the first and the last. A
/// write must name the current standby epoch and log end offset, so a delayed request cannot bring back an older sync point. Thread-safe.
/// </summary>
internal sealed class PointLog(StandbyContext node)
{
    private const byte First = 1;
    private const byte Last = 2;

    private static readonly TimeSpan CommitTimeout = TimeSpan.FromSeconds(5);

    private readonly AsyncLock _turn = new();

    private static int ChunkBytes => Knob.Of(512 << 10);

    /// <summary>Returns the last complete value, once all earlier writes are committed. A corrupt log counts as empty.</summary>
    public async Task<StoredSyncPoint> ReadAsync()
    {
        using var turn = await _turn.AcquireAsync();
        var (partition, epoch) = RequireLeader();
        var stored = new StoredSyncPoint { EndOffset = await CommitAsync(partition, epoch) };
        using var cursor = new LogCursor(partition.Log, partition.Log.LogStartOffset, stored.EndOffset);
        using var value = new MemoryStream();
        while (cursor.MoveNext())
        {
            using var records = new RecordReader(cursor.View);
            while (records.MoveNext() && records.Current.Key.Span is [var flags])
            {
                if ((flags & First) != 0)
                    value.SetLength(0);
                value.Write(records.Current.Value.Span);
                if ((flags & Last) != 0)
                    stored.Value = value.ToArray();
            }
        }

        if (cursor.Error == ErrorCode.CorruptMessage)
            partition.Faults.ReportDamage(cursor.NextOffset);
        // Another replica takes over from a corrupt one. Without one, the next sync point replaces the damage.
        if (cursor.Error == ErrorCode.CorruptMessage && !partition.HasOtherInSync)
            return new() { EndOffset = stored.EndOffset };
        return cursor.Error == ErrorCode.None && partition.Producing.CanAppendAs(epoch) ? stored : throw Unavailable();
    }

    /// <summary>Replaces the value, and returns the new log end offset.</summary>
    public async Task<StoredSyncPoint> StoreAsync(StoredSyncPoint request)
    {
        using var turn = await _turn.AcquireAsync();
        var (partition, epoch) = RequireLeader();
        node.RequireEpoch(request.Epoch);
        if (partition.Log.LogEndOffset != request.EndOffset || request.Value.IsEmpty)
            throw new RetryLaterException("another sync point has been stored");
        for (var (rest, flags) = (request.Value, First); !rest.IsEmpty; flags = 0)
        {
            var chunk = rest[..Math.Min(ChunkBytes, rest.Length)];
            rest = rest[chunk.Length..];
            using var batch = new RecordBatchBuilder { Codec = CompressionCodec.Lz4 };
            batch.Append(node.Time.WallClockMs(), new[] { rest.IsEmpty ? (byte)(flags | Last) : flags }, new NullableBytes(chunk.Span));
            _ = partition.Producing.AppendAsCoordinator(batch.Build(), epoch) ?? throw Unavailable();
        }

        var endOffset = await CommitAsync(partition, epoch);
        _ = partition.DeleteBelow(request.EndOffset);
        return new() { EndOffset = endOffset };
    }

    private static RetryLaterException Unavailable() => new($"{SystemTopic.SyncPoints.Name} has no leader, or too few in-sync replicas");

    private static async Task<long> CommitAsync(Partition partition, LeaderEpoch epoch)
    {
        var endOffset = partition.Log.LogEndOffset;
        var outcome = await partition.HighWatermark.WaitForAsync(endOffset, CommitTimeout);
        return outcome == WaitOutcome.Reached && partition.Producing.CanAppendAs(epoch) ? endOffset : throw Unavailable();
    }

    private (Partition Partition, LeaderEpoch Epoch) RequireLeader() =>
        node.Partitions.Find(SystemTopic.SyncPoints.Name, 0) is { CanAppend: true } partition
            ? (partition, partition.Leadership.Epoch)
            : throw Unavailable();
}
