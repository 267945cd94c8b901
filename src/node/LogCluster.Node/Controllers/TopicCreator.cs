using LogCluster.Metadata.Configuration;
using LogCluster.Metadata.Controllers;
using LogCluster.Metadata.Images;
using LogCluster.Node.Settings;
using LogCluster.Protocol;
using LogCluster.Rules;

namespace LogCluster.Node.Controllers;

/// <summary>
/// Creates topics through the controller. It first fills in the defaults of internal topics from this broker's settings, which a dedicated
/// controller may lack. Throws the exceptions of <see cref="ControllerClient"/>. Thread-safe.
/// </summary>
public sealed class TopicCreator(ControllerClient controller, MetadataCache metadata, NodeConfig config, NodeSettings settings)
{
    private const int FormingBrokersMax = 3;

    /// <summary>False on a controller listener, whose requests have already waited on a broker.</summary>
    public bool WaitsForBrokers { get; init; } = true;

    /// <summary>
    /// The number of brokers that a new cluster probably gets. If controllers are also brokers, the quorum settings list them.
    /// </summary>
    private int ExpectedBrokerCount =>
        settings.IsController
            ? Math.Min(FormingBrokersMax, Math.Max(settings.Quorum.StaticVoters.Count, settings.Quorum.BootstrapServers.Count))
            : FormingBrokersMax;

    /// <summary>Creates the topics that a client asks for.</summary>
    internal async Task<CreateTopicsResponse> CreateAsync(CreateTopicsRequest request, ClientCall call) =>
        await controller.CreateTopicsAsync(await CompleteAsync(request), call);

    /// <summary>Creates topics with this broker's own identity.</summary>
    internal async Task<CreateTopicsResponse> CreateAsync(CreateTopicsRequest request) =>
        await controller.CreateTopicsAsync(await CompleteAsync(request));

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
        if (!hasAmqp || AmqpTopics.StemOf(name) is null)
            return topic;
        // A Kafka application must not wait for a broker that only a queue requires.
        var replicas = Math.Min(QueueResources.ReplicationFactorIn(image, config), image.Brokers.Values.Count(broker => !broker.IsFenced));
        topic.NumPartitions = 1;
        topic.ReplicationFactor = (short)Math.Max(replicas, ReplicationDefaults.FactorOf(image, config));
        topic.TargetReplicationFactor = QueueResources.TargetReplicationFactorIn(image, config);
        topic.IsPlaceholder = true;
        return topic;
    }

    private async Task<CreateTopicsRequest> CompleteAsync(CreateTopicsRequest request)
    {
        if (WaitsForBrokers && !request.ValidateOnly && request.Topics.Exists(DependsOnBrokerCount))
            await metadata.WaitUntilAsync(image => !IsForming(image));
        var current = metadata.Current;
        foreach (var topic in request.Topics)
            current.RoleOf(topic.Name).System?.Complete(topic, config, current, settings.MakesItsOwnCluster);
        return request;
    }

    private bool DependsOnBrokerCount(CreateTopicsRequest.CreatableTopic topic) =>
        topic is { ReplicationFactor: -1, Assignments: [] }
        && !config.IsGiven(metadata.Current.RoleOf(topic.Name).System?.ReplicationKey ?? ReplicationDefaults.Key);

    /// <summary>
    /// Returns whether a cluster without topics still expects brokers. Its first topic waits for them for a few seconds, so that the first
    /// records are replicated. If they come later, the topic grows.
    /// </summary>
    private bool IsForming(MetadataImage image) =>
        image.Topics.IsEmpty && image.Brokers.Values.Count(broker => broker.IsActive) < ExpectedBrokerCount;
}
