using LogCluster.Standby.Runtime;

namespace LogCluster.Standby.Following;

/// <summary>
/// The coordinator's access to the stored sync point. It caches the point while this process owns the standby epoch. Throws
/// <see cref="RetryLaterException"/>. Thread-safe.
/// </summary>
internal sealed class PointStore(StandbyContext node)
{
    private readonly AsyncLock _turn = new();
    private (long Epoch, long EndOffset, IndexedPoint? Point)? _cached;

    /// <summary>The wall clock time and the monotonic time of the last point that this process has taken.</summary>
    private volatile Tuple<long, long>? _taken;

    private NodeId Leader =>
        node.Steps.LeaderOf(
            node.Image.FindTopic(SystemTopic.SyncPoints.Name) ?? throw new RetryLaterException($"{SystemTopic.SyncPoints.Name} is missing"),
            0
        );

    /// <summary>Returns the age of a sync point. It is exact only if it does not depend on the wall clock.</summary>
    public (long AgeMs, bool IsExact) AgeOf(long timeMs) =>
        _taken is var (takenMs, monotonicMs) && takenMs == timeMs
            ? (node.MonotonicMs - monotonicMs, true)
            : (Math.Abs(node.Time.WallClockMs() - timeMs), false);

    /// <summary>Returns the last sync point of this generation; null without one. Callers must not modify it.</summary>
    public async Task<IndexedPoint?> ReadAsync(StandbyState state)
    {
        using var turn = await _turn.AcquireAsync();
        return (await LoadAsync(state)).Point;
    }

    /// <summary>Replaces the sync point. The caller has read the previous one in this epoch.</summary>
    /// <param name="monotonicMs">The monotonic time that corresponds to the time of the point.</param>
    public async Task WriteAsync(StandbyState state, IndexedPoint point, long monotonicMs)
    {
        Invariant.Check(state.IsFollowing() && state.Coordinator == node.ProcessId && point.Sync.Generation == state.Generation);
        using var turn = await _turn.AcquireAsync();
        var request = new StoredSyncPoint
        {
            Epoch = state.Epoch,
            EndOffset = (await LoadAsync(state)).EndOffset,
            Value = VersionPrefix.Encode(point.Sync),
        };
        // A failed write may still be committed.
        _cached = null;
        _cached = (state.Epoch, (await node.Steps.SendAsync(Leader, RpcCalls.StoreSyncPoint, request)).EndOffset, point);
        _taken = new(point.TimeMs, monotonicMs);
    }

    private async Task<(long Epoch, long EndOffset, IndexedPoint? Point)> LoadAsync(StandbyState state)
    {
        if (_cached is { } known && known.Epoch == state.Epoch)
            return known;
        var stored = await node.Steps.SendAsync(Leader, RpcCalls.ReadSyncPoint, new());
        var sync = VersionPrefix.Decode<SyncPoint>(stored.Value, entriesMax: int.MaxValue);
        var loaded = (state.Epoch, stored.EndOffset, sync?.Generation == state.Generation ? new IndexedPoint(sync) : null);
        _cached = state.Coordinator == node.ProcessId ? loaded : null;
        return loaded;
    }
}
