using LogCluster.Core;
using LogCluster.Protocol;

namespace LogCluster.Messaging.Store;

/// <summary>
/// Sorted trees of any size inside the log of a partition (decision 0018). A commit appends the changes as one root, and every few
/// megabytes a checkpoint writes them as runs. So a new leader reads one checkpoint and the roots after it. After an
/// <see cref="IOException"/> it must be loaded again. Not thread-safe.
/// </summary>
internal sealed class LogStore
{
    /// <summary>The memory of an entry beside its value.</summary>
    private const int ChangeCostBytes = 100;

    /// <summary>Limits the number of small roots that a new leader reads.</summary>
    private const int RootCostBytes = 1_000;

    /// <summary>A checkpoint lists all tables, so a large store writes fewer. This is about eight times an entry of that list.</summary>
    private const long CostPerTableBytes = 300;

    private const int FullStoresMax = 8;
    private const int CheckpointDivisorMax = 64;

    private readonly BlobLog _blobs;
    private readonly StoreRules _rules;
    private readonly SortedDictionary<string, SortedTree> _trees = new(StringComparer.Ordinal);
    private readonly List<StoreRoot.Change> _changes = [];
    private long _costSinceCheckpoint;
    private (int Count, long Bytes) _counted;
    private bool _wantsCheckpoint;

    public LogStore(BlobLog blobs, StoreRules rules)
    {
        (_blobs, _rules, Address, NeededFromOffset) = (blobs, rules, blobs.FindLastRoot(), blobs.StartOffset);
        var roots = new Stack<StoreRoot>();
        var address = Address;
        for (; address != BlobLog.NoAddress && blobs.Read<StoreRoot>(address) is var (root, _); address = root.PreviousAddress)
            roots.Push(root);
        IsIncomplete = address != BlobLog.NoAddress;
        foreach (var root in roots)
        {
            foreach (var run in root.Runs)
            {
                IsIncomplete |= run.Tables.RemoveAll(table => table.FirstOffset < blobs.StartOffset) > 0;
                this[run.Tree].Runs.Add(new(blobs, run));
            }

            root.Changes.ForEach(change => this[change.Tree].Apply(change));
            LoadedState = root.State.ToArray();
        }

        // The first commit of a leader is a checkpoint.
        _costSinceCheckpoint = CheckpointBytes;
    }

    /// <summary>The owner's state in the last commit of the former leader; empty for a new store.</summary>
    public byte[] LoadedState { get; } = [];

    /// <summary>Parts of the store were deleted, as by the retention of a Kafka node that led the partition.</summary>
    public bool IsIncomplete { get; }

    /// <summary>Of the last root. Its changes count once the high watermark has passed it.</summary>
    public long Address { get; private set; }

    /// <summary>The last root needs no record below this offset.</summary>
    public long NeededFromOffset { get; private set; }

    public long LiveBytes => Runs.SelectMany(run => run.Tables).Sum(table => (long)table.SizeBytes);

    public long UncommittedBytes
    {
        get
        {
            for (; _counted.Count < _changes.Count; _counted.Count++)
                _counted.Bytes += ChangeCostBytes + (_changes[_counted.Count].Value?.Length ?? 0);
            return _counted.Bytes;
        }
    }

    /// <summary>A commit has something to do, even if the owner's state is the same.</summary>
    public bool HasWork => _changes.Count > 0 || _wantsCheckpoint || IsMerging;

    public bool IsMerging => _trees.Values.Any(tree => tree.IsMerging);

    private static int CheckpointBytes => Knob.Of(6 << 20, min: 1 << 10);

    private IEnumerable<StoreRoot.Run> Runs => _trees.Values.SelectMany(tree => tree.Runs).Select(run => run.Stored);

    public SortedTree this[string name] =>
        _trees.TryGetValue(name, out var tree) ? tree : _trees[name] = new(name, _blobs, _changes, _rules);

    /// <summary>Makes the next commits move everything that is below the offset.</summary>
    public void RewriteBelow(long offset)
    {
        foreach (var tree in _trees.Values)
        {
            // Without the recent tombstones, the rewrite would copy entries that are deleted.
            tree.Flush();
            tree.RewriteBelow(offset);
        }

        _wantsCheckpoint = true;
    }

    /// <summary>Stores the changes and the owner's state, all or nothing. Each commit also takes one step of the merges.</summary>
    /// <param name="storeCount">Of the node. Many stores write their checkpoints sooner, because they share its memory.</param>
    public void Commit(byte[] state, int storeCount)
    {
        foreach (var tree in _trees.Values.Where(tree => tree.IsMerging))
            _wantsCheckpoint |= tree.StepMerge();
        _costSinceCheckpoint += RootCostBytes + state.Length + UncommittedBytes;
        var share = CheckpointBytes / Math.Clamp(storeCount / FullStoresMax, 1, CheckpointDivisorMax);
        if (
            _wantsCheckpoint
            || _costSinceCheckpoint >= Math.Clamp(Runs.Sum(run => run.Tables.Count * CostPerTableBytes), share, CheckpointBytes)
        )
            Checkpoint(state);
        else
            Address = _blobs.Append(
                new StoreRoot
                {
                    PreviousAddress = Address,
                    State = state,
                    Changes = _changes,
                }
            );
        _changes.Clear();
        _counted = default;
    }

    private void Checkpoint(byte[] state)
    {
        foreach (var tree in _trees.Values)
            tree.Flush();
        NeededFromOffset = Runs.SelectMany(run => run.Tables).Select(table => table.FirstOffset).Append(_blobs.EndOffset).Min();
        Address = _blobs.Append(new StoreRoot { State = state, Runs = [.. Runs] });
        (_costSinceCheckpoint, _wantsCheckpoint) = (0, false);
    }
}

/// <summary>The rules behind the promises of a store. Only the simulator replaces them.</summary>
public abstract class StoreRules
{
    /// <summary>An older run may still have the deleted entry.</summary>
    public virtual bool MayDropTombstones(bool hasOlderRuns) => !hasOlderRuns;

    /// <summary>A merge may have copied entries that are trimmed since.</summary>
    public virtual bool TrimsMerges => true;

    public virtual bool LogsTrims => true;
}
