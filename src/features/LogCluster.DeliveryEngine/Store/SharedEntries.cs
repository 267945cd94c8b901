using LogCluster.Core;
using LogCluster.Protocol;

namespace LogCluster.DeliveryEngine.Store;

/// <summary>
/// Stores a single copy of entries that belong to several trees. A stretch is a sequence of consecutive entries for the same trees. A
/// stretch's pages are written once, and each tree gets a table whose index points to the pages of its stretches. Trees with the same
/// stretches also share that index.
/// <code>
/// stretches   [1 2 3: a b c]  [4: a b]        a, b -> index -> pages of both        c -> index -> pages of the first
/// </code>
/// Readers see ordinary tables, and each tree trims its own run. No reference counting is needed, and earlier releases can read the format.
/// Not thread-safe.
/// </summary>
internal sealed class SharedEntries(BlobLog blobs)
{
    /// <summary>
    /// The table count at which a lagging tree gets copies instead of small shared tables, because each checkpoint lists all tables.
    /// </summary>
    private static int TablesMax => Knob.Of(128);

    private static int SmallTableBytes => Knob.Of(8 << 10);

    /// <summary>The minimum bytes that sharing must save. Below this threshold, copies cost less than an extra page and index.</summary>
    private static int SavedBytesMin => Knob.Of(1 << 10);

    private readonly List<Stretch> _stretches = [];

    public bool IsEmpty => _stretches.Count == 0;

    /// <summary>
    /// Buffers an entry for several trees until <see cref="Write"/>. Its key must exceed every key that these trees have contained.
    /// </summary>
    public void Add(SortedTree[] trees, StoreEntry entry)
    {
        if (_stretches is not [.., var last] || last.Trees != trees)
            _stretches.Add(new(trees));
        _stretches[^1].Entries.Add(entry);
        _stretches[^1].SizeBytes += entry.SizeBytes;
    }

    /// <summary>Writes the buffered entries to their trees, and returns the runs that the next root must list.</summary>
    public List<StoreRoot.Run> Write()
    {
        var firstOffset = blobs.EndOffset;
        var runs = new List<StoreRoot.Run>();
        var tables = new Dictionary<string, StoreRoot.Table>(StringComparer.Ordinal);
        foreach (var own in from stretch in _stretches from tree in stretch.Trees group stretch by tree)
        {
            var shared = own.Where(stretch => (stretch.Trees.Length - 1L) * stretch.SizeBytes >= SavedBytesMin).ToList();
            var sizeBytes = shared.Sum(stretch => stretch.SizeBytes);
            if (sizeBytes < SmallTableBytes && own.Key.TableCount >= TablesMax)
                shared.Clear();
            foreach (var entry in own.Except(shared).SelectMany(stretch => stretch.Entries))
                own.Key.Put(entry.Key, entry.Value!.Value);
            if (shared.Count == 0)
                continue;
            var pages = shared.SelectMany(stretch => stretch.Pages ??= SortedRun.WritePages(blobs, stretch.Entries)).ToList();
            var addresses = string.Join(' ', pages.Select(page => page.Address));
            if (!tables.TryGetValue(addresses, out var table))
                tables[addresses] = table = SortedRun.WriteIndex(blobs, new() { Pages = pages }, firstOffset, sizeBytes);
            var floor = shared[0].Entries[0].Key;
            runs.Add(
                new()
                {
                    Tree = own.Key.Name,
                    FloorHigh = floor.High,
                    FloorLow = floor.Low,
                    Tables = [table],
                }
            );
            own.Key.Adopt(runs[^1]);
        }

        _stretches.Clear();
        return runs;
    }

    private sealed class Stretch(SortedTree[] trees)
    {
        public SortedTree[] Trees => trees;

        public List<StoreEntry> Entries { get; } = [];

        public int SizeBytes { get; set; }

        /// <summary>The written pages of these entries; null until a tree needs them.</summary>
        public List<StoreIndex.Page>? Pages { get; set; }
    }
}
