using System.Collections.Immutable;
using LogCluster.Core;

namespace LogCluster.Replication.Voters;

/// <summary>The voters of a quorum, at most one on each node. Immutable. A change adds, removes or updates one voter (KIP-853).</summary>
public sealed class VoterSet : IEquatable<VoterSet>
{
    private readonly ImmutableSortedDictionary<NodeId, Voter> _voters;

    private VoterSet(ImmutableSortedDictionary<NodeId, Voter> voters) => _voters = voters;

    public static VoterSet Empty { get; } = new(ImmutableSortedDictionary<NodeId, Voter>.Empty);

    public static VoterSet Of(params IEnumerable<Voter> voters) =>
        new(voters.ToImmutableSortedDictionary(voter => voter.Key.Id, voter => voter));

    /// <summary>The voters, in the order of their node ids.</summary>
    public IEnumerable<Voter> Voters => _voters.Values;

    public IEnumerable<ReplicaKey> Keys => _voters.Values.Select(voter => voter.Key);

    public int Count => _voters.Count;

    /// <summary>The size of a majority. Majorities of two sets that differ in one voter have a voter in common.</summary>
    public int MajorityCount => (_voters.Count / 2) + 1;

    /// <summary>
    /// The <c>kraft.version</c> level: 1 if every voter has a directory id, as in a stored voter set (KIP-853); 0 for statically configured
    /// voters.
    /// </summary>
    public short KRaftVersion => (short)(Count > 0 && Keys.All(key => !key.DirectoryId.IsZero) ? 1 : 0);

    public bool Contains(ReplicaKey key) => _voters.TryGetValue(key.Id, out var voter) && voter.Key.Matches(key);

    public Voter? Find(NodeId id) => _voters.GetValueOrDefault(id);

    /// <summary>Returns the set with one more voter. Null when the node is a voter already, with any directory.</summary>
    public VoterSet? TryAdd(Voter voter) => _voters.ContainsKey(voter.Key.Id) ? null : new VoterSet(_voters.Add(voter.Key.Id, voter));

    /// <summary>Returns the set without this voter. Null when there is no such voter, or no voter would be left.</summary>
    public VoterSet? TryRemove(ReplicaKey key) => Contains(key) && Count > 1 ? new VoterSet(_voters.Remove(key.Id)) : null;

    /// <summary>Returns the set with the new addresses of a voter. Null when there is no voter of that key.</summary>
    public VoterSet? TryUpdate(Voter voter) => Contains(voter.Key) ? new VoterSet(_voters.SetItem(voter.Key.Id, voter)) : null;

    public bool Equals(VoterSet? other) => other is not null && _voters.Values.SequenceEqual(other._voters.Values);

    public override bool Equals(object? obj) => Equals(obj as VoterSet);

    public override int GetHashCode() => Count;

    public override string ToString() => $"{{{string.Join(", ", Keys)}}}";
}

/// <summary>A voter as the VotersRecord describes it (KIP-853), with its endpoints and the kraft.versions that it supports.</summary>
public sealed record Voter(ReplicaKey Key, ImmutableArray<VoterEndpoint> Endpoints, short KRaftVersionMin = 0, short KRaftVersionMax = 1)
{
    public bool Equals(Voter? other) =>
        other is not null
        && Key == other.Key
        && KRaftVersionMin == other.KRaftVersionMin
        && KRaftVersionMax == other.KRaftVersionMax
        && Endpoints.AsSpan().SequenceEqual(other.Endpoints.AsSpan());

    public override int GetHashCode() => Key.GetHashCode();
}

/// <summary>The address of one of a voter's listeners.</summary>
public readonly record struct VoterEndpoint(string Listener, string Host, ushort Port)
{
    public override string ToString() =>
        Host.Contains(':', StringComparison.Ordinal) ? $"{Listener}://[{Host}]:{Port}" : $"{Listener}://{Host}:{Port}";
}

/// <summary>
/// One replica of a quorum: a node and its log directory (KIP-853). A node with a new disk is another replica, since the votes and records
/// of the old one are gone. The directory is <see cref="Uuid.Zero"/> when it is not known, as for voters of the configuration.
/// </summary>
public readonly record struct ReplicaKey(NodeId Id, Uuid DirectoryId) : IComparable<ReplicaKey>
{
    public static readonly ReplicaKey None = new(NodeId.None, Uuid.Zero);

    /// <summary>True for the same node with the same directory; an unknown directory matches any.</summary>
    public bool Matches(ReplicaKey other) =>
        Id == other.Id && (DirectoryId == other.DirectoryId || DirectoryId.IsZero || other.DirectoryId.IsZero);

    public int CompareTo(ReplicaKey other) => Id == other.Id ? DirectoryId.CompareTo(other.DirectoryId) : Id.CompareTo(other.Id);

    public override string ToString() => DirectoryId.IsZero ? Id.ToString() : $"{Id}/{DirectoryId}";

    public static bool operator <(ReplicaKey left, ReplicaKey right) => left.CompareTo(right) < 0;

    public static bool operator >(ReplicaKey left, ReplicaKey right) => left.CompareTo(right) > 0;

    public static bool operator <=(ReplicaKey left, ReplicaKey right) => left.CompareTo(right) <= 0;

    public static bool operator >=(ReplicaKey left, ReplicaKey right) => left.CompareTo(right) >= 0;
}
