using LogCluster.Core.Security;

namespace LogCluster.Rules;

/// <summary>
/// Names the topics that nodes create for RocketMQ clients (decision 0045). A topic with such a name is <em>managed</em> only if it also
/// has the setting <see cref="ManagedKey"/>, which clients cannot set.
/// </summary>
public static class RocketMqTopics
{
    public const string ManagedKey = "rocketmq.managed";

    /// <summary>The suffix of the exchange that stores a topic's delayed messages and half messages.</summary>
    public const string ExchangeSuffix = ".rmq.delayed";

    /// <summary>The suffix of a group's retry topic, which RocketMQ calls <c>%RETRY%GROUP</c>.</summary>
    public const string RetrySuffix = ".rmq.retry";

    /// <summary>The suffix of a group's dead-letter topic, which RocketMQ calls <c>%DLQ%GROUP</c>.</summary>
    public const string DeadLetterSuffix = ".rmq.dlq";

    /// <summary>Returns the topic of an exchange name, or the group of a retry or dead-letter topic name; otherwise null.</summary>
    public static Resource? OwnerOf(string topic) =>
        StemOf(topic, ExchangeSuffix) is { } target ? Resource.Topic(target)
        : GroupOf(topic) is { } group ? Resource.Group(group)
        : null;

    /// <summary>Returns the group of a retry or dead-letter topic name; otherwise null.</summary>
    public static string? GroupOf(string topic) => StemOf(topic, RetrySuffix) ?? StemOf(topic, DeadLetterSuffix);

    public static bool IsRetry(string topic) => topic.EndsWith(RetrySuffix, StringComparison.Ordinal);

    /// <summary>Returns whether a name is that of a managed topic, or would collide with one.</summary>
    public static bool IsReserved(string topic) => OwnerOf(topic.Replace('_', '.')) is not null;

    /// <summary>
    /// Decides an operation on a managed topic. It has the permissions and the denials of its owner. Its own ACLs can grant more, except by
    /// a prefix that excludes the owner: <c>shop.</c> does not reach the dead letters of the group <c>shop</c>. Only administrators read an
    /// exchange, which contains uncommitted messages, or write decisions to it.
    /// </summary>
    /// <param name="own">The decision by the topic's own ACLs.</param>
    /// <param name="decide">Decides an operation of the same caller on another resource.</param>
    public static AccessDecision Decide(
        AclOperation operation,
        Resource owner,
        AccessDecision own,
        Func<AclOperation, Resource, AccessDecision> decide
    )
    {
        if (own is { IsAllowed: false, Rule: not null })
            return own;
        var usesExchange = owner.Type == ResourceType.Topic && operation is AclOperation.Read or AclOperation.Write;
        if (usesExchange && decide(AclOperation.Alter, Resource.Cluster) is { IsAllowed: false } denial)
            return denial;
        var inherited = decide(owner.Type == ResourceType.Group && operation == AclOperation.Write ? AclOperation.Read : operation, owner);
        var isGranted = own.Rule is { } rule && (rule.Pattern == PatternType.Literal || rule.CoversName(owner.Name));
        return isGranted && inherited.Rule is null ? own : inherited;
    }

    private static string? StemOf(string name, string suffix) =>
        name.EndsWith(suffix, StringComparison.Ordinal) ? name[..^suffix.Length] : null;
}
