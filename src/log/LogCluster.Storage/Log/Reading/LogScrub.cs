namespace LogCluster.Storage;

/// <summary>
/// Looks for damage in the sealed segments of a log, so that another replica can replace it before the others lose the same records.
/// </summary>
public static class LogScrub
{
    /// <summary>
    /// Yields the size of each batch after its check, so that the caller may pause. Throws <see cref="IOException"/> when the files cannot
    /// be opened.
    /// </summary>
    /// <param name="damaged">Receives the offset of the first damaged batch of a segment. The log serves that batch no more.</param>
    public static IEnumerable<int> Run(PartitionLog log, Action<long> damaged)
    {
        var offset = log.View.BaseOffset;
        var gaplessFrom = offset;
        while (log.IsUsable)
        {
            var view = log.View;
            var index = Math.Max(0, view.IndexOf(offset));
            if (index == view.Segments.Length - 1)
                yield break;
            var segment = view.Segments[index];
            offset = view.EndOffsetOf(index);
            // A segment that was replaced just now has to wait for the next round.
            if (!segment.TryLease())
            {
                gaplessFrom = offset;
                continue;
            }

            try
            {
                using var checker = new BatchChecker(view, index, 0, segment.BaseOffset, log.LeaderEpochs);
                for (var position = 0; !segment.IsRetired && checker.MoveNext(); position = checker.Position)
                    yield return checker.Position - position;

                // The rest of a deleted segment would take minutes, in which a full disk cannot be freed.
                if (segment.IsRetired)
                {
                    gaplessFrom = offset;
                    continue;
                }

                if (checker.NextOffset == offset)
                    log.AdoptGapless(gaplessFrom, offset);
                else
                    gaplessFrom = offset;
                var hasLostItsEnd = checker.NextOffset < offset && !CheckedReads.MayHaveGapBefore(log, offset);
                if (!checker.IsDamaged && !hasLostItsEnd)
                {
                    segment.OnChecked(0, checker.Position);
                }
                else if (log.Swaps.Contains(segment))
                {
                    segment.OnDamaged();
                    damaged(checker.NextOffset!.Value);
                }
            }
            finally
            {
                segment.Release();
            }
        }
    }
}
