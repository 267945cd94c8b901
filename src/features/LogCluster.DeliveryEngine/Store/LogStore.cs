using LogCluster.Core;
using LogCluster.Protocol;

namespace LogCluster.DeliveryEngine.Store;

/// <summary>
/// Keeps named <see cref="SortedTree"/>s of any size inside the log of a partition (docs/internals/queues.md#exchange-topics), and commits
/// their changes atomically.
/// <code>
/// log   [table] [table] [checkpoint] ...records... [root] ...records... [root] [table of a merge] [root]
///          ^-------^------'   ^---------------------'  ^-----------------'  ^----------------------'
/// </code>
/// A commit appends one root: the changes since the previous root, and the owner's own state. Every few megabytes it writes the memtables
/// as tables instead, and then a checkpoint: a root that lists all runs and has no predecessor. A new leader finds the last root, follows
/// the chain back to the checkpoint, and replays the changes. Tables that no root lists are garbage, so a crash may come at any time.
/// After an <see cref="IOException"/> the store must be loaded again. Not thread-safe.
/// </summary>
internal sealed class LogStore
{
    /// <summary>The memory overhead in bytes of a changed entry, excluding its value.</summary>
    private const int ChangeCostBytes = 100;

    /// <summary>The cost charged per root towards the next checkpoint, which limits how many small roots a new leader reads.</summary>
    private const int RootCostBytes = 1_000;

    /// <summary>
    /// The bytes of changes required per table before a checkpoint, about eight times the table's checkpoint entry. Checkpoints list all
    /// tables, so larger stores write them less often.
    /// </summary>
    private const long CostPerTableBytes = 300;

    /// <summary>The memory that a store may always use, which prevents tiny tables.</summary>
    private const int CostBytesMin = 16 << 10;

    /// <summary>The estimated memory of an empty tree and its owner. <c>TableBytes</c> is the cost of each listed table.</summary>
    private const long TreeBytes = 1_000;
    private const long TableBytes = 64;

    private readonly BlobLog _blobs;
    private readonly StoreRules _rules;
    private readonly SortedDictionary<string, SortedTree> _trees = new(StringComparer.Ordinal);
    private readonly List<StoreRoot.Change> _changes = [];
    private readonly SharedEntries _shared;

    /// <summary>The runs of shared tables written since the last commit.</summary>
    private readonly List<StoreRoot.Run> _adopted = [];

    /// <summary>Whether this leader has committed. The first commit of a leader is a checkpoint.</summary>
    private bool _hasCommitted;
    private long _costSinceCheckpoint;
    private int _countedChanges;
    private long _countedBytes;
    private bool _wantsCheckpoint;

    /// <summary>Loads the store from its last commit in the log.</summary>
    /// <param name="belowOffset">Commits at or above this offset are ignored, and the store's next commit rolls them back.</param>
    public LogStore(BlobLog blobs, StoreRules rules, long belowOffset = long.MaxValue)
    {
        _blobs = blobs;
        _rules = rules;
        _shared = new(blobs);
        Address = blobs.FindLastRoot(belowOffset);
        NeededFromOffset = blobs.StartOffset;
        var roots = new Stack<StoreRoot>();
        var address = Address;
        while (address != BlobLog.NoAddress && blobs.Read<StoreRoot>(address) is var (root, bytes, firstOffset))
        {
            roots.Push(root);
            NeededFromOffset = firstOffset;
            address = root.PreviousAddress;
            if (address != BlobLog.NoAddress)
                _costSinceCheckpoint += RootCostBytes + bytes.Length + (ChangeCostBytes * root.Changes.Count);
        }

        IsIncomplete = address != BlobLog.NoAddress;
        foreach (var root in roots)
        {
            foreach (var run in root.Runs)
            {
                IsIncomplete |= run.Tables.RemoveAll(table => table.FirstOffset < blobs.StartOffset) > 0;
                NeededFromOffset = run.Tables.Select(table => table.FirstOffset).Append(NeededFromOffset).Min();
                if (root.PreviousAddress == BlobLog.NoAddress)
                    Tree(run.Tree).Runs.Add(new(blobs, run));
                else
                    Tree(run.Tree).Adopt(run);
            }

            root.Changes.ForEach(change => Tree(change.Tree).Apply(change));
            LoadedState = root.State.ToArray();
        }
    }

    /// <summary>The owner's state in the last commit of the former leader; empty for a new store.</summary>
    public byte[] LoadedState { get; } = [];

    /// <summary>Whether parts of the store were deleted, for example by retention on a Kafka leader.</summary>
    public bool IsIncomplete { get; }

    /// <summary>The offset of the last root. The root's changes are committed once the high watermark passes this offset.</summary>
    public long Address { get; private set; }

    /// <summary>The lowest log offset that the last root needs.</summary>
    public long NeededFromOffset { get; private set; }

    public BlobLog Blobs => _blobs;

    /// <summary>An upper estimate of the store's memory use in bytes, excluding the cache.</summary>
    public long MemoryBytes => _costSinceCheckpoint + (_trees.Count * TreeBytes) + (TableCount * TableBytes);

    /// <summary>The total size of the tables. A shared table counts once per tree, because a rewrite copies it for each tree.</summary>
    public long LiveBytes => Runs.SelectMany(run => run.Tables).Sum(table => (long)table.SizeBytes);

    public int LargestTableBytes => Runs.SelectMany(run => run.Tables).Select(table => table.SizeBytes).DefaultIfEmpty().Max();

    /// <summary>An estimate of the memory of the changes since the last commit.</summary>
    public long UncommittedBytes
    {
        get
        {
            for (; _countedChanges < _changes.Count; _countedChanges++)
                _countedBytes += ChangeCostBytes + (_changes[_countedChanges].Value?.Length ?? 0);
            return _countedBytes;
        }
    }

