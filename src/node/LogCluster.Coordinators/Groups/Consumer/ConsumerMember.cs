using LogCluster.Coordinators.Groups.Assignors;
using LogCluster.Coordinators.Groups.Classic;
using LogCluster.Coordinators.Groups.Modern;
using LogCluster.Core;

namespace LogCluster.Coordinators.Groups.Consumer;

/// <summary>A member of a consumer group (KIP-848). Immutable.</summary>
internal sealed record ConsumerMember : OwningMember<TopicIdPartition>
{
    public ValueSet<string> Topics { get; init; } = ValueSet<string>.Empty;

    /// <summary>The regular expression by which the member subscribes; empty if it has none.</summary>
    public string Regex { get; init; } = "";

    public string? Assignor { get; init; }

    /// <summary>Set for a member that uses the classic protocol.</summary>
    public ClassicSession? Classic { get; init; }

    public bool HasSubscriptionOf(ConsumerMember other) => Topics.Equals(other.Topics) && Regex == other.Regex;
}

/// <summary>The fields of JoinGroup that a consumer group keeps, so that it can become a classic group again.</summary>
internal sealed record ClassicSession(int TimeoutMs, IReadOnlyList<MemberProtocol> Protocols)
{
    public bool Supports(string protocol) => Protocols.Any(candidate => candidate.Name == protocol);
}
