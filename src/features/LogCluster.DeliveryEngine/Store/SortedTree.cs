using LogCluster.Core;
using LogCluster.Core.Buffers;
using LogCluster.Protocol;

namespace LogCluster.DeliveryEngine.Store;

/// <summary>
/// One sorted map of a <see cref="LogStore"/>, as a log-structured merge tree. Any change invalidates running enumerations. Not
/// thread-safe.
/// <code>
/// memtable  [b=2] [f=deleted]              newest: takes each Put and Delete, and a flush writes it as a run
/// level 0   [a=1 b=1]  [c=1 f=1]           a read merges all rows, and the newest entry of a key wins
/// level 1   [a=0 c=0 d=0 e=0 g=0]          oldest: the merge of RunsPerMerge neighbouring runs of level 0
/// </code>
/// A delete writes a tombstone, which hides the key in older runs until a merge reaches the oldest one. A trim deletes a whole prefix
/// without tombstones: it raises the floor of every run. A merge writes one table in each commit, and reads use its inputs until it ends.
/// </summary>
/// <param name="changes">The changes of the store since its last commit.</param>
internal sealed class SortedTree(string name, BlobLog blobs, List<StoreRoot.Change> changes, StoreRules rules)
{
    /// <summary>The entries that are not written as tables yet. Each large value has its own lease.</summary>
    private readonly SortedSet<StoreEntry> _memtable = new(Comparer<StoreEntry>.Create((left, right) => left.Key.CompareTo(right.Key)));
    private readonly List<RunMerge> _merges = [];

    /// <summary>Whether the tree is optimized for lookups by a hash in the key's high half, using Bloom filters and fewer runs.</summary>
    public bool IsHashed { get; set; }

    /// <summary>The predicate that identifies expired entries. Reads may still return such entries until a merge drops them.</summary>
    public Func<StoreEntry, bool> IsObsolete { get; set; } = _ => false;

    /// <summary>The part of the tree that is in the log, oldest run first.</summary>
    public List<SortedRun> Runs { get; } = [];

    public string Name { get; private set; } = name;

    public bool IsMerging => _merges.Count > 0;

    public int TableCount => Runs.Sum(run => run.Stored.Tables.Count);

    /// <summary>The smallest key, including tombstones; null if the tree is empty.</summary>
    public StoreKey? FirstKey => Runs.Select(run => run.FirstKey).Append(_memtable.Count > 0 ? _memtable.Min.Key : null).Min();

    private int RunsPerMerge => Knob.Of(IsHashed ? 6 : 32, min: 2);

    /// <summary>
    /// Renames the tree. Call it only between the load of the store and its first commit, which writes all runs with their names.
    /// </summary>
    public void Rename(string newName)
    {
        Invariant.Check(!IsMerging);
        Name = newName;
        Runs.ForEach(run => run.Stored.Tree = newName);
    }

    public void Put(StoreKey key, ReadOnlyMemory<byte> value) => Change(key, value);

    public void Delete(StoreKey key) => Change(key, value: null);

    /// <summary>Deletes all keys up to this one, inclusive. Smaller keys may be added again.</summary>
    public void TrimThrough(StoreKey key) => Change(key, value: null, isTrim: true);

    /// <summary>Enumerates all entries in key order. Tombstones are included, so that the caller can bound its work.</summary>
    public IEnumerable<StoreEntry> All() => Runs.Count == 0 ? _memtable : Range(StoreKey.Min, StoreKey.Max);

    /// <summary>
    /// Enumerates the entries up to and including a key. Evicts their pages from the cache, because the caller trims these entries next.
    /// </summary>
    public IEnumerable<StoreEntry> Through(StoreKey key) =>
        Runs.Count == 0 ? _memtable.TakeWhile(entry => entry.Key <= key) : Range(StoreKey.Min, key, evicts: true);

    public IEnumerable<StoreEntry> WithHigh(long high) =>
        Range(new(high, long.MinValue), new(high, long.MaxValue)).Where(entry => entry.Value is not null);

    /// <summary>The entries and tombstones below a key, in pages of about this size. The tree may change between two pages.</summary>
    public IEnumerable<List<StoreEntry>> PagesBelow(StoreKey end, int pageBytes)
    {
        for (var from = StoreKey.Min; from < end && StoreEntry.Split(Range(from, end), pageBytes).FirstOrDefault() is { } page; )
        {
            from = page[^1].Key.Next();
            yield return page;
        }
    }

    public ReadOnlyMemory<byte>? Find(StoreKey key) => Range(key, key).FirstOrDefault().Value;

    /// <summary>Applies a change in memory only. A new leader uses this method to replay the changes since the last checkpoint.</summary>
    public void Apply(StoreRoot.Change change)
    {
        var entry = new StoreEntry(new(change.High, change.Low), change.Value);
        if (entry.Value is { } value)
            entry = entry with { Value = BodyPool.Retain(value) };
        if (change.IsTrim)
        {
            while (_memtable.Count > 0 && _memtable.Min.Key <= entry.Key)
                Remove(_memtable.Min);
            foreach (var run in Runs.Concat(_merges.Select(merge => merge.Output).Where(_ => rules.TrimsMerges)))
                run.TrimThrough(entry.Key);
        }
        else if (!_memtable.Add(entry))
        {
            Remove(entry);
            // An entry that no run has needs no tombstone. They would pile up under an id that is replaced again and again.
            if (entry.Value is not null || Runs.Exists(run => run.Range(entry.Key, entry.Key).Any()))
                _memtable.Add(entry);
        }
    }

