using LogCluster.Core;
using LogCluster.Protocol;

namespace LogCluster.Messaging.Store;

/// <summary>
/// One sorted map of a <see cref="LogStore"/>, as a log-structured merge tree: recent entries are in memory, and older ones in runs that
/// are merged in tiers. A change ends all enumerations.
/// </summary>
/// <param name="changes">The changes of the store since its last commit.</param>
internal sealed class SortedTree(string name, BlobLog blobs, List<StoreRoot.Change> changes, StoreRules rules)
{
    private readonly SortedSet<StoreEntry> _recent = new(Comparer<StoreEntry>.Create((left, right) => left.Key.CompareTo(right.Key)));
    private readonly List<RunMerge> _merges = [];

    /// <summary>The high halves of its keys are hashes that are looked up. Such a tree has filters, and fewer runs.</summary>
    public bool IsHashed { get; set; }

    /// <summary>Merges drop these entries.</summary>
    public Func<StoreEntry, bool> IsObsolete { get; set; } = _ => false;

    /// <summary>Oldest first.</summary>
    public List<SortedRun> Runs { get; } = [];

    public bool IsMerging => _merges.Count > 0;

    private int RunsPerMerge => Knob.Of(IsHashed ? 6 : 32, min: 2);

    public void Put(StoreKey key, byte[] value) =>
        Change(
            new()
            {
                Tree = name,
                High = key.High,
                Low = key.Low,
                Value = value,
            }
        );

    public void Delete(StoreKey key) =>
        Change(
            new()
            {
                Tree = name,
                High = key.High,
                Low = key.Low,
                Value = null,
            }
        );

    /// <summary>Deletes all keys up to this one, inclusive. Smaller keys may be added again.</summary>
    public void TrimThrough(StoreKey key) =>
        Change(
            new()
            {
                Tree = name,
                High = key.High,
                Low = key.Low,
                IsTrim = true,
            }
        );

    /// <summary>With tombstones, so that a caller can limit its work.</summary>
    public IEnumerable<StoreEntry> All() => Runs.Count == 0 ? _recent : Range(StoreKey.Min, StoreKey.Max);

    public IEnumerable<StoreEntry> WithHigh(long high) =>
        Range(new(high, long.MinValue), new(high, long.MaxValue)).Where(entry => entry.Value is not null);

    public ReadOnlyMemory<byte>? Find(StoreKey key) => Range(key, key).FirstOrDefault().Value;

    public void Apply(StoreRoot.Change change)
    {
        var entry = new StoreEntry(new(change.High, change.Low), change.Value);
        if (change.IsTrim)
        {
            while (_recent.Count > 0 && _recent.Min.Key <= entry.Key)
                _recent.Remove(_recent.Min);
            foreach (var run in Runs.Concat(_merges.Select(merge => merge.Output).Where(_ => rules.TrimsMerges)))
                run.TrimThrough(entry.Key);
        }
        else if (!_recent.Add(entry))
        {
            _recent.Remove(entry);
            // An entry that no run has needs no tombstone. They would pile up under an id that is replaced again and again.
            if (entry.Value is not null || Runs.Exists(run => run.Range(entry.Key, entry.Key).Any()))
                _recent.Add(entry);
        }
    }

    /// <summary>Writes the recent entries. Ascending keys, as of a queue or a fixed delay, extend the last run and need no merge.</summary>
    public void Flush()
    {
        Runs.RemoveAll(run => run.IsEmpty && !IsInput(run));
        _recent.RemoveWhere(entry => entry.Value is null && rules.MayDropTombstones(hasOlderRuns: Runs.Count > 0));
        if (_recent.Count > 0)
        {
            if (Runs is not [.., var last] || IsInput(last) || _recent.Min.Key < last.End)
                Runs.Add(SortedRun.Create(blobs, name, level: 0));
            Runs[^1].Append(_recent, IsHashed);
            _recent.Clear();
        }

        for (var first = 0; first + RunsPerMerge <= Runs.Count; first++)
        {
            var tier = Runs.GetRange(first, RunsPerMerge);
            if (tier.TrueForAll(run => run.Stored.Level == tier[0].Stored.Level && !IsInput(run)))
                _merges.Add(new(tier, SortedRun.Create(blobs, name, tier[0].Stored.Level + 1)));
        }
    }

    /// <summary>Begins to copy the runs to the end of the log, if one reaches below the offset.</summary>
    public void RewriteBelow(long offset)
    {
        if (!IsMerging && Runs.Exists(run => run.Stored.Tables is [var oldest, ..] && oldest.FirstOffset < offset))
            _merges.Add(new([.. Runs], SortedRun.Create(blobs, name, Runs[0].Stored.Level)));
    }

    /// <summary>Writes one table of the smallest merge. True if that merge has ended.</summary>
    public bool StepMerge()
    {
        var merge = _merges.MinBy(merge => merge.Output.Stored.Level)!;
        var at = Runs.IndexOf(merge.Inputs[0]);
        var table = SortedRun.TakeTable(StoreEntry.Merge(NewestFirst(merge.Inputs, merge.Next, StoreKey.Max)));
        if (table.Count > 0)
        {
            merge.Output.Append(
                table.Where(entry => entry.Value is null ? !rules.MayDropTombstones(hasOlderRuns: at > 0) : !IsObsolete(entry)),
                IsHashed
            );
            merge.Next = table[^1].Key.Next;
            return false;
        }

        Runs.RemoveRange(at, merge.Inputs.Count);
        Runs.Insert(at, merge.Output);
        _merges.Remove(merge);
        return true;
    }

    private void Change(StoreRoot.Change change)
    {
        Apply(change);
        if (!change.IsTrim || rules.LogsTrims)
            changes.Add(change);
    }

    private IEnumerable<StoreEntry> Range(StoreKey from, StoreKey to) =>
        StoreEntry.Merge(NewestFirst(Runs, from, to).Prepend(_recent.GetViewBetween(new(from, null), new(to, null))));

    private static IEnumerable<IEnumerable<StoreEntry>> NewestFirst(IEnumerable<SortedRun> runs, StoreKey from, StoreKey to) =>
        runs.Reverse().Select(run => run.Range(from, to));

    private bool IsInput(SortedRun run) => _merges.Exists(merge => merge.Inputs.Contains(run));

    /// <summary>Its progress is not stored: the next leader begins again.</summary>
    private sealed record RunMerge(List<SortedRun> Inputs, SortedRun Output)
    {
        public StoreKey Next { get; set; } = StoreKey.Min;
    }
}
