using System.Collections.Immutable;
using LogCluster.Coordinators.Groups.Assignors;
using LogCluster.Coordinators.Groups.Classic;
using LogCluster.Coordinators.Groups.Modern;
using LogCluster.Core;

namespace LogCluster.Coordinators.Groups.Consumer;

/// <summary>A member of a consumer group (KIP-848). Immutable.</summary>
internal sealed record ConsumerMember : ModernMember
{
    public static readonly ImmutableSortedDictionary<TopicIdPartition, int> NoPartitions = ImmutableSortedDictionary<TopicIdPartition, int>.Empty;

    public ValueSet<string> Topics { get; init; } = ValueSet<string>.Empty;

    /// <summary>Empty if the member has none.</summary>
    public string Regex { get; init; } = "";

    public string? Assignor { get; init; }

    /// <summary>Set for a member that uses the classic protocol.</summary>
    public ClassicSession? Classic { get; init; }

    /// <summary>The partitions that the member may read, each with the epoch in which it got it (KIP-1251).</summary>
    public ImmutableSortedDictionary<TopicIdPartition, int> Assigned { get; init; } = NoPartitions;

    /// <summary>The partitions that it has to revoke, and owns until it has.</summary>
    public ImmutableSortedDictionary<TopicIdPartition, int> Revoking { get; init; } = NoPartitions;

    public IEnumerable<TopicIdPartition> Owned => Assigned.Keys.Concat(Revoking.Keys);

    public bool HasSubscriptionOf(ConsumerMember other) => Topics.Equals(other.Topics) && Regex == other.Regex;
}

/// <summary>The fields of JoinGroup that a consumer group keeps, so that it can become a classic group again.</summary>
internal sealed record ClassicSession(int TimeoutMs, IReadOnlyList<MemberProtocol> Protocols)
{
    public bool Supports(string protocol) => Protocols.Any(candidate => candidate.Name == protocol);
}
