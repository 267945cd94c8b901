namespace LogCluster.Rules;

/// <summary>
/// Names the topics and groups that back AMQP queues and delayed exchanges. A topic or group belongs to a queue only if it has the setting
/// <see cref="QueueIdKey"/>, which clients cannot set. The oldest queues of an upgraded cluster have no name suffix.
/// </summary>
public static class AmqpTopics
{
    /// <summary>The topic or group setting that contains the id of the owning queue.</summary>
    public const string QueueIdKey = "amqp.queue.id";

    /// <summary>The name suffix of a queue's topic and group. It leaves the queue's own name available to Kafka applications.</summary>
    internal const string QueueSuffix = "-queue";

    /// <summary>The name suffix of the exchange topic in which the messages of a delayed exchange wait.</summary>
    internal const string DelayedSuffix = "-delayed";

    /// <summary>The name suffix of the queue topic through which the due messages of a delayed exchange pass.</summary>
    internal const string DueSuffix = "-due";

    public static string QueueOf(string stem) => stem + QueueSuffix;

    public static string DelayedOf(string exchange) => exchange + DelayedSuffix;

    public static string DueOf(string exchange) => exchange + DueSuffix;

    /// <summary>Returns the id of the queue that owns the topic or group with these settings; null if no queue owns it.</summary>
    public static string? QueueIdIn(IReadOnlyDictionary<string, string> settings) =>
        settings.GetValueOrDefault(QueueIdKey) is { Length: > 0 } id ? id : null;

    /// <summary>Returns a topic or group name without the <see cref="QueueSuffix"/>; null if the name has another ending.</summary>
    public static string? StemOf(string name) => name.EndsWith(QueueSuffix, StringComparison.Ordinal) ? name[..^QueueSuffix.Length] : null;
}