    /// <summary>
    /// Writes the memtable to the log. Ascending keys, typical of queues and fixed delays, extend the last run and need no merge.
    /// </summary>
    public void Flush()
    {
        Runs.RemoveAll(run => run.IsEmpty && !IsInput(run));
        _memtable.RemoveWhere(entry => entry.Value is null && rules.MayDropTombstones(hasOlderRuns: Runs.Count > 0));
        if (_memtable.Count > 0)
        {
            RunFor(_memtable.Min.Key).Append(_memtable, IsHashed);
            ClearMemtable();
        }

        BeginMerges();
    }

    public void ClearMemtable()
    {
        foreach (var entry in _memtable)
            blobs.Memory.ReleaseAtEnd(entry.Value);
        _memtable.Clear();
    }

    /// <summary>Adds tables that are already written. Their keys must be new, and the run's floor must be its first key.</summary>
    public void Adopt(StoreRoot.Run run) => RunFor(new(run.FloorHigh, run.FloorLow)).Stored.Tables.AddRange(run.Tables);

    /// <summary>Removes the memtable entry with the same key.</summary>
    private void Remove(StoreEntry entry)
    {
        if (_memtable.TryGetValue(entry, out var stored))
            blobs.Memory.ReleaseAtEnd(stored.Value);
        _memtable.Remove(entry);
    }

    private SortedRun RunFor(StoreKey firstKey)
    {
        if (Runs is not [.., var last] || IsInput(last) || firstKey < last.End)
            Runs.Add(SortedRun.Create(blobs, Name, level: 0));
        return Runs[^1];
    }

    private void BeginMerges()
    {
        for (var first = 0; first + RunsPerMerge <= Runs.Count; first++)
        {
            var tier = Runs.GetRange(first, RunsPerMerge);
            if (tier.TrueForAll(run => run.Stored.Level == tier[0].Stored.Level && !IsInput(run)))
                _merges.Add(new(tier, SortedRun.Create(blobs, Name, tier[0].Stored.Level + 1)));
        }
    }

    /// <summary>Starts copying all runs to the log end if any run has data below the offset.</summary>
    public void RewriteBelow(long offset)
    {
        if (!IsMerging && Runs.Exists(run => run.Stored.Tables is [var oldest, ..] && oldest.FirstOffset < offset))
            _merges.Add(new([.. Runs], SortedRun.Create(blobs, Name, Runs[0].Stored.Level)));
    }

    /// <summary>Writes one output table of the smallest running merge. Returns true if that merge is complete.</summary>
    public bool StepMerge()
    {
        var merge = _merges.MinBy(merge => merge.Output.Stored.Level)!;
        var at = Runs.IndexOf(merge.Inputs[0]);
        // The output takes the place of its inputs, which keeps the order of ages only if they are neighbours.
        Invariant.Check(at >= 0 && Runs[at + merge.Inputs.Count - 1] == merge.Inputs[^1]);
        var table = SortedRun.TakeTable(StoreEntry.Merge(NewestFirst(merge.Inputs, merge.Next, StoreKey.Max, evicts: true)));
        if (table.Count > 0)
        {
            merge.Output.Append(
                table.Where(entry => entry.Value is null ? !rules.MayDropTombstones(hasOlderRuns: at > 0) : !IsObsolete(entry)),
                IsHashed
            );
            merge.Next = table[^1].Key.Next();
            return false;
        }

        Runs.RemoveRange(at, merge.Inputs.Count);
        Runs.Insert(at, merge.Output);
        _merges.Remove(merge);
        return true;
    }

    private void Change(StoreKey key, ReadOnlyMemory<byte>? value, bool isTrim = false)
    {
        Invariant.Check(key.Low < long.MaxValue);
        var change = new StoreRoot.Change
        {
            Tree = Name,
            High = key.High,
            Low = key.Low,
            IsTrim = isTrim,
            Value = value,
        };
        Apply(change);
        if (!change.IsTrim || rules.LogsTrims)
            changes.Add(change);
    }

    /// <summary>The entries and tombstones between two keys, inclusive.</summary>
    public IEnumerable<StoreEntry> Range(StoreKey from, StoreKey to, bool evicts = false) =>
        StoreEntry.Merge(NewestFirst(Runs, from, to, evicts).Prepend(_memtable.GetViewBetween(new(from, null), new(to, null))));

    private static IEnumerable<IEnumerable<StoreEntry>> NewestFirst(IEnumerable<SortedRun> runs, StoreKey from, StoreKey to, bool evicts) =>
        runs.Reverse().Select(run => run.Range(from, to, evicts));

    private bool IsInput(SortedRun run) => _merges.Exists(merge => merge.Inputs.Contains(run));

    /// <summary>A merge that is in progress. Its progress is not stored, so the next leader begins it again.</summary>
    private sealed record RunMerge(List<SortedRun> Inputs, SortedRun Output)
    {
        public StoreKey Next { get; set; } = StoreKey.Min;
    }
}
