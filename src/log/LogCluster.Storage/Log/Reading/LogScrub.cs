using LogCluster.Storage.Segments;

namespace LogCluster.Storage;

/// <summary>
/// Scans a log's sealed segments for corruption, so that they can be repaired while another replica still has the records. It also
/// restores lost entries of their transaction indexes.
/// </summary>
public static class LogScrub
{
    /// <summary>
    /// Verifies each batch and yields its size, so that the caller can throttle. Throws <see cref="IOException"/> if the files cannot be
    /// opened.
    /// </summary>
    /// <param name="damaged">Receives the offset of a segment's first corrupt batch. The log no longer serves that batch.</param>
    /// <param name="reindexed">Receives the base offset of a segment whose transaction index was repaired.</param>
    public static IEnumerable<int> Run(PartitionLog log, Action<long> damaged, Action<long>? reindexed = null)
    {
        var offset = log.View.BaseOffset;
        var gaplessFrom = offset;
        var (transactions, truncations, verifiedOffset) = (new TransactionIndexCheck(), log.Swaps.Truncations, offset);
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
                // After a skipped or damaged segment, the open transactions are unknown.
                var isContiguous = segment.BaseOffset == verifiedOffset;
                List<AbortedTransaction> lost = [];
                for (var position = 0; !segment.IsRetired && checker.MoveNext(); position = checker.Position)
                {
                    if (isContiguous && transactions.FindMissing(segment, checker.Current.View) is { } entry)
                        lost.Add(entry);
                    yield return checker.Position - position;
                }

                if (log.TryRestoreAborts(segment, lost, truncations))
                    reindexed?.Invoke(segment.BaseOffset);

                // Scanning the rest of a deleted segment would take minutes, during which its disk space cannot be freed.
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
                    verifiedOffset = isContiguous ? offset : -1;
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
