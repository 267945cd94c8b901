using LogCluster.Metadata.Configuration;
using LogCluster.Metadata.Controllers;
using LogCluster.Protocol;

namespace LogCluster.Node.Controllers;

/// <summary>
/// Creates topics through the controller. It first fills in the defaults of internal topics from this broker's settings, which a dedicated
/// controller may lack. Throws the exceptions of <see cref="ControllerClient"/>. Thread-safe.
/// </summary>
/// <param name="isOnlyNode">No other node is configured, so the replication factor may be smaller than configured.</param>
public sealed class TopicCreator(ControllerClient controller, MetadataCache metadata, NodeConfig config, bool isOnlyNode)
{
    /// <summary>Creates the topics that a client asks for.</summary>
    internal Task<CreateTopicsResponse> CreateAsync(CreateTopicsRequest request, ClientCall call) =>
        controller.CreateTopicsAsync(Completed(request), call);

    /// <summary>Returns a topic specification with the default partition count and replication factor.</summary>
    public static CreateTopicsRequest.CreatableTopic WithDefaults(string name) =>
        new()
        {
            Name = name,
            NumPartitions = -1,
            ReplicationFactor = -1,
        };

    /// <summary>
    /// Returns the specification for an auto-created topic. The client may be reading an AMQP queue that is not declared yet. A topic named
    /// like a queue therefore gets the single partition and the replication factor that the queue requires to adopt it.
    /// </summary>
    internal CreateTopicsRequest.CreatableTopic PlanMissing(string name)
    {
        var (topic, image) = (WithDefaults(name), metadata.Current);
        var hasAmqp = config.AmqpListeners is [_, ..] || image.FindTopic(SystemTopic.AmqpTopology.Name) is not null;
        if (!hasAmqp || !name.EndsWith(QueueResources.NameSuffix, StringComparison.Ordinal))
            return topic;
        // A Kafka application must not wait for a broker that only a queue requires.
        var replicas = Math.Min(QueueResources.ReplicationFactorIn(image, config), image.Brokers.Values.Count(broker => !broker.IsFenced));
        topic.NumPartitions = 1;
        topic.ReplicationFactor = (short)Math.Max(replicas, config.DefaultReplicationFactor);
        topic.IsPlaceholder = true;
        return topic;
    }

    /// <summary>Creates an internal topic with this broker's own identity.</summary>
    internal Task<CreateTopicsResponse> CreateAsync(SystemTopic kind) =>
        controller.CreateTopicsAsync(Completed(new() { Topics = [WithDefaults(kind.Name)] }));

    private CreateTopicsRequest Completed(CreateTopicsRequest request)
    {
        foreach (var topic in request.Topics)
            SystemTopic
                .Find(topic.Name, metadata.Current)
                ?.Complete(topic, config, isOnlyNode ? metadata.Current.Brokers.Count : int.MaxValue);
        return request;
    }
}
