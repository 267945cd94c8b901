using LogCluster.Tiering.Segments;

namespace LogCluster.Tiering.Reading;

/// <summary>
/// Confirms that the store contains a replica's segments just before local retention deletes them. The store's marker object is
/// insufficient proof, because an incomplete copy of the store also contains the marker. Thread-safe, except that calls of
/// <see cref="ConfirmAsync"/> must not overlap.
/// </summary>
internal sealed class EvictionGuard(RemotePartition name, TieringContext node)
{
    private volatile Confirmation? _confirmed;
    private volatile string? _problem;

    /// <summary>The offset below which local segments may be deleted; -1 if there is none.</summary>
    public long EndOffset => _confirmed is { } known && known.StoreId == node.Identity.VerifiedId ? known.EndOffset : -1;

    /// <summary>Why local retention is paused for this replica, as a clause; null if it is not.</summary>
    public string? Problem => _problem;

    /// <summary>Clears the confirmed offset and any error. Call it when local retention has nothing left to delete.</summary>
    public void Reset() => (_confirmed, _problem) = (null, null);

    /// <summary>
    /// Confirms that consecutive extents exist in the store, advancing <see cref="EndOffset"/> past each. Returns false at the first
    /// unconfirmed extent.
    /// </summary>
    public async Task<bool> ConfirmAsync(IReadOnlyList<Extent> extents)
    {
        if (node.Identity.VerifiedId is not { } storeId)
            return false;
        try
        {
            var index = 0;
            for (; index < extents.Count && await node.Bucket.HasAsync(extents[index].Segment); index++)
                _confirmed = new(storeId, extents[index].EndOffset);
            Report(index == extents.Count ? null : await DescribeGapAsync(extents, index));
            return index == extents.Count;
        }
        catch (IOException e)
        {
            Report($"local retention is paused: {e.Message}");
            return false;
        }
    }

    private async Task<string> DescribeGapAsync(IReadOnlyList<Extent> extents, int first)
    {
        var last = first;
        while (last + 1 < extents.Count && !await node.Bucket.HasAsync(extents[last + 1].Segment))
            last++;
        await node.Identity.RequireAsync();
        var endOffset = extents[last].EndOffset;
        return $"local retention is paused, because {node.Bucket.Settings} lacks the uploaded offsets {extents[first].FromOffset} "
            + $"to {endOffset - 1}, which are still on disk. Restore the objects, or delete all records up to there: "
            + $"logctl topics trim --to {endOffset} --execute -- {name.Topic}:{name.Id.Partition}";
    }

    private void Report(string? problem)
    {
        if (_problem is null && problem is not null)
            node.Logger.LogTieringFailed(name, problem);
        _problem = problem;
    }

    private sealed record Confirmation(string StoreId, long EndOffset);
}
