using LogCluster.DeliveryEngine.Queues;
using LogCluster.Metadata.Controllers;
using LogCluster.Metadata.Images;
using LogCluster.Node.Modules;

namespace LogCluster.QueueService;

/// <summary>Identifies the groups and topics of declared queues for the delivery engine, without building the queue service.</summary>
/// <param name="service">Returns the queue service; null until it is used.</param>
internal sealed class DeclarationSource(PartEnvironment node, Func<QueueNode?> service) : IQueueDeclarations
{
    public long Version => service()?.DeclarationsVersion ?? -1;

    private MetadataImage Image => node.Replication.Image;

    public bool IsDeclared(string groupId) => QueueIdOf(groupId) is not null;

    public bool OwnsTopic(string topic) => Image.RoleOf(topic).IsOfQueue;

    public QueueDeclaration? Find(string groupId) => QueueIdOf(groupId) is { } id ? service()?.DeclarationOf(id) : null;

    /// <summary>
    /// Returns the id of the declared queue that uses a group, or null. Without an AMQP topology, the group's settings are ignored.
    /// </summary>
    private string? QueueIdOf(string groupId) =>
        Image is var image && image.FindTopic(SystemTopic.AmqpTopology.Name) is not null
            ? QueueResources.QueueIdOf(new(ConfigResource.GroupType, groupId), image)
            : null;
}