    /// <summary>Whether the store needs a commit even if the owner's state is unchanged.</summary>
    public bool HasWork => _changes.Count > 0 || _countedBytes > 0 || _wantsCheckpoint || IsMerging;

    public bool IsMerging => _trees.Values.Any(tree => tree.IsMerging);

    private static int CheckpointBytes => Knob.Of(6 << 20, min: 1 << 10);

    private int TableCount => _trees.Values.Sum(tree => tree.TableCount);

    private IEnumerable<StoreRoot.Run> Runs => _trees.Values.SelectMany(tree => tree.Runs).Select(run => run.Stored);

    /// <summary>Encodes a value for a tree. The result is valid only in this turn.</summary>
    public ReadOnlyMemory<byte> Encode(IMessage message) => _blobs.Memory.Encode(message);

    /// <summary>Discards the memtables, whose leases then end with the turn. The store must not be used afterwards.</summary>
    public void Close()
    {
        foreach (var tree in _trees.Values)
            tree.ClearMemtable();
    }

    /// <summary>Returns the named tree, creating an empty tree if necessary.</summary>
    /// <param name="isHashed">See <see cref="SortedTree.IsHashed"/>.</param>
    public SortedTree Tree(string name, bool isHashed = false)
    {
        if (!_trees.TryGetValue(name, out var tree))
            _trees[name] = tree = new(name, _blobs, _changes, _rules);
        tree.IsHashed |= isHashed;
        return tree;
    }

    /// <summary>Renames a tree, replacing any tree with the new name. Call before the first commit.</summary>
    public void Rename(string name, string newName)
    {
        Invariant.Check(!_hasCommitted);
        if (!_trees.Remove(name, out var tree))
            return;
        tree.Rename(newName);
        _trees[newName] = tree;
    }

    /// <summary>Adds an entry to several trees, but stores it once. Reads find it only after <see cref="WriteShared"/>.</summary>
    /// <param name="trees">The target trees. Reuse the previous call's array instance for the same trees.</param>
    /// <param name="key">The entry's key, which must exceed every key that these trees have ever contained.</param>
    public void PutShared(SortedTree[] trees, StoreKey key, ReadOnlyMemory<byte> value)
    {
        _shared.Add(trees, new(key, value));
        _countedBytes += ChangeCostBytes + value.Length + (sizeof(int) * trees.Length);
    }

    public void WriteShared()
    {
        if (!_shared.IsEmpty)
            _adopted.AddRange(_shared.Write());
    }

    /// <summary>Makes the next commit flush the memtables, unless they are too small to justify it.</summary>
    public void FreeMemory() => _wantsCheckpoint |= Exceeds(memoryBytesMax: 0);

    /// <summary>Makes the next commits copy the tables below the offset to the end of the log, so that retention can continue.</summary>
    public void RewriteBelow(long offset)
    {
        WriteShared();
        foreach (var tree in _trees.Values)
        {
            // Without the recent tombstones, the rewrite would copy entries that are deleted.
            tree.Flush();
            tree.RewriteBelow(offset);
        }

        _wantsCheckpoint = true;
    }

    /// <summary>Atomically stores the changes and the owner's state, and advances running merges by one step.</summary>
    /// <param name="memoryBytesMax">The size of accumulated changes that triggers a checkpoint.</param>
    public void Commit(byte[] state, long memoryBytesMax)
    {
        WriteShared();
        foreach (var tree in _trees.Values.Where(tree => tree.IsMerging))
            _wantsCheckpoint |= tree.StepMerge();
        _costSinceCheckpoint += RootCostBytes + state.Length + UncommittedBytes + (ChangeCostBytes * _adopted.Count);
        var root =
            _wantsCheckpoint || !_hasCommitted || Exceeds(memoryBytesMax)
                ? Checkpoint()
                : new()
                {
                    PreviousAddress = Address,
                    Changes = _changes,
                    Runs = _adopted,
                };
        root.State = state;
        Address = _blobs.Append(root);
        Invariant.Check(NeededFromOffset <= Address);
        _hasCommitted = true;
        _adopted.Clear();
        _changes.Clear();
        _countedChanges = 0;
        _countedBytes = 0;
    }

    private bool Exceeds(long memoryBytesMax) =>
        _costSinceCheckpoint >= Math.Min(CheckpointBytes, Math.Max(memoryBytesMax, CostBytesMin + (TableCount * CostPerTableBytes)));

    /// <summary>Writes the memtables, and returns the root that lists all runs.</summary>
    private StoreRoot Checkpoint()
    {
        foreach (var tree in _trees.Values)
            tree.Flush();
        NeededFromOffset = Runs.SelectMany(run => run.Tables).Select(table => table.FirstOffset).Append(_blobs.EndOffset).Min();
        _costSinceCheckpoint = 0;
        _wantsCheckpoint = false;
        return new() { Runs = [.. Runs] };
    }
}

/// <summary>
/// The safety rules of a log store, each a pure function. Production always uses these rules. Tests override one at a time, to prove that
/// their checks detect the resulting bug.
/// </summary>
public abstract class StoreRules
{
    /// <summary>Returns whether a merge may drop tombstones. An older run may still have the deleted entry.</summary>
    public virtual bool MayDropTombstones(bool hasOlderRuns) => !hasOlderRuns;

    /// <summary>Whether a trim also applies to running merges, which may already have copied the trimmed entries.</summary>
    public virtual bool TrimsMerges => true;

    /// <summary>Whether trims are logged for replay. Otherwise the next leader would find removed messages again.</summary>
    public virtual bool LogsTrims => true;
}
