using LogCluster.Admin.Configs;
using LogCluster.Admin.Connections;
using LogCluster.Admin.Operations;
using LogCluster.Admin.Security;
using LogCluster.Admin.Topics;
using LogCluster.Core.Security;

namespace LogCluster.Admin.DesiredState;

/// <summary>Plans the creation, update and pruning of topics.</summary>
/// <param name="wanted">Null if topics are unmanaged.</param>
internal sealed class TopicPlanner(PlanContext context, IReadOnlyList<WantedTopic>? wanted)
{
    private const string Kind = "topic";
    private const string PartitionsField = "partitions";
    private const string ReplicasField = "replicas";

    /// <summary>The partitions and settings of one request, well below the 10,000 records that a controller accepts.</summary>
    private const int RecordsPerRequest = 1_000;

    /// <summary>The assumed partition count of a topic that uses the cluster default. A request then permits a default of 1,000.</summary>
    private const int DefaultPartitionsEstimate = 100;

    private AdminClient Admin => context.Admin;

    private StatePlan Plan => context.Plan;

    public async Task PlanAsync()
    {
        if (wanted is not [_, ..])
            return;
        var metadata = await Admin.Cluster.DescribeAsync(wanted.Select(topic => topic.Name));
        foreach (var (name, error) in metadata.Errors.Where(failure => failure.Value.IsDenial()))
            error.ThrowIfError($"Topic {name}");
        var settings = await Admin.Configs.ReadOverridesAsync(metadata.Topics.Keys.Select(ResourceName.Topic));
        var byExistence = wanted.ToLookup(topic => settings.ContainsKey(topic.Name));
        await PlanCreationsAsync([.. byExistence[false]]);
        await PlanUpdatesAsync([.. byExistence[true].Select(topic => (topic, metadata.Topics[topic.Name], settings[topic.Name]))]);
    }

    public async Task PlanPruningAsync()
    {
        if (wanted is null || !context.IsPruning)
            return;
        var listed = wanted.Select(topic => topic.Name).ToHashSet(StringComparer.Ordinal);
        var unlisted = await DeclaredResources.ReadTopicsAsync(Admin, name => context.Prunes(name) && !listed.Contains(name));
        if (unlisted.Count == 0)
            return;
        var deletion = new TopicDeletion(Admin);
        var planned = await deletion.PlanAsync(unlisted.ConvertAll(one => one.Topic));
        Plan.Warnings.AddRange(planned.Warnings);
        await Plan.ValidateAsync(planned.Topics, topic =>
            context.RequirePermissionAsync(AclOperation.Delete, PermissionScope.Topic, topic.Name, $"Deleting topic {topic.Name}")
        );
        foreach (var batch in Batch(planned.Extents, extent => extent.Topic.Partitions.Count))
            Plan.Add(
                new StatePlan.Step(
                    batch.ConvertAll(extent =>
                        context.Prune(Kind, extent.Topic.Name, new Difference("records", $"{(object?)extent.Records ?? "unknown"}", null))
                    ),
                    async () => RequireSuccess(await deletion.ApplyAsync(new(batch.ConvertAll(extent => extent.Topic))))
                )
            );
    }

    private static IEnumerable<List<T>> Batch<T>(IEnumerable<T> topics, Func<T, long> countRecords)
    {
        List<T> batch = [];
        var records = 0L;
        foreach (var topic in topics)
        {
            if (batch.Count > 0 && records + countRecords(topic) > RecordsPerRequest)
            {
                yield return batch;
                batch = [];
                records = 0;
            }

            batch.Add(topic);
            records += countRecords(topic);
        }

        if (batch.Count > 0)
            yield return batch;
    }

    private static void RequireSuccess(List<TopicOutcome> outcomes) => outcomes.ForEach(outcome => outcome.RequireSuccess());

    private static ResourceChange CreationOf(WantedTopic topic)
    {
        Difference[] fields =
        [
            new(PartitionsField, Now: null, topic.Partitions?.ToString()),
            new(ReplicasField, Now: null, topic.Replicas?.ToString()),
            .. topic.Config.Select(setting => new Difference(setting.Key, Now: null, setting.Value)),
        ];
        return new(Kind, topic.Name, ResourceAction.Create, Array.FindAll(fields, field => field.After is not null));
    }

