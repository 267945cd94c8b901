using LogCluster.Protocol;
using LogCluster.QueueService.Runtime;

namespace LogCluster.QueueService.Topologies;

/// <summary>
/// The behavior flags fixed when a queue is declared, because its stored state depends on them.
/// </summary>
/// <param name="HasPriority255">Whether priorities 254 and 255 are distinct.</param>
/// <param name="FollowsRabbit43">
/// Whether a quorum queue follows RabbitMQ 4.3: 32 priorities, delayed retries, and returns that do not count as failures.
/// </param>
internal readonly record struct QueueBehavior(bool HasPriority255, bool FollowsRabbit43)
{
    public const string Rabbit43Need = "it requires amqp.quorum.queue.behavior=4.3";

    public static QueueBehavior Of(QueueRecord queue) => new(queue.HasPriority255, queue.FollowsRabbit43);

    public static QueueBehavior OfNewQueue(AmqpContext node) => new(HasPriority255: true, node.Config.AmqpQuorumQueueBehavior == "4.3");
}
