using LogCluster.Core;
using LogCluster.Core.Security;
using LogCluster.Metadata.Controllers;
using LogCluster.Metadata.Images;
using LogCluster.QueueService.Runtime;

namespace LogCluster.QueueService.Topologies;

/// <summary>
/// Lets a user with read permission on a queue, or with the monitoring tag, describe the queue's topic and group. That is how the console
/// and logctl show its status. It grants no READ, because the topic also contains acknowledged and purged messages
/// (docs/internals/access.md#queue-rules). Thread-safe.
/// </summary>
internal sealed class StorageAccess(AmqpContext node, TopologyCache topology)
{
    public bool Permits(Caller caller, AclOperation operation, Resource resource)
    {
        var describes =
            resource.Type is ResourceType.Topic or ResourceType.Group && operation is AclOperation.Describe or AclOperation.DescribeConfigs;
        if (!describes || node.Services.Authorizer.CatalogFor(caller).IsEmpty || FindQueue(resource.Name) is not { } queue)
            return false;
        var access = new AmqpAccess(node.Services.Authorizer, caller, "AMQP");
        if (access.Monitors && (access with { HasEveryPermission = true }).Allows(AclOperation.Describe, queue.Protection))
            return true;
        return access.CatalogPermits(AclOperation.Read, queue.Permission)
            && access.HasPermissionIn(queue.VirtualHost)
            && access.Allows(AclOperation.Read, queue.Protection)
            && access.Allows(AclOperation.Read, queue.GroupProtection);
    }

    /// <summary>Returns the queue that owns a topic and the group of the same name, or null.</summary>
    public AmqpQueue? FindQueue(string topic) =>
        FindOwner(topic) is { Record.OwnsTopic: true, IsDelayQueue: false } queue && queue.Record.Topic == topic ? queue : null;

    /// <summary>Returns the queue or delay queue whose id a topic stores, or null.</summary>
    public AmqpQueue? FindOwner(string topic) =>
        QueueResources.QueueIdOf(ConfigResource.Topic(topic), node.Image) is { } text && Uuid.TryParse(text, out var id)
            ? topology.FindQueue(id)
            : null;
}
