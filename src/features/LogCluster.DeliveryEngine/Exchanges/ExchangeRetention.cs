using LogCluster.DeliveryEngine.Store;
using LogCluster.Metadata.Controllers;
using LogCluster.Protocol;
using LogCluster.Replication.InSync;

namespace LogCluster.DeliveryEngine.Exchanges;

/// <summary>
/// Applies retention to exchange records that are neither unread nor pending. Store tables block retention, so they are copied to the log
/// end when necessary, or earlier if that is cheap. An exchange that lacks the space or replicas to write can therefore still be emptied.
/// Throws <see cref="IOException"/>. Not thread-safe.
/// </summary>
internal sealed class ExchangeRetention(Partition partition, LogStore store, ExchangeState state, ExchangeServices services)
{
    /// <summary>The minimum ratio of released bytes to copied bytes that justifies copying tables early.</summary>
    private const int ReleasedFactorMin = 8;

    /// <summary>
    /// The bytes of removed messages that the current rewrite discards. They stay counted until the rewrite completes, in case of a crash.
    /// </summary>
    private long _purgedBytes;

    /// <summary>The base offset of the active segment at the last call to <see cref="FollowRoll"/>.</summary>
    private long _activeBaseOffset;

    /// <summary>Whether unread records prevent retention from deleting even the first segment.</summary>
    public bool WaitsForReading => partition.Log.View.EndOffsetOf(0) > state.Position && FirstRetainedOffset > state.Position;

    private long FirstRetainedOffset => FirstRetainedOffsetOf(partition, services);

    /// <summary>
    /// Returns whether all sealed segments expire now, because an AMQP delayed exchange is short of disk space. Early expiry is acceptable
    /// because that topic's retention is not user-configured.
    /// </summary>
    public static bool EndsEarly(Partition partition, ExchangeServices services) =>
        services.Replication.Image.RoleOf(partition.TopicPartition.Topic).IsOfQueue
        && partition.Log.SegmentCount > 1
        && services.Directories.Of(partition.Log).IsShortOfSpace;

    /// <summary>Deletes expired records that the last replicated commit does not need. Used when the exchange cannot run turns.</summary>
    /// <param name="findNeededOffset">
    /// Returns the first needed offset, usually through <see cref="FindNeededOffset"/>. Called only if some records have expired.
    /// </param>
    public static void DeleteUnneeded(Partition partition, ExchangeServices services, Func<long> findNeededOffset)
    {
        var retainedFrom = FirstRetainedOffsetOf(partition, services);
        if (retainedFrom > partition.Log.LogStartOffset)
            DeleteBelow(partition, Math.Min(retainedFrom, findNeededOffset()));
    }

    /// <summary>
    /// Returns the lowest offset that the last replicated commit depends on. Later commits never depend on a lower offset.
    /// </summary>
    public static long FindNeededOffset(BlobLog blobs, long highWatermark, StoreRules rules)
    {
        var committed = new LogStore(blobs, rules, highWatermark);
        return Math.Min(committed.NeededFromOffset, VersionPrefix.Decode<ExchangeState>(committed.LoadedState)?.Position ?? 0);
    }

    /// <summary>Deletes the expired records that the exchange no longer needs. Call it only when the last turn is replicated.</summary>
    public void DeleteOldRecords()
    {
        var log = partition.Log;
        var retainedFrom = Math.Min(state.Position, FirstRetainedOffset);
        var deletable = services.Rules.DeletableBelow(retainedFrom, store.NeededFromOffset);
        DeleteBelow(partition, deletable);
        EndPurge();
        // Copying the tables is worth it once more than half of the log is garbage.
        if (deletable >= retainedFrom || log.SizeBytes <= 2 * (store.LiveBytes - state.RemovedBytes))
            return;
        // Copies in an expired segment would keep it on the disk.
        if (retainedFrom == log.LogEndOffset)
            log.Roll(services.Runtime.TimestampMs);
        RewriteBelow(retainedFrom);
    }

    /// <summary>Schedules a rewrite of a small store after the log rolls to a new segment. Call before a commit.</summary>
    public void FollowRoll()
    {
        var view = partition.Log.View;
        if (view.ActiveBaseOffset == _activeBaseOffset || store.IsMerging)
            return;
        _activeBaseOffset = view.ActiveBaseOffset;
        EndPurge();
        if (view.SealedBytesFrom(store.NeededFromOffset) > ReleasedFactorMin * store.LiveBytes)
            RewriteBelow(_activeBaseOffset);
    }

    private void RewriteBelow(long offset)
    {
        if (!store.IsMerging)
            _purgedBytes = state.RemovedBytes;
        store.RewriteBelow(offset);
    }

    private void EndPurge()
    {
        if (store.IsMerging)
            return;
        state.RemovedBytes -= _purgedBytes;
        _purgedBytes = 0;
    }

    private static long FirstRetainedOffsetOf(Partition partition, ExchangeServices services)
    {
        var endOffset = partition.RemovableEndOffset;
        var offset = partition.Log.Retention.FirstRetainedOffset(endOffset, services.Runtime.Clock.RetentionMs);
        return EndsEarly(partition, services) ? Math.Max(offset, Math.Min(partition.Log.View.ActiveBaseOffset, endOffset)) : offset;
    }

    private static void DeleteBelow(Partition partition, long offset)
    {
        if (offset <= partition.Log.LogStartOffset)
            return;
        // The copies must be on the disk before their originals go.
        partition.Log.Flush();
        _ = partition.DeleteBelow(offset);
    }
}
