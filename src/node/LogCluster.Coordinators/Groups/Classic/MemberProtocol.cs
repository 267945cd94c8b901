using LogCluster.Core;
using LogCluster.Protocol;

namespace LogCluster.Coordinators.Groups.Classic;

/// <summary>An assignment strategy that a member supports, with the metadata that it sends to the leader.</summary>
internal readonly record struct MemberProtocol(string Name, ReadOnlyMemory<byte> Metadata)
{
    public bool Matches(MemberProtocol other) => Name == other.Name && Metadata.Span.SequenceEqual(other.Metadata.Span);
}

/// <summary>Chooses the protocol of a generation: among those that every member supports, the one that most members prefer.</summary>
internal static class ProtocolSelection
{
    /// <summary>
    /// Returns the protocol with the most votes; a tie goes to the earliest vote. The members must have a protocol in common.
    /// </summary>
    public static string Select(IList<ClassicMember> members)
    {
        Invariant.Check(members.Count > 0);
        var support = new Dictionary<string, int>(StringComparer.Ordinal);
        foreach (
            var name in members.SelectMany(member => member.Protocols.Select(protocol => protocol.Name).Distinct(StringComparer.Ordinal))
        )
            support[name] = support.GetValueOrDefault(name) + 1;
        var votes = new OrderedDictionary<string, int>(StringComparer.Ordinal);
        foreach (var member in members)
        {
            var vote = member.Protocols.Select(protocol => protocol.Name).FirstOrDefault(name => support[name] == members.Count);
            Invariant.Check(vote is not null);
            votes[vote] = votes.GetValueOrDefault(vote) + 1;
        }

        return votes.MaxBy(vote => vote.Value).Key;
    }
}

/// <summary>
/// Reads the topics that a consumer group subscribes to from the metadata of its members. Offsets of these topics neither expire nor can be
/// deleted.
/// </summary>
internal static class GroupSubscriptions
{
    /// <summary>
    /// Returns the topics that the members of a consumer group subscribe to. Null for groups of other types, and when a subscription cannot
    /// be decoded.
    /// </summary>
    public static IReadOnlySet<string>? TopicsOf(ClassicGroup group)
    {
        if (!group.IsConsumerGroup)
            return null;
        var topics = new SortedSet<string>(StringComparer.Ordinal);
        if (group.Members.Count == 0)
            return topics;
        if (group.Protocol is null)
            return null;
        foreach (var member in group.Members)
        {
            if (ConsumerProtocol.ReadSubscription(member.MetadataOf(group.Protocol)) is not { } subscription)
                return null;
            topics.UnionWith(subscription.Topics);
        }

        return topics;
    }
}
