using System.Buffers.Binary;
using LogCluster.Broker.Parts;
using LogCluster.Coordinators.Groups;
using LogCluster.Simulation.InjectedBugs;
using LogCluster.StateMachines;
using LogCluster.Storage.Disk;

namespace LogCluster.Simulation.Groups;

/// <summary>All bugs that can be injected into a node with groups, by name. A test asserts that the simulator catches each.</summary>
public static class GroupBugList
{
    /// <summary>The offset follows the version in an OffsetCommit value.</summary>
    private const int OffsetAt = sizeof(short);

    private static readonly SortedDictionary<string, GroupBug> All = new(
        InjectedGroupBugs.All.ToDictionary(buggy => buggy.Name, buggy => GroupBug.OfRules(buggy.Rules)),
        StringComparer.Ordinal
    )
    {
        ["answers-before-the-append"] = new() { OnDisk = () => new LostLastBatches() },
        ["host-leads-before-it-knows-the-log"] = GroupBug.OfHost(new SkipsReplay()),
        ["commits-not-written"] = Rewriting((key, value) => IsCommit(key) ? null : (key, value)),
        ["groups-not-written"] = Rewriting((key, value) => IsCommit(key) ? (key, value) : null),
        ["commits-of-one-partition-not-written"] = Rewriting((key, value) => IsCommit(key) && key![^1] == 1 ? null : (key, value)),
        ["commits-written-as-tombstones"] = Rewriting((key, value) => IsCommit(key) ? (key, null) : (key, value)),
        ["committed-offsets-off-by-one"] = Rewriting((key, value) => (key, IsCommit(key) ? Plus(value, -1) : value)),
        ["committed-offsets-beyond-what-was-committed"] = Rewriting((key, value) => (key, IsCommit(key) ? Plus(value, 1_000) : value)),
        ["commits-under-another-partition"] = Rewriting((key, value) => (IsCommit(key) ? OtherPartition(key!) : key, value)),
        ["commits-not-flushed"] = OnDisk(disk => new UnflushedFiles(disk, DataFiles.IsLog)),
        ["commits-acknowledged-from-memory"] = OnDisk(disk => new LateWrites(disk)),
        ["names-of-partitions-not-flushed"] = OnDisk(disk => new UnflushedDirectories(disk, path => Path.GetDirectoryName(path) == "/")),
        ["metadata-log-not-flushed"] = OnDisk(disk => new UnflushedFiles(disk, path =>
            DataFiles.IsMetadata(path) && DataFiles.Has(path, ".log")
        )),
    };

    public static IEnumerable<string> Names => All.Keys;

    internal static GroupBug? Find(string? name) =>
        name is null ? null
        : All.TryGetValue(name, out var bug) ? bug
        : throw new ArgumentException($"There is no bug {name}.", nameof(name));

    private sealed class SkipsReplay : HostRules
    {
        public override bool MustApply(long nextOffset, long logEndOffset) => false;
    }

    private static bool IsCommit(byte[]? key) => key is [0, 0 or 1, ..];

    private static byte[]? Plus(byte[]? value, long change)
    {
        if (value is null)
            return null;
        var changed = value.ToArray();
        var offset = BinaryPrimitives.ReadInt64BigEndian(changed.AsSpan(OffsetAt));
        BinaryPrimitives.WriteInt64BigEndian(changed.AsSpan(OffsetAt), Math.Max(0, offset + change));
        return changed;
    }

    private static byte[] OtherPartition(byte[] key)
    {
        var changed = key.ToArray();
        changed[^1] ^= 1;
        return changed;
    }

    private static GroupBug Rewriting(RewrittenRecords.Rewrite rewrite) => new() { OnDisk = () => new RewrittenRecords(rewrite) };

    private static GroupBug OnDisk(Func<IDisk, DiskDecorator> wrap) => new() { OnDisk = () => new DiskBug(wrap) };
}

/// <summary>
/// A bug in a node with groups: a wrong rule of its coordinator or of the host that runs it, or files that a bug would have left.
/// </summary>
internal sealed record GroupBug
{
    public Func<StorageBug>? OnDisk { get; init; }

    public NodeProbe Probe { get; init; } = new();

    public static GroupBug OfRules(GroupRules rules) =>
        new() { Probe = new NodeProbe { Groups = settings => settings with { Rules = rules } } };

    public static GroupBug OfHost(HostRules rules) =>
        new() { Probe = new NodeProbe { Groups = settings => settings with { HostRules = rules } } };
}
