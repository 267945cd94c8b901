using LogCluster.Core;
using LogCluster.Core.Security;
using LogCluster.Core.Waiting;
using LogCluster.Metadata.Controllers;
using LogCluster.Node.Authorization;
using LogCluster.QueueService.Publishing;
using LogCluster.QueueService.Topologies;
using LogCluster.Rules;

namespace LogCluster.QueueService.Clients;

/// <summary>
/// Applies the queue service's rules to Kafka requests for a queue's topic and group (docs/internals/access.md#queue-rules). Thread-safe.
/// </summary>
internal sealed class QueueStorageGuard(QueueFrontend frontend) : IQueueStorageAccess
{
    private static readonly Fault UnknownLength = new(ErrorCode.NotEnoughReplicas, "The queue's length is not known yet. Retry.");

    private readonly StorageAccess _storage = new(frontend.Node, frontend.Topology);

    private TopologyCache Topology => frontend.Topology;

    public bool Permits(Caller caller, AclOperation operation, Resource resource) => _storage.Permits(caller, operation, resource);

    public bool IsLockedOut(Caller caller, string topic) =>
        new SessionPermissions(frontend, caller).FindLockout(_storage.FindOwner(topic)?.VirtualHost) is not null;

    public bool HidesDeadLetters(Caller caller, string topic)
    {
        var node = frontend.Node;
        var access = new AmqpAccess(node.Services.Authorizer, caller, "AMQP");
        if (_storage.FindQueue(topic) is { } queue)
        {
            return DeadLetterAccess
                .ProtectionsOf(queue, Topology, node)
                .Any(source => source.Resource.Type == ResourceType.Topic && !MayRead(source.Resource.Name, source.Permission));
        }

        // Until the topology is loaded, only the name tells.
        return IsUnloaded(topic)
            && AutoCreatedQueues.SourceOf(AmqpTopics.StemOf(topic) ?? topic) is { } stem
            && !MayRead(stem, permission: null);

        // The source's messages are readable through its queue, or through its topic.
        bool MayRead(string name, AmqpName? permission) =>
            access.OfKafka.Allows(AclOperation.Read, Resource.Topic(AmqpTopics.QueueOf(name)))
            || (
                permission is null
                    ? access.OfKafka.Allows(AclOperation.Read, Resource.Topic(name))
                    : access.Allows(AclOperation.Read, new(Resource.Topic(name), permission))
            );
    }

    public async ValueTask<Fault?> CheckCapacityAsync(string topic, int recordCount, Func<long, long, bool> fits)
    {
        if (_storage.FindQueue(topic) is not { } queue)
            return IsUnloaded(topic) ? UnknownLength : null;
        if (!Topology.HasOperatorLimit(queue.VirtualHost) || !QueueCapacityCheck.MayReject(queue, Topology))
            return null;
        if (await frontend.Writers.Rooms.ForProducersAsync(queue) is not var (room, backpressure))
            return UnknownLength;
        var full = await backpressure.FindFullTargetsAsync();
        if (!await backpressure.AllowsAsync(full, recordCount))
            return Violation($"The dead letters of {queue} wait at the length limit of an operator policy. Run logctl health.");
        if (!fits(room.Messages, room.BodyBytes))
            return Violation(
                $"The batch would exceed the length limit that an operator policy sets for {queue}. "
                    + "Consume its messages, send smaller batches, or raise the limit."
            );
        backpressure.Use(full, recordCount);
        await backpressure.ChargeAsync();
        return null;
    }

    public ValueTask<bool> MayAcknowledgeAsync(Uuid queue, int timeoutMs) =>
        Topology.FindQueue(queue) is { IsDelayQueue: true } || !frontend.Node.Image.RunsOnly(ReleaseLevel.V013)
            ? new(true)
            : QueueSeals.MayConfirmAsync(queue, Topology, frontend.Node, frontend.Node.MonotonicMs + timeoutMs);

    public async Task<Fault?> PrepareDeletionAsync(string topic)
    {
        if (
            IsUnloaded(topic)
            && frontend.Node.Cluster.LeaderOf(frontend.Node.Image.FindTopic(SystemTopic.AmqpTopology.Name), 0) != NodeId.None
        )
            return new(ErrorCode.RequestTimedOut, $"Cannot delete {topic}, because this node has not loaded its queue yet. Retry.");
        var queues = Topology.Queues.FindAll(queue => queue.Record.Topic == topic || queue.Record.DelayTopic == topic);
        var obstacles = await queues.Select(frontend.Remover.FlushAsync).InOrderAsync();
        return obstacles.FindIndex(obstacle => obstacle is not null) is >= 0 and var index
            ? Violation($"Cannot delete the topic of {queues[index]}: {obstacles[index]}.")
            : null;
    }

    /// <summary>Returns whether a topic belongs to a queue, and this node has not read the topology since it started.</summary>
    private bool IsUnloaded(string topic) =>
        Topology.AppliedOffset < 0
        && frontend.Node.Image.FindTopic(SystemTopic.AmqpTopology.Name) is not null
        && frontend.Node.Image.RoleOf(topic).IsOfQueue;

    private static Fault Violation(string message) => new(ErrorCode.PolicyViolation, message);
}
