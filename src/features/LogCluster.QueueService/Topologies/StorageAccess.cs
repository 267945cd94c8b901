using LogCluster.Core;
using LogCluster.Core.Security;
using LogCluster.Metadata.Controllers;
using LogCluster.Metadata.Images;
using LogCluster.Node.Authorization;
using LogCluster.QueueService.Runtime;

namespace LogCluster.QueueService.Topologies;

/// <summary>
/// Lets a user with read permission on a queue describe its group and read its topic, which is how the console and logctl show its status
/// and messages. It grants no change, and nothing on a topic that the queue does not own. Thread-safe.
/// </summary>
internal sealed class StorageAccess(AmqpContext node, TopologyCache topology) : IQueueStorageAccess
{
    public bool Permits(Caller caller, AclOperation operation, Resource resource)
    {
        var isReadOnly =
            (resource.Type, operation)
            is
                (ResourceType.Topic, AclOperation.Read)
                or
                (ResourceType.Topic or ResourceType.Group, AclOperation.Describe or AclOperation.DescribeConfigs);
        if (!isReadOnly || node.Authorizer.CatalogFor(caller).IsEmpty || FindQueue(resource.Name) is not { } queue)
            return false;
        var access = new AmqpAccess(node.Authorizer, caller, "AMQP");
        return access.CatalogPermits(AclOperation.Read, queue.Permission)
            && access.HasPermissionIn(queue.VirtualHost)
            && access.Allows(AclOperation.Read, queue.Protection)
            && access.Allows(AclOperation.Read, queue.GroupProtection);
    }

    /// <summary>A queue that owns its topic gives its group the same name.</summary>
    private AmqpQueue? FindQueue(string topic) =>
        QueueResources.QueueIdOf(ConfigResource.Topic(topic), node.Image) is { } text
        && Uuid.TryParse(text, out var id)
        && topology.FindQueue(id) is { Record.OwnsTopic: true, IsDelayQueue: false } queue
        && queue.Record.Topic == topic
            ? queue
            : null;
}
