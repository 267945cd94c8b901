using System.Runtime.InteropServices;
using LogCluster.Core.Security;
using LogCluster.Storage.Checkpoints;

namespace LogCluster.Storage;

/// <summary>
/// The part of a tiered log that is in the bucket (KIP-405): from the log start offset of a view to its local start offset. Thread-safe.
/// </summary>
public interface IRemoteLog
{
    /// <summary>How much is in the bucket, and what keeps more from getting there.</summary>
    RemoteStatus Status { get; }

    /// <summary>The last read from the bucket has failed, and not long ago.</summary>
    bool IsUnreadable { get; }

    /// <summary>The offset below which this broker has just found its local segments in the verified store; -1 if there is none.</summary>
    long ConfirmedEndOffset { get; }

    /// <summary>
    /// Reads as <see cref="PartitionLog.Read"/> does, and never waits: what is not in memory is pending. A result without batches whose
    /// next offset is beyond the wanted one says that there are no records in between.
    /// </summary>
    ReadResult Read(LogView view, in LogRead read);

    /// <summary>The first record with this timestamp or a larger one; null without any. Throws <see cref="IOException"/>.</summary>
    Task<FoundRecord?> FindByTimestampAsync(LogView view, long timestampMs, LookupClient? user, CancellationToken cancellation);

    /// <summary>The largest timestamp; -1 without any. Throws <see cref="IOException"/>.</summary>
    /// <param name="timestampMsMin">It skips the segments that have only smaller ones, which may save a download.</param>
    Task<long> FindMaxTimestampAsync(LogView view, long timestampMsMin, LookupClient? user, CancellationToken cancellation);

    /// <summary>An offset below which all records are older than the timestamp. It needs no download, and is exact to a segment.</summary>
    long FindEndOfOlder(LogView view, long timestampMs);

    /// <summary>
    /// Finds the end of a segment at which a follower can begin, and loads what it must know there. Null without such a segment. Throws
    /// <see cref="IOException"/>.
    /// </summary>
    /// <param name="offsetMin">The follower begins here or later.</param>
    /// <param name="prefersLatest">It begins as late as it can (KIP-1023), and otherwise as early.</param>
    /// <param name="isRequired">
    /// The leader's local log starts at <paramref name="offsetMin"/>. If the objects are lost, the follower starts there without producer
    /// state.
    /// </param>
    /// <param name="endOfEpoch">Asks the leader where an epoch ends in its log.</param>
    Task<ReplicaStart?> FindStartAsync(
        long offsetMin,
        bool prefersLatest,
        bool isRequired,
        Func<LeaderEpoch, Task<OffsetAndEpoch>> endOfEpoch
    );
}

/// <summary>The client of a timestamp lookup, whose memory share and fetch quota pay for the downloads.</summary>
/// <param name="IsThrottled">Returns whether the client is above its fetch quota.</param>
/// <param name="Charge">Adds bytes to the client's fetch quota usage.</param>
public sealed record LookupClient(Principal Principal, Func<bool> IsThrottled, Action<long> Charge);

/// <summary>The arguments of <see cref="PartitionLog.Read"/>.</summary>
/// <param name="User">Its share of the node's memory pays for downloads; null for the node's own work.</param>
[StructLayout(LayoutKind.Auto)]
public readonly record struct LogRead(long Offset, int MaxBytes, long UpToOffset, bool MinOneBatch, bool CommittedOnly, Principal? User);

/// <summary>The state of a log at an offset, with which a replica can begin there without the records before.</summary>
/// <param name="Producers">A producer snapshot; empty for an old segment that has none.</param>
public sealed record ReplicaStart(long Offset, IReadOnlyList<EpochStart> Epochs, byte[] Producers);

/// <param name="RemoteBytes">The size of the log's segments in the bucket.</param>
/// <param name="PendingBytes">The size of the sealed segments that are only on disk.</param>
/// <param name="Problem">Why copies, reads or deletions fail or are too slow, as the end of a sentence; null if they are not.</param>
public sealed record RemoteStatus(long RemoteBytes, long PendingBytes, string? Problem)
{
    /// <summary>The size of all that is only on disk, with the active segment.</summary>
    public long UncopiedBytes { get; init; }

    /// <summary>How fast that has grown lately.</summary>
    public long UncopiedBytesPerSecond { get; init; }

    /// <summary>The problem is that copies fail, or are too slow. Only a leader knows that.</summary>
    public bool IsCopyBehind { get; init; }

    /// <summary>The end of an offset range whose objects are missing from the verified store; 0 if none is known.</summary>
    public long LostEndOffset { get; init; }

    /// <summary>Whether the log has, or will upload, segments with object keys that Aiven's plugin cannot read.</summary>
    public bool HasCustomKeys { get; init; }
}
