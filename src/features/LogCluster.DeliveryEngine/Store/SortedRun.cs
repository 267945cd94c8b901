using LogCluster.Core;
using LogCluster.Protocol;

namespace LogCluster.DeliveryEngine.Store;

/// <summary>
/// One sorted run of a <see cref="SortedTree"/>, stored as tables in the log. Only the table list is in memory.
/// <code>
/// run     floor, and for each table: its last key, and the address of its index      StoreRoot.Run
///                                        |
/// table   [page] [page] [page] [index] &lt;-+                                           2 MB
/// index   a Bloom filter, and for each page: its last key and its address            StoreIndex
/// page    keys with their values or tombstones                                       StorePage, 16 KB
/// </code>
/// So a lookup is three binary searches, and reads at most an index and a page. Keys below the floor count as deleted.
/// </summary>
internal sealed class SortedRun(BlobLog blobs, StoreRoot.Run stored)
{
    private const int FilterBitsPerKey = 10;
    private const int FilterProbes = 6;

    private static int PageBytes => Knob.Of(16 << 10, min: 64);

    private static int TableBytes => Knob.Of(2 << 20, min: 256);

    private StoreKey? _firstKey;

    public StoreRoot.Run Stored => stored;

    public bool IsEmpty => stored.Tables.Count == 0;

    /// <summary>The lowest key that may be appended to this run.</summary>
    public StoreKey End => stored.Tables is [.., var last] ? LastOf(last).Next() : Floor;

    /// <summary>
    /// The run's smallest key; null if the run is empty. The key is cached to avoid further reads until its entry is due.
    /// </summary>
    public StoreKey? FirstKey => _firstKey ??= Range(StoreKey.Min, StoreKey.Max).Select(entry => (StoreKey?)entry.Key).FirstOrDefault();

    private StoreKey Floor => new(stored.FloorHigh, stored.FloorLow);

    public static SortedRun Create(BlobLog blobs, string tree, int level) =>
        new(
            blobs,
            new()
            {
                Tree = tree,
                Level = level,
                FloorHigh = long.MinValue,
                FloorLow = long.MinValue,
            }
        );

    public void TrimThrough(StoreKey key)
    {
        if (key >= _firstKey)
            _firstKey = null;
        if (key >= Floor)
            (stored.FloorHigh, stored.FloorLow) = key.Next();
        stored.Tables.RemoveRange(0, CountBelow(stored.Tables, Floor, LastOf));
    }

    /// <summary>
    /// Enumerates the entries between two keys, inclusive. If both keys have the same high half, Bloom filters avoid most reads.
    /// </summary>
    /// <param name="evicts">Whether to evict each fully read page from the cache.</param>
    public IEnumerable<StoreEntry> Range(StoreKey from, StoreKey to, bool evicts = false)
    {
        if (to < _firstKey)
            yield break;
        from = from < Floor ? Floor : from;
        for (var t = CountBelow(stored.Tables, from, LastOf); t < stored.Tables.Count && from <= to; t++)
        {
            var index = blobs.ReadCached<StoreIndex>(stored.Tables[t].IndexAddress);
            if (from.High == to.High && !MayContain(index.Filter.Span, from.High))
                yield break;
            for (var p = CountBelow(index.Pages, from, page => new(page.LastHigh, page.LastLow)); p < index.Pages.Count; p++)
            {
                var entries = blobs.ReadCached<StorePage>(index.Pages[p].Address).Entries;
                for (var e = CountBelow(entries, from, KeyOf); e < entries.Count; e++)
                {
                    if (KeyOf(entries[e]) > to)
                        yield break;
                    yield return new(KeyOf(entries[e]), entries[e].Value);
                }
                if (evicts)
                    blobs.Evict(index.Pages[p].Address);
            }
        }
    }

    /// <summary>Returns as many leading entries as fit in one table.</summary>
    public static List<StoreEntry> TakeTable(IEnumerable<StoreEntry> entries) => StoreEntry.Split(entries, TableBytes).FirstOrDefault([]);

    public void Append(IEnumerable<StoreEntry> entries, bool hasFilter)
    {
        foreach (var table in StoreEntry.Split(entries, TableBytes))
        {
            Invariant.Check(table[0].Key >= End);
            if (IsEmpty)
                _firstKey = table[0].Key;
            var firstOffset = blobs.EndOffset;
            var index = new StoreIndex { Filter = hasFilter ? FilterOf(table) : default, Pages = WritePages(blobs, table) };
            stored.Tables.Add(WriteIndex(blobs, index, firstOffset, table.Sum(entry => entry.SizeBytes)));
        }
    }

    /// <summary>Appends ascending entries to the log as pages, and returns the index entries for those pages.</summary>
    public static List<StoreIndex.Page> WritePages(BlobLog blobs, List<StoreEntry> entries)
    {
        var pages = new List<StoreIndex.Page>();
        foreach (var some in StoreEntry.Split(entries, PageBytes))
        {
            var page = new StorePage
            {
                Entries = some.ConvertAll(entry => new StorePage.Entry
                {
                    High = entry.Key.High,
                    Low = entry.Key.Low,
                    Value = entry.Value,
                }),
            };
            pages.Add(
                new()
                {
                    LastHigh = some[^1].Key.High,
                    LastLow = some[^1].Key.Low,
                    Address = blobs.Append(page),
                }
            );
        }

        return pages;
    }

    /// <summary>Completes a table by writing its index, and returns the table's descriptor.</summary>
    /// <param name="firstOffset">A lower bound on the log offsets of the table's pages.</param>
    public static StoreRoot.Table WriteIndex(BlobLog blobs, StoreIndex index, long firstOffset, int sizeBytes) =>
        new()
        {
            LastHigh = index.Pages[^1].LastHigh,
            LastLow = index.Pages[^1].LastLow,
            FirstOffset = firstOffset,
            IndexAddress = blobs.Append(index),
            SizeBytes = sizeBytes,
        };

    private static byte[] FilterOf(List<StoreEntry> table)
    {
        var filter = new byte[1 + (table.Count * FilterBitsPerKey / 8)];
        foreach (var entry in table)
        {
            for (var probe = 0; probe < FilterProbes; probe++)
            {
                var (at, mask) = BitOf(entry.Key.High, probe, filter.Length);
                filter[at] |= mask;
            }
        }

        return filter;
    }

    private static bool MayContain(ReadOnlySpan<byte> filter, long hash)
    {
        for (var probe = 0; probe < FilterProbes && !filter.IsEmpty; probe++)
        {
            var (at, mask) = BitOf(hash, probe, filter.Length);
            if ((filter[at] & mask) == 0)
                return false;
        }

        return true;
    }

    private static (int At, byte Mask) BitOf(long hash, int probe, int filterBytes)
    {
        var bit = unchecked((uint)hash + ((uint)probe * (uint)(hash >> 24)));
        return ((int)(bit / 8 % filterBytes), (byte)(1 << (int)(bit % 8)));
    }

    private static int CountBelow<T>(List<T> sorted, StoreKey key, Func<T, StoreKey> keyOf)
    {
        var low = 0;
        var high = sorted.Count;
        while (low < high)
        {
            var middle = (low + high) / 2;
            if (keyOf(sorted[middle]) < key)
                low = middle + 1;
            else
                high = middle;
        }

        return low;
    }

    private static StoreKey LastOf(StoreRoot.Table table) => new(table.LastHigh, table.LastLow);

    private static StoreKey KeyOf(StorePage.Entry entry) => new(entry.High, entry.Low);
}