    private async Task PlanCreationsAsync(List<WantedTopic> topics)
    {
        foreach (var topic in topics.Where(topic => TopicKinds.SuggestedBy(topic.Name) == TopicKind.RocketMqDelay))
            Plan.Reject($"The cluster creates {topic.Name} for RocketMQ clients on first use. Remove it from the file.");
        // The cluster detects such a collision only with existing topics.
        foreach (var alike in topics.GroupBy(topic => topic.Name.Replace('.', '_'), StringComparer.Ordinal).Where(one => one.Count() > 1))
            Plan.Reject($"The topics {Excerpt.OfNames([.. alike.Select(topic => topic.Name)])} differ only in . and _, so they collide.");
        foreach (var batch in Batch(topics, topic => (long)(topic.Partitions ?? DefaultPartitionsEstimate) + topic.Config.Count))
        {
            var layouts = batch.ConvertAll(topic => (topic.Name, new TopicLayout(topic.Partitions, topic.Replicas, topic.Config)));
            Plan.Add(
                new StatePlan.Step(batch.ConvertAll(CreationOf), async () =>
                    RequireSuccess(await Admin.Topics.CreateAsync(layouts, validateOnly: false))
                )
            );
            if (!context.Validates)
                continue;
            var outcomes = await Admin.Topics.CreateAsync(layouts, validateOnly: true);
            Plan.Obstacles.AddRange(
                from outcome in outcomes
                where outcome.Failure is not null
                select outcome.Error.ToException($"Topic {outcome.Name}", outcome.Message)
            );
        }
    }

    private async Task PlanUpdatesAsync(List<(WantedTopic Wanted, TopicInfo Found, Dictionary<string, string> Settings)> topics)
    {
        var replicasOf = await Admin.Reassignments.ReadReplicationFactorsAsync([
            .. topics
                .Where(one => one.Wanted.Replicas is { } factor && one.Found.Partitions.Any(p => p.Replicas.Count != factor))
                .Select(one => one.Found),
        ]);
        List<Update> updates =
        [
            .. from one in topics
            let settings = SettingsPlanner.Compare(one.Settings, one.Wanted.Config, DeclaredResources.IsDeclared(one.Found, one.Settings))
            let replicas = replicasOf.TryGetValue(one.Wanted.Name, out var factor) ? factor : one.Wanted.Replicas
            let update = new Update(one.Wanted, one.Found.Partitions.Count, replicas, settings)
            where update.Fields.Count > 0
            select update,
        ];
        await Plan.ValidateAsync(updates, update =>
        {
            update.RequireReachable();
            return context.Validates ? GrowAsync(update, validateOnly: true) : Task.CompletedTask;
        });
        await new SettingsPlanner(context).PlanAsync(
            updates.ConvertAll(update => new SettingsUpdate(
                ResourceName.Topic(update.Wanted.Name),
                update.Settings,
                new(Kind, update.Wanted.Name, ResourceAction.Update, update.Fields)
            )
            {
                PrepareAsync = () => GrowAsync(update, validateOnly: false),
            })
        );
    }

    private Task GrowAsync(Update update, bool validateOnly) =>
        update.Wanted.Partitions is { } count && count > update.Partitions
            ? Admin.Topics.AddPartitionsAsync(update.Wanted.Name, count, assignment: null, validateOnly)
            : Task.CompletedTask;

    /// <summary>An existing topic with its current counts, and the settings that differ.</summary>
    private sealed record Update(WantedTopic Wanted, int Partitions, short? Replicas, List<Difference> Settings)
    {
        public List<Difference> Fields =>
            [.. Compare(PartitionsField, Partitions, Wanted.Partitions), .. Compare(ReplicasField, Replicas, Wanted.Replicas), .. Settings];

        public void RequireReachable()
        {
            if (Wanted.Partitions < Partitions)
                throw new AdminException($"Topic {Wanted.Name} has {Partitions} partitions. It cannot have fewer without losing records.");
            if (Wanted.Replicas is { } factor && factor != Replicas)
                throw new ReplicationFactorException(Wanted.Name, Replicas!.Value, factor);
        }

        private static Difference[] Compare(string field, int? current, int? wanted) =>
            wanted is null || wanted == current ? [] : [new(field, $"{current}", $"{wanted}")];
    }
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
