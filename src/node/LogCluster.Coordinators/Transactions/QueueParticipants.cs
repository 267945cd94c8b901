using LogCluster.Core;

namespace LogCluster.Coordinators.Transactions;

/// <summary>
/// Names the queues in a transaction (docs/internals/queues.md#queue-transactions). The coordinator stores each as a partition of a topic
/// that cannot exist, and its queue leader receives the outcome instead of a marker.
/// </summary>
public static class QueueParticipants
{
    /// <summary>The prefix of the transactional ids that commit for AMQP clients.</summary>
    public const string IdPrefix = "__amqp-";

    private const char Separator = ':';

    /// <summary>Returns the pseudo-partition that represents a queue in a transaction.</summary>
    /// <param name="topic">The topic that stores the queue; empty for a temporary queue.</param>
    public static TopicPartition Of(string topic, Uuid queue, int partition) => new($"{topic}{Separator}{queue}", partition);

    /// <summary>Returns the queue id of a participant, or null for an ordinary partition.</summary>
    public static Uuid? QueueOf(TopicPartition partition) =>
        partition.Topic.IndexOf(Separator, StringComparison.Ordinal) is >= 0 and var at
        && Uuid.TryParse(partition.Topic[(at + 1)..], out var id)
            ? id
            : null;

    /// <summary>Returns the real topic of a participant or an ordinary partition.</summary>
    public static string TopicOf(TopicPartition partition) => partition.Topic.Split(Separator)[0];
}
