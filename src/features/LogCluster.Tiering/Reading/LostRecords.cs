using LogCluster.Storage;
using LogCluster.Tiering.Segments;

namespace LogCluster.Tiering.Reading;

/// <summary>
/// Finds the offsets of one log whose objects were removed, for example by a lifecycle rule. An object counts as lost only if the verified
/// store reports it as missing. Nothing is skipped automatically, because the operator may restore the objects. Thread-safe, except that
/// calls of <see cref="CheckAsync"/> must not overlap.
/// </summary>
internal sealed class LostRecords(RemotePartition name, Func<PartitionLog> log, TieringContext node)
{
    private RemoteSegment? _suspect;
    private volatile LostRange? _range;

    /// <summary>The end of the lost offset range; 0 if there is none.</summary>
    public long EndOffset => Current?.EndOffset ?? 0;

    /// <summary>The lost offsets and the command that skips them, as a clause; null if there are none.</summary>
    public string? Problem =>
        Current is { } lost
            ? $"offsets {Math.Max(lost.FromOffset, log().LogStartOffset)} to {lost.EndOffset - 1} are lost, "
                + $"because their objects were removed from {node.Bucket.Settings}. "
                + "Check its lifecycle rules. Restore the objects, or delete all records up to there: "
                + $"logctl topics trim --to {lost.EndOffset} --execute -- {name.Topic}:{name.Id.Partition}"
            : null;

    /// <summary>Whether a read has failed on a missing object that no check has covered yet.</summary>
    public bool HasSuspect => Volatile.Read(ref _suspect) is not null;

    private LostRange? Current => _range is { } lost && lost.EndOffset > log().LogStartOffset && node.Identity.IsVerified ? lost : null;

    public bool Contains(long offset) => Current is { } lost && offset >= lost.FromOffset && offset < lost.EndOffset;

    public void OnMissing(RemoteSegment segment)
    {
        if (Current is not { } lost || segment.EndOffset <= lost.FromOffset)
            Volatile.Write(ref _suspect, segment);
    }

    /// <summary>
    /// Determines the lost offset range around a missing segment, or rechecks a known range. Otherwise it probes the oldest segment, which
    /// a lifecycle rule would remove first. Throws <see cref="IOException"/>.
    /// </summary>
    public async Task CheckAsync(SegmentChain chain)
    {
        var extents = chain.Within(log().LogStartOffset, log().LocalStartOffset).ToList();
        var (suspect, known) = (Interlocked.Exchange(ref _suspect, null), Current);
        if (known is null)
            suspect ??= extents.FirstOrDefault()?.Segment;
        Predicate<Extent> isAffected = suspect is null
            ? extent => extent.FromOffset >= known?.FromOffset && extent.EndOffset <= known.EndOffset
            : extent => extent.Segment.Id == suspect.Id;
        var (first, last) = (extents.FindIndex(isAffected), extents.FindLastIndex(isAffected));
        if (!await IsMissingAsync(first) || (last != first && !await IsMissingAsync(last)))
        {
            _range = null;
            return;
        }

        // A binary search could include segments that still exist, and the suggested command would delete them.
        while (await IsMissingAsync(first - 1))
            first--;
        while (await IsMissingAsync(last + 1))
            last++;
        await node.Identity.RequireAsync();
        _range = new(extents[first].FromOffset, extents[last].EndOffset);
        if (_range != known && Problem is { } problem)
            node.Logger.LogTieringFailed(name, problem);

        async Task<bool> IsMissingAsync(int index) =>
            index >= 0 && index < extents.Count && !await node.Bucket.HasAsync(extents[index].Segment);
    }

    private sealed record LostRange(long FromOffset, long EndOffset);
}
