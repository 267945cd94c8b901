using LogCluster.Core;
using LogCluster.Core.Security;
using LogCluster.Metadata.Controllers;
using LogCluster.Metadata.Images;
using LogCluster.Node.Authorization;
using LogCluster.Node.Settings;
using LogCluster.Protocol;
using LogCluster.Rules;

namespace LogCluster.Node.Controllers;

/// <summary>
/// Creates the topics that nodes manage for queues, delays, retries and dead letters. A feature describes a <see cref="ManagedTopic"/>, and
/// this service adds the settings from the <see cref="TopicPolicies"/>, chooses the replication factor, and charges the mutation quota.
/// Each change returns null once the local metadata contains it, and otherwise the error. Thread-safe.
/// </summary>
/// <param name="newest">Returns the image that features see, which may be ahead of <see cref="MetadataCache.Current"/>.</param>
public sealed class ManagedTopics(
    TopicService topics,
    ControllerClient controller,
    MetadataCache metadata,
    Func<MetadataImage> newest,
    LiveConfig live,
    TimeProvider time
)
{
    private static readonly Fault QuotaExceeded = new(
        ErrorCode.ThrottlingQuotaExceeded,
        "the user has exceeded its controller_mutation_rate quota"
    );

    /// <summary>The settings that a derived topic copies from its first source. The controller raises them for the other sources.</summary>
    private static readonly string[] InheritedKeys = ["flush.policy", "flush.messages", MinInSync.Key, "unclean.leader.election.enable"];

    private readonly Lock _quotaLock = new();

    /// <summary>The quotas for the changes that this node makes under its own identity, which the controller cannot charge.</summary>
    private readonly MutationQuotas _quotas = new(() => (newest(), live.Current, time.MonotonicMs()));

    /// <summary>Returns the complete creation request for a managed topic, which always has one partition.</summary>
    public CreateTopicsRequest.CreatableTopic Plan(ManagedTopic wanted)
    {
        var topic = TopicCreator.WithDefaults(wanted.Name);
        topic.NumPartitions = 1;
        var durability = wanted.Kind.IsDerived() ? InheritDurability(topic, wanted.Sources) : ApplyQueueReplication(topic);
        var rules = TopicPolicies.RowOf(wanted.Kind);
        (string Key, string Value)[] settings =
        [
            .. wanted.Markers,
            .. rules.RequiredSettings,
            .. rules.InitialSettings,
            .. durability,
            ("max.message.bytes", $"{wanted.MessageBytesMax}"),
        ];
        foreach (var (key, value) in settings)
            topic.Configs.Add(new() { Name = key, Value = value });
        return topic;
    }

    /// <summary>Creates a topic with a client's permissions and quota. An existing topic of that name is no error.</summary>
    public Task<Fault?> CreateAsync(ManagedTopic wanted, Sender creator) => topics.TryCreateAsync(Plan(wanted), creator);

    /// <summary>Creates a topic with this node's permissions, after the caller has authorized its client in another way.</summary>
    /// <param name="payer">The client whose quota is charged; null if the topic is free.</param>
    public async Task<Fault?> CreateAsNodeAsync(ManagedTopic wanted, QuotaEntity? payer) =>
        Charge(payer) ?? await topics.TryCreateAsync(Plan(wanted), owner: null);

    /// <summary>Adds the missing sources to a retry or dead-letter topic. It has no effect on a topic that is not derived.</summary>
    /// <param name="payer">The client whose quota is charged for a change.</param>
    public async ValueTask<Fault?> AddSourcesAsync(string topic, IReadOnlyList<string> sources, QuotaEntity payer)
    {
        if (!newest().RoleOf(topic).Kind.IsDerived() || HasAll(newest()))
            return null;
        if ((Charge(payer) ?? await AppendSourcesAsync(topic, sources)) is { } fault)
            return fault;
        await metadata.WaitUntilAsync(HasAll);
        return HasAll(newest()) ? null : new(ErrorCode.RequestTimedOut, null);

        bool HasAll(MetadataImage image) => !sources.Except(image.RoleOf(topic).Sources, StringComparer.Ordinal).Any();
    }

    private async Task<Fault?> AppendSourcesAsync(string topic, IReadOnlyList<string> sources)
    {
        try
        {
            var change = new SettingChange(RocketMqTopics.SourcesKey, string.Join(',', sources), ConfigOperation.Append);
            return await controller.ConfigureAsync([ConfigResource.Topic(topic)], [change]);
        }
        catch (Exception e) when (e.IsControllerFault())
        {
            return ControllerFaults.Of(e);
        }
    }

    private Fault? Charge(QuotaEntity? payer)
    {
        lock (_quotaLock)
            return payer is not { } client || _quotas.TrySpend(client, partitions: 1) ? null : QuotaExceeded;
    }

    /// <summary>Sets the replication factor of a queue's topic, and returns its durability settings.</summary>
    private IEnumerable<(string Key, string Value)> ApplyQueueReplication(CreateTopicsRequest.CreatableTopic topic)
    {
        var (image, config) = (newest(), live.Current);
        var replicas = QueueResources.ReplicationFactorIn(image, config);
        topic.ReplicationFactor = (short)replicas;
        topic.TargetReplicationFactor = QueueResources.TargetReplicationFactorIn(image, config);
        // With fewer than three replicas the topic inherits its minimum, which then rises as the topic grows.
        return replicas < 3 ? [] : [(MinInSync.Key, $"{Math.Max(config.MinInsyncReplicas, (replicas + 1) / 2)}")];
    }

    /// <summary>Gives a derived topic the highest replication factor of its sources, and returns the settings that it inherits.</summary>
    private IEnumerable<(string Key, string Value)> InheritDurability(CreateTopicsRequest.CreatableTopic topic, IReadOnlyList<string> names)
    {
        var image = newest();
        var sources = names.Select(image.FindTopic).OfType<TopicImage>().ToList();
        if (sources is not [var first, ..])
            return [];
        var usual = live.Current.DefaultReplicationFactor;
        var highest = sources.Max(source => source.Partitions[0].ReplicationFactor);
        topic.ReplicationFactor = (short)Math.Max(highest, Math.Min(usual, image.Brokers.Count));
        topic.TargetReplicationFactor = short.CreateSaturating(usual);
        // Never inherit flush.policy=async: a follower may receive a durable source's message before the updated settings.
        return from setting in image.ConfigsOf(ConfigResource.Topic(first.Name))
            where InheritedKeys.Contains(setting.Key, StringComparer.Ordinal) && setting is not { Key: "flush.policy", Value: "async" }
            select (setting.Key, setting.Value);
    }
}
