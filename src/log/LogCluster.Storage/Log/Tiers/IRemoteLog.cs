using System.Runtime.InteropServices;
using LogCluster.Core.Security;
using LogCluster.Storage.Checkpoints;

namespace LogCluster.Storage;

/// <summary>
/// The part of a tiered log that is in the object store (KIP-405): from the log start offset of a view to its local start offset.
/// Thread-safe.
/// </summary>
public interface IRemoteLog
{
    /// <summary>The log's remote size, upload backlog and current error.</summary>
    RemoteStatus Status { get; }

    /// <summary>Whether remote records are known to be lost, or the last remote read failed recently.</summary>
    bool IsUnreadable { get; }

    /// <summary>
    /// The offset below which this broker recently confirmed that its local segments exist in the verified object store; -1 if there is
    /// none.
    /// </summary>
    long ConfirmedEndOffset { get; }

    /// <summary>
    /// Reads like <see cref="PartitionLog.Read"/>, but never blocks: uncached data gives a pending result. An empty result with a higher
    /// next offset indicates an offset gap.
    /// </summary>
    ReadResult Read(LogView view, in LogRead read);

    /// <summary>Finds the first remote record at or after a timestamp; null if there is none. Throws <see cref="IOException"/>.</summary>
    Task<FoundRecord?> FindByTimestampAsync(LogView view, long timestampMs, LookupClient? user, CancellationToken cancellation);

    /// <summary>Finds the largest timestamp in the remote segments; -1 if there is none. Throws <see cref="IOException"/>.</summary>
    /// <param name="timestampMsMin">Segments with only smaller timestamps are skipped, which may avoid a download.</param>
    Task<long> FindMaxTimestampAsync(LogView view, long timestampMsMin, LookupClient? user, CancellationToken cancellation);

    /// <summary>
    /// Returns an offset below which all records are older than the timestamp. It has segment granularity, and needs no download.
    /// </summary>
    long FindEndOfOlder(LogView view, long timestampMs);

    /// <summary>
    /// Finds a remote segment boundary at which a follower can start, and loads its leader epochs and producer state. Returns null if there
    /// is none. Throws <see cref="IOException"/>.
    /// </summary>
    /// <param name="offsetMin">The lowest acceptable start offset.</param>
    /// <param name="prefersLatest">True to choose the latest possible offset (KIP-1023); false for the earliest.</param>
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
/// <param name="User">The principal whose memory share is charged for remote reads; null for internal reads.</param>
[StructLayout(LayoutKind.Auto)]
public readonly record struct LogRead(long Offset, int MaxBytes, long UpToOffset, bool MinOneBatch, bool CommittedOnly, Principal? User);

/// <summary>The leader epochs and producer state at an offset, which let a replica start there without the earlier records.</summary>
/// <param name="Producers">A producer snapshot; empty for an old segment that has none.</param>
public sealed record ReplicaStart(long Offset, IReadOnlyList<EpochStart> Epochs, byte[] Producers);

/// <summary>The tiered storage status of one log: its remote size, upload backlog and current error.</summary>
/// <param name="RemoteBytes">The size of the log's segments in the object store.</param>
/// <param name="PendingBytes">The size of the sealed segments that are only on disk.</param>
/// <param name="Problem">
/// A sentence fragment that explains why uploads, reads or deletions are failing or slow; null if they are healthy.
/// </param>
public sealed record RemoteStatus(long RemoteBytes, long PendingBytes, string? Problem)
{
    /// <summary>The size of all segments not yet uploaded, including the active segment.</summary>
    public long UncopiedBytes { get; init; }

    /// <summary>The recent growth rate of <c>UncopiedBytes</c>.</summary>
    public long UncopiedBytesPerSecond { get; init; }

    /// <summary>True if uploads are failing or too slow. Only the leader reports this.</summary>
    public bool IsCopyBehind { get; init; }

    /// <summary>The end of an offset range whose objects are missing from the verified store; 0 if none is known.</summary>
    public long LostEndOffset { get; init; }

    /// <summary>Whether the log has, or will upload, segments with object keys that Aiven's plugin cannot read.</summary>
    public bool HasCustomKeys { get; init; }
}
