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

    private static string? StemOf(string name, string suffix) =>
        name.EndsWith(suffix, StringComparison.Ordinal) ? name[..^suffix.Length] : null;
}
