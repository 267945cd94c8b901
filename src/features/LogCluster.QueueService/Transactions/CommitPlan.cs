using LogCluster.Coordinators.Transactions;
using LogCluster.Core;
using LogCluster.Metadata.Images;
using LogCluster.Protocol;
using LogCluster.Protocol.Amqp;
using LogCluster.QueueService.Topologies;

namespace LogCluster.QueueService.Transactions;

/// <summary>The work of a transaction, grouped by partition. It borrows its messages, and does not change once its commit starts.</summary>
internal sealed class CommitPlan
{
    /// <summary>The messages for durable queues, by partition. Queues that share a topic also share a producer sequence.</summary>
    public Dictionary<TopicPartition, List<(AmqpQueue Queue, AmqpMessage Message)>> Writes { get; } = [];

    /// <summary>
    /// The queue partitions that prepare settlements or stage messages, keyed by their participant names in the transaction coordinator.
    /// </summary>
    public Dictionary<TopicPartition, ParticipantWork> Participants { get; } = [];

    /// <summary>The message count and body bytes to send, by queue id, for checking queue length limits.</summary>
    public Dictionary<Uuid, (long Count, long BodyBytes)> Totals { get; } = [];

    public bool IsEmpty => Writes.Count + Participants.Count == 0;

    /// <summary>Returns whether deleting a queue fails the commit. Temporary queues and subscriptions are deleted routinely.</summary>
    public static bool IsRequired(AmqpQueue queue) => queue is { IsInMemory: false, Subscription: null };

    public void AddSend(AmqpQueue queue, AmqpMessage message, MetadataImage image)
    {
        var (count, bodyBytes) = Totals.GetValueOrDefault(queue.Id);
        Totals[queue.Id] = (count + 1, bodyBytes + message.Body.Length);
        if (queue.IsInMemory)
        {
            WorkOf(queue, 0).Staged.Add(message);
            return;
        }

        var target = new TopicPartition(
            queue.IsDelayQueue ? queue.Record.DelayTopic : queue.Record.Topic,
            queue.PartitionOf(message, image)
        );
        if (!Writes.TryGetValue(target, out var sends))
            Writes[target] = sends = [];
        sends.Add((queue, message));
    }

    /// <summary>Returns the work entry for a participating queue partition, creating the entry if necessary.</summary>
    public ParticipantWork WorkOf(AmqpQueue queue, int partition)
    {
        var name = QueueParticipants.Of(queue.Record.Topic, queue.Id, partition);
        return Participants.TryGetValue(name, out var work) ? work : Participants[name] = new(queue, partition);
    }
}

/// <summary>The part of a transaction that one queue leader prepares.</summary>
internal sealed record ParticipantWork(AmqpQueue Queue, int Partition)
{
    public List<ParticipantCall.EnlistedSettlement> Settled { get; } = [];

    /// <summary>The messages that the transaction sends to a temporary queue.</summary>
    public List<AmqpMessage> Staged { get; } = [];
}
