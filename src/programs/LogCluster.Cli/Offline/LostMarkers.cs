using LogCluster.Storage.Disk;
using LogCluster.Storage.Producers;
using LogCluster.Storage.Segments;

namespace LogCluster.Cli.Offline;

/// <summary>
/// Infers the commit markers that were in the lost offsets (gaps) of a damaged log. Without its marker, a transaction would end as its
/// producer's next one does. The caller reports the whole log in offset order, and then calls <see cref="Finish"/>.
/// <para>
/// The transaction indexes list every abort, so any other lost marker was a commit. It matters only if the producer's next transaction
/// aborts or is still open. The index entry or the last producer snapshot then shows that this transaction began after the gap. If these
/// files are lost too, the outcome is unknown.
/// </para>
/// </summary>
/// <param name="directory">The partition directory.</param>
internal sealed class LostMarkers(string directory)
{
    private readonly TransactionIndexChecksums _checksums = new(PosixDisk.Instance, directory, exists: true);

    /// <summary>The gaps since the start of each open transaction, by producer id.</summary>
    private readonly SortedDictionary<long, List<Gap>> _open = [];

    /// <summary>The offset of each open transaction's latest intact batch, by producer id.</summary>
    private readonly Dictionary<long, long> _lastOffsets = [];

    /// <summary>
    /// The first offsets of the current segment's aborted transactions, by marker offset; null without an intact index. A missing index
    /// proves nothing, because it may have been deleted.
    /// </summary>
    private Dictionary<long, long>? _aborts;

    /// <summary>The producer id of each commit marker to write, by offset.</summary>
    public SortedDictionary<long, long> Commits { get; } = [];

    /// <summary>The producers that have a transaction whose outcome is unknown.</summary>
    public SortedSet<long> Unknown { get; } = [];

    public void OnSegment(DataFile segment)
    {
        var entries = IndexEntries.TransactionsOf(segment.FilePath);
        _aborts =
            entries is not null && _checksums.MatchesOrIsUnknown(segment.BaseOffset, entries)
                ? entries.DistinctBy(entry => entry.LastOffset).ToDictionary(entry => entry.LastOffset, entry => entry.FirstOffset)
                : null;
    }

    public void OnTransactionalBatch(long producerId, long offset)
    {
        _open.TryAdd(producerId, []);
        _lastOffsets[producerId] = offset;
    }

    public void OnGap(long from, long until)
    {
        Invariant.Check(from < until);
        foreach (var (producerId, gaps) in _open)
            gaps.Add(new(from, until, _lastOffsets[producerId]));
        if (_aborts is null)
            Unknown.UnionWith(_open.Keys);
    }

    public void OnMarker(long producerId, long offset, bool isCommit)
    {
        _open.Remove(producerId, out var gaps);
        if (isCommit || gaps is not [_, ..])
            return;
        if (_aborts is not null && _aborts.TryGetValue(offset, out var firstOffset))
            CommitBefore(producerId, gaps, firstOffset);
        else
            Unknown.Add(producerId);
    }

    /// <summary>Infers the outcomes of transactions that appear open at the log end, using the latest producer snapshot.</summary>
    public void Finish()
    {
        var latest = Directory.GetFiles(directory, $"*{SegmentFile.Snapshot}").Max(StringComparer.Ordinal);
        var producers = latest is null ? null : ProducerSnapshot.TryDecode(File.ReadAllBytes(latest));
        foreach (var (producerId, gaps) in _open.Where(open => open.Value.Count > 0))
        {
            if (producers is null || DataFile.Of(latest!).BaseOffset < gaps[^1].Until)
                Unknown.Add(producerId);
            else
                CommitBefore(
                    producerId,
                    gaps,
                    producers.Find(one => one.ProducerId == producerId)?.TransactionFirstOffset ?? long.MaxValue
                );
        }
    }

    /// <summary>Places a commit marker at the first free offset between a transaction's last batch and its producer's next one.</summary>
    private void CommitBefore(long producerId, List<Gap> gaps, long nextFirstOffset)
    {
        var earlier = gaps.FindAll(gap => gap.From < nextFirstOffset);
        foreach (var gap in earlier.Where(gap => gap.LastBatchOffset == earlier[^1].LastBatchOffset))
        {
            for (var offset = gap.From; offset < gap.Until; offset++)
            {
                if (Commits.TryAdd(offset, producerId))
                    return;
            }
        }

        if (earlier.Count > 0)
            Unknown.Add(producerId);
    }

    /// <summary>A range of lost offsets, and the offset of one producer's last intact batch before it.</summary>
    private sealed record Gap(long From, long Until, long LastBatchOffset);
}
