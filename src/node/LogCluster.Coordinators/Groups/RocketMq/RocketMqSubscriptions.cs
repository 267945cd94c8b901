using LogCluster.Core;
using LogCluster.Protocol;
using LogCluster.Rules;

namespace LogCluster.Coordinators.Groups.RocketMq;

/// <summary>
/// Compares the subscriptions of a RocketMQ group's members. Clients allocate queues as if all members had the same subscriptions, so a
/// member could skip the messages that only another member wants. Broadcasting members read all queues, and are not compared.
/// </summary>
internal static class RocketMqSubscriptions
{
    /// <summary>Returns each distinct filter, with the first member that uses it.</summary>
    public static List<MemberList.Filter> FiltersOf(IEnumerable<RocketMqMember> members) =>
        [
            .. from member in members
            from filter in member.Filters
            group (member.Id, filter) by (filter.Topic, filter.Type, filter.Expression) into users
            select new MemberList.Filter
            {
                Subscription = users.First().filter,
                ClientId = users.First().Id,
                MemberCount = users.Count(),
            },
        ];

    /// <summary>Returns whether members have different filters for a topic, or push consumers have different topics.</summary>
    public static bool Differ(IEnumerable<RocketMqMember> members) =>
        FiltersOf(members)
            .Select(filter => (filter.Subscription.Topic, Normalized(filter.Subscription)))
            .Distinct()
            .CountBy(filter => filter.Topic, StringComparer.Ordinal)
            .Any(topic => topic.Value > 1)
        || members
            .Where(member => member.Client is { ConsumeType: "CONSUME_PASSIVELY", IsBroadcasting: false })
            .DistinctBy(member => string.Join(',', TopicsOf(member)), StringComparer.Ordinal)
            .Skip(1)
            .Any();

    /// <summary>Summarizes a member's subscriptions, as in "orders (paid||refunded), users"; empty if it has none.</summary>
    public static string Describe(RocketMqMember member)
    {
        var filters = member.Filters.ToDictionary(filter => filter.Topic, Normalized, StringComparer.Ordinal);
        var topics = TopicsOf(member).Select(topic => filters.GetValueOrDefault(topic) is [_, ..] filter ? $"{topic} ({filter})" : topic);
        return Excerpt.Of(string.Join(", ", topics));
    }

    private static IEnumerable<string> TopicsOf(RocketMqMember member) =>
        member.Client is { IsBroadcasting: false } client
            ? client.Subscriptions.Select(one => one.Topic).Where(topic => !RocketMqTopics.IsRetry(topic)).Order(StringComparer.Ordinal)
            : [];

    /// <summary>Returns an expression with its tags in order; empty if it matches every message.</summary>
    private static string Normalized(RocketMqGroup.Subscription filter) =>
        filter.Type == "SQL92" ? filter.Expression.Trim()
        : filter.Expression.Trim() == "*" ? ""
        : string.Join(
            "||",
            filter
                .Expression.Split("||", StringSplitOptions.TrimEntries | StringSplitOptions.RemoveEmptyEntries)
                .Distinct(StringComparer.Ordinal)
                .Order(StringComparer.Ordinal)
        );
}
