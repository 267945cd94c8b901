using LogCluster.Admin.Configs;
using LogCluster.Admin.Connections;

namespace LogCluster.Admin.Operations;

/// <summary>Creates or updates a topic to match its desired state, or configures a group. It never deletes a topic.</summary>
public sealed class TopicUpdate(AdminClient admin, WantedTopic topic)
{
    private ResourceName Resource => topic.IsGroup ? ResourceName.Group(topic.Name) : ResourceName.Topic(topic.Name);

    /// <summary>
    /// Throws if the desired state is unreachable, and finds the records that it would delete. Unlike <see cref="PlanAsync"/>, it does not
    /// let the cluster validate anything, so the topics that this one depends on need not exist yet.
    /// </summary>
    /// <param name="countsDeletions">False to avoid waiting for partition leaders.</param>
    public async Task<List<PlanWarning>> CheckAsync(bool countsDeletions)
    {
        if (await FindAsync() is not { } found)
            return [];
        await RequireReachableAsync(found);
        return countsDeletions ? await new RetentionForecast(admin).OfSettingsAsync(Resource, ChangesOf(topic.Config)) : [];
    }

    /// <summary>Plans the changes, or throws if the desired state is unreachable. Each changed setting is the subject of one.</summary>
    public async Task<(bool IsNew, ChangePlan Plan)> PlanAsync()
    {
        var found = await FindAsync();
        if (found is null && !topic.IsGroup)
            return (true, await PlanCreationAsync());
        ChangePlan[] steps =
        [
            .. new[] { found is null ? null : await PlanGrowthAsync(found), await PlanSettingsAsync() }.OfType<ChangePlan>(),
        ];
        return (false, new([.. steps.SelectMany(step => step.Changes)], ApplyAsync));

        async Task ApplyAsync()
        {
            foreach (var step in steps)
                await step.ApplyAsync();
        }
    }

    private static List<ConfigChange> ChangesOf(IEnumerable<KeyValuePair<string, string>> settings) =>
        [.. settings.Select(setting => new ConfigChange(setting.Key, ConfigChange.SetOperation, setting.Value))];

    private async Task<TopicInfo?> FindAsync() =>
        topic.IsGroup ? null : (await admin.Cluster.DescribeAsync([topic.Name])).Topics.GetValueOrDefault(topic.Name);

    private Task<ChangePlan> PlanCreationAsync() =>
        TopicKinds.SuggestedBy(topic.Name) == TopicKind.RocketMqDelay
            ? throw new AdminException($"The cluster creates {topic.Name} for RocketMQ clients on first use. Remove it from the file.")
            : ChangePlan.ValidateAsync([], validateOnly =>
                admin.Topics.CreateAsync(topic.Name, topic.Partitions, topic.Replicas, topic.Config, validateOnly)
            );

    private async Task RequireReachableAsync(TopicInfo found)
    {
        var replicas = await CountReplicasAsync(found);
        if (topic.Partitions < found.Partitions.Count)
            throw new AdminException(
                $"Topic {topic.Name} has {found.Partitions.Count} partitions. It cannot have fewer without losing records."
            );
        if (topic.Replicas is { } factor && factor != replicas)
            throw new ReplicationFactorException(topic.Name, replicas, factor);
    }

    private async Task<ChangePlan?> PlanGrowthAsync(TopicInfo found)
    {
        await RequireReachableAsync(found);
        return topic.Partitions is { } count && count > found.Partitions.Count
            ? await ChangePlan.ValidateAsync([new("partitions", $"{found.Partitions.Count}", $"{count}")], validateOnly =>
                admin.Topics.AddPartitionsAsync(topic.Name, count, assignment: null, validateOnly)
            )
            : null;
    }

    /// <summary>Returns the replication factor, excluding replicas temporarily added by a reassignment.</summary>
    private async Task<int> CountReplicasAsync(TopicInfo found)
    {
        var count = found.Partitions.Min(partition => partition.Replicas.Count);
        return topic.Replicas is null || topic.Replicas == count ? count : await admin.Reassignments.ReplicationFactorOfAsync(found);
    }

    private async Task<ChangePlan?> PlanSettingsAsync()
    {
        if (topic.Config.Count == 0)
            return null;
        var present = await ConfigClient.ReadAllAsync(await admin.Configs.BrokerForAsync(Resource), Resource, [.. topic.Config.Keys]);
        var changes = ChangesOf(topic.Config.Where(setting => ValueOf(setting.Key) != setting.Value));
        return changes.Count == 0
            ? null
            : await ChangePlan.ValidateAsync(
                changes.ConvertAll(change => new Difference(change.Name, ValueOf(change.Name), change.Value)),
                validateOnly => admin.Configs.ApplyAsync(Resource, changes, validateOnly)
            );

        string? ValueOf(string key) => present.Find(config => config.Name == key)?.Value;
    }
}

/// <summary>The desired state of a topic. Null values select the cluster defaults.</summary>
public sealed record WantedTopic(string Name, int? Partitions, short? Replicas, SortedDictionary<string, string> Config)
{
    /// <summary>Whether the entry configures a group instead of a topic.</summary>
    public bool IsGroup { get; init; }
}

/// <summary>Thrown if a topic has another replication factor than the wanted one, which only a reassignment can change.</summary>
public sealed class ReplicationFactorException(string topic, int current, int wanted)
    : AdminException(
        $"Topic {topic} has {Plural.Of(current, "replica")} of each partition, but the file specifies replication factor {wanted}."
    )
{
    public string Topic => topic;

    public int Wanted => wanted;
}
