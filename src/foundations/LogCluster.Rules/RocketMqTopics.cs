using LogCluster.Core.Security;

namespace LogCluster.Rules;

/// <summary>
/// Names the topics that nodes create for RocketMQ clients (docs/internals/rocketmq.md). A topic with such a name is <em>managed</em> only
/// if it also has the setting <see cref="ManagedKey"/>, which clients cannot set.
/// </summary>
public static class RocketMqTopics
{
    public const string ManagedKey = "rocketmq.managed";

    /// <summary>The setting that lists the topics whose messages a retry or dead-letter topic may contain. Only nodes extend it.</summary>
    public const string SourcesKey = "rocketmq.source.topics";

    /// <summary>The topic setting with the only message type that gRPC producers may send.</summary>
    public const string MessageTypeKey = "rocketmq.message.type";

    /// <summary>The suffix of the exchange that stores a topic's delayed messages and half messages.</summary>
    internal const string ExchangeSuffix = ".rmq.delayed";

    /// <summary>The suffix of a group's retry topic, which RocketMQ calls <c>%RETRY%GROUP</c>.</summary>
    internal const string RetrySuffix = ".rmq.retry";

    /// <summary>The suffix of a group's dead-letter topic, which RocketMQ calls <c>%DLQ%GROUP</c>.</summary>
    internal const string DeadLetterSuffix = ".rmq.dlq";

    public static string ExchangeOf(string topic) => topic + ExchangeSuffix;

    public static string RetriesOf(string group) => group + RetrySuffix;

    public static string DeadLettersOf(string group) => group + DeadLetterSuffix;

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

    /// <summary>Parses the value of <see cref="SourcesKey"/>. A source is never a managed topic, so decisions cannot recurse.</summary>
    public static IEnumerable<string> ParseSources(string? value) =>
        (value ?? "").Split(',', StringSplitOptions.RemoveEmptyEntries).Where(topic => OwnerOf(topic) is null);

    /// <summary>
    /// Decides an operation on a managed topic. It has the permissions and the denials of its owner. Reading or writing failed messages
    /// also requires READ on each source topic. The topic's own ACLs can grant more, except by a prefix that excludes the owner:
    /// <c>shop.</c> does not reach the dead letters of the group <c>shop</c>. Only administrators read an exchange, which contains
    /// uncommitted messages, or write decisions to it.
    /// </summary>
    /// <param name="sources">The topics in its <see cref="SourcesKey"/>.</param>
    /// <param name="own">The decision by the topic's own ACLs.</param>
    /// <param name="decide">Decides an operation of the same caller on another resource.</param>
    public static AccessDecision Decide(
        AclOperation operation,
        Resource owner,
        IEnumerable<string> sources,
        AccessDecision own,
        Func<AclOperation, Resource, AccessDecision> decide
    )
    {
        if (own is { IsAllowed: false, Rule: not null })
            return own;
        var usesMessages = operation is AclOperation.Read or AclOperation.Write;
        if (usesMessages && owner.Type == ResourceType.Topic && decide(AclOperation.Alter, Resource.Cluster) is { IsAllowed: false } denial)
            return denial;
        var inherited = decide(owner.Type == ResourceType.Group && operation == AclOperation.Write ? AclOperation.Read : operation, owner);
        foreach (var source in usesMessages ? sources : [])
        {
            // An explicit denial takes precedence, because the topic's own ACLs cannot override it.
            var read = decide(AclOperation.Read, Resource.Topic(source));
            if (!read.IsAllowed && (inherited.IsAllowed || read.Rule is not null))
                inherited = read with { Reason = $"it contains messages of topic/{source}, which the user may not read" };
        }

        var isGranted = own.Rule is { } rule && (rule.Pattern == PatternType.Literal || rule.CoversName(owner.Name));
        return isGranted && inherited.Rule is null ? own : inherited;
    }

    private static string? StemOf(string name, string suffix) =>
        name.EndsWith(suffix, StringComparison.Ordinal) ? name[..^suffix.Length] : null;
}
