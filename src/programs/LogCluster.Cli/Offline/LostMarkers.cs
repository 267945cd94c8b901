using LogCluster.Core;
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
    private readonly SortedDictionary<long, List<(long From, long Until)>> _open = [];

    /// <summary>The first offsets of the current segment's aborted transactions, by marker offset; null if its index is lost.</summary>
    private Dictionary<long, long>? _aborts;

    /// <summary>The producer id of each commit marker to write, by offset.</summary>
    public SortedDictionary<long, long> Commits { get; } = [];

    /// <summary>The producers that have a transaction whose outcome is unknown.</summary>
    public SortedSet<long> Unknown { get; } = [];

    public void OnSegment(DataFile segment)
    {
        var hasIndex = File.Exists(Path.ChangeExtension(segment.FilePath, SegmentFile.TransactionIndex));
        var entries = hasIndex ? IndexEntries.TransactionsOf(segment.FilePath) : [];
        _aborts =
            entries is not null && _checksums.MatchesOrIsUnknown(segment.BaseOffset, entries)
                ? entries.DistinctBy(entry => entry.LastOffset).ToDictionary(entry => entry.LastOffset, entry => entry.FirstOffset)
                : null;
    }

    public void OnTransactionalBatch(long producerId) => _open.TryAdd(producerId, []);

    public void OnGap(long from, long until)
    {
        Invariant.Check(from < until);
        foreach (var gaps in _open.Values)
            gaps.Add((from, until));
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

    /// <summary>Decides the transactions that appear to be open at the log end.</summary>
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

    /// <summary>Places a commit marker in the last gap before the producer's next transaction, if there is such a gap.</summary>
    private void CommitBefore(long producerId, List<(long From, long Until)> gaps, long nextFirstOffset)
    {
        if (gaps[0].From >= nextFirstOffset || Unknown.Contains(producerId))
            return;
        var (offset, until) = gaps.FindLast(gap => gap.From < nextFirstOffset);
        while (Commits.ContainsKey(offset))
            offset++;
        if (offset < until)
            Commits.Add(offset, producerId);
        else
            Unknown.Add(producerId);
    }
}
