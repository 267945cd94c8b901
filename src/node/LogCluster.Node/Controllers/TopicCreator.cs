using LogCluster.Core;
using LogCluster.Metadata.Configuration;
using LogCluster.Metadata.Controllers;
using LogCluster.Protocol;

namespace LogCluster.Node.Controllers;

/// <summary>
/// Asks the controller for topics. It first completes internal ones from this broker's settings, which a controller of its own need not
/// have. Throws as <see cref="ControllerClient"/> does. Thread-safe.
/// </summary>
/// <param name="isOnlyNode">No other node is configured, so the replication factor may be smaller than configured.</param>
public sealed class TopicCreator(ControllerClient controller, MetadataCache metadata, NodeConfig config, bool isOnlyNode)
{
    /// <summary>Creates the topics that a client asks for.</summary>
    internal Task<CreateTopicsResponse> CreateAsync(CreateTopicsRequest request, ClientCall call) =>
        controller.CreateTopicsAsync(Completed(request), call);

    /// <summary>A topic with the default numbers of partitions and replicas.</summary>
    public static CreateTopicsRequest.CreatableTopic WithDefaults(string name) =>
        new()
        {
            Name = name,
            NumPartitions = -1,
            ReplicationFactor = -1,
        };

    /// <summary>
    /// A topic that a client has only asked for. It may be the reader of an AMQP queue that is not declared yet, so a topic with such a
    /// name gets the partition and the replicas that the queue needs to adopt it.
    /// </summary>
    internal CreateTopicsRequest.CreatableTopic PlanMissing(string name)
    {
        var (topic, image) = (WithDefaults(name), metadata.Current);
        var hasAmqp = config.AmqpListeners is [_, ..] || image.FindTopic(SystemTopic.AmqpTopology.Name) is not null;
        if (!hasAmqp || !name.EndsWith(QueueResources.NameSuffix, StringComparison.Ordinal))
            return topic;
        // An application of Kafka must not wait for a broker that only a queue needs.
        var replicas = Math.Min(QueueResources.ReplicationFactorIn(image, config), image.Brokers.Values.Count(broker => !broker.IsFenced));
        topic.NumPartitions = 1;
        topic.ReplicationFactor = (short)Math.Max(replicas, config.DefaultReplicationFactor);
        topic.IsPlaceholder = true;
        return topic;
    }

    /// <summary>Creates an internal topic in this broker's own name.</summary>
    internal Task<CreateTopicsResponse> CreateAsync(SystemTopic kind) =>
        controller.CreateTopicsAsync(Completed(new() { Topics = [WithDefaults(kind.Name)] }));

    /// <summary>Creates a topic that this broker needs itself. The metadata shows the result.</summary>
    internal async Task TryCreateAsync(CreateTopicsRequest.CreatableTopic topic)
    {
        try
        {
            var response = await controller.CreateTopicsAsync(new() { Topics = [topic] });
            if (response.Topics is [{ ErrorCode: ErrorCode.None or ErrorCode.TopicAlreadyExists }])
                await metadata.WaitUntilAsync(image => image.FindTopic(topic.Name) is not null);
        }
        catch (Exception e) when (e.IsControllerFault())
        {
            // The caller tries again later.
        }
    }

    private CreateTopicsRequest Completed(CreateTopicsRequest request)
    {
        foreach (var topic in request.Topics)
            SystemTopic
                .Find(topic.Name, metadata.Current)
                ?.Complete(topic, config, isOnlyNode ? metadata.Current.Brokers.Count : int.MaxValue);
        return request;
    }
}
