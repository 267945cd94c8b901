using LogCluster.Admin;
using LogCluster.Admin.Operations;
using LogCluster.Admin.Search;
using LogCluster.WebConsole.Sessions;

namespace LogCluster.WebConsole.Api;

/// <summary>Creates, describes, grows, trims and deletes one topic.</summary>
internal static class TopicApi
{
    private const int RatePoints = 30;
    private const int RateMinutesMax = 366 * 24 * 60;

    public static void Map(RouteGroupBuilder api)
    {
        api.MapPost("/topic-preview", PlanCreationAsync).AsPreview("Validates and previews a new topic.");
        api.MapPost("/topics", CreateAsync).WithSummary("Creates a topic.");
        api.MapGet("/topics/{topic}", DescribeAsync).WithSummary("The partitions of a topic.");
        api.MapGet("/topics/{topic}/traffic", TrafficAsync).WithSummary("Records per second in the last minutes, by their timestamps.");
        api.MapGet("/topics/{topic}/partitions", PlanPartitionsAsync).WithSummary("Previews an increase of the partition count.");
        api.MapPost("/topics/{topic}/partitions", AddPartitionsAsync)
            .WithSummary("Increases the partition count to this total. Requires the id of the topic.");
        api.MapGet("/topics/{topic}/trim", PlanTrimAsync).WithSummary("Previews a trim: the log start offsets that would move.");
        api.MapPost("/topics/{topic}/trim", TrimAsync)
            .WithSummary("Deletes the records that a preview has shown. Requires the id of the topic.");
        api.MapGet("/topics/{topic}/deletion", PlanDeletionAsync).WithSummary("Previews the deletion of a topic.");
        api.MapDelete("/topics/{topic}", DeleteAsync).WithSummary("Deletes a topic with its records. Requires its id.");
    }

    private static TopicCreation CreationOf(AdminClient admin, NewTopic topic)
    {
        var config = (topic.Config ?? [with(StringComparer.Ordinal)]).Select(one =>
            KeyValuePair.Create(one.Key, Units.ParseSetting(one.Key, one.Value ?? ""))
        );
        return new(admin, [topic.Name], new(topic.Partitions, topic.Replicas, config));
    }

    private static Task<Preview> PlanCreationAsync(Session session, NewTopic body) =>
        session.CallAsync(async admin =>
        {
            var topic = (await CreationOf(admin, body).PlanAsync())[0];
            topic.RequireSuccess();
            var layout = $"{Plural.Of(topic.Partitions, "partition")}, replication factor {topic.Replicas}";
            return Preview.OfChanges(new Difference($"Topic {topic.Name}", Now: null, layout));
        });

    private static Task<Outcome> CreateAsync(Session session, NewTopic body) =>
        session.ChangeAsync(async admin =>
        {
            (await CreationOf(admin, body).ApplyAsync())[0].RequireSuccess();
            return $"Created {body.Name}.";
        });

    private static Task<View<TopicDetails>> DescribeAsync(Session session, string topic) =>
        session.ViewAsync($"topic {topic}", async admin =>
        {
            var extent = (await TopicSurvey.RunAsync(admin, [await admin.Cluster.RequireTopicAsync(topic)]))[0];
            return new TopicDetails(
                $"{extent.Topic.Id}",
                extent.Records,
                extent.Bytes,
                extent.RemoteBytes,
                [.. extent.Partitions.Select(RowOf)]
            );
        });

    private static PartitionRow RowOf(PartitionExtent extent)
    {
        var info = extent.Place.Info;
        return new(
            info.Partition,
            info.Leader.Value,
            [.. info.Replicas],
            [.. info.InSync],
            extent.StartOffset,
            extent.EndOffset,
            extent.Records,
            extent.Bytes,
            extent.RemoteBytes
        );
    }

    private static Task<View<RatePoint[]>> TrafficAsync(Session session, string topic, int minutes = 15) =>
        session.ViewAsync($"growth {minutes} {topic}", async admin =>
        {
            var (wallClockMs, stepMs) = (admin.WallClockMs(), Math.Clamp(minutes, 1, RateMinutesMax) * 60_000L / RatePoints);
            var timesMs = Enumerable.Range(-RatePoints, RatePoints + 1).Select(step => wallClockMs + (step * stepMs)).ToList();
            var counts = await TopicGrowth.CountAsync(admin, await admin.Cluster.RequireTopicAsync(topic), timesMs);
            return counts.Select((count, step) => new RatePoint(timesMs[step + 1], count * 1000.0 / stepMs)).ToArray();
        });

    private static Task<Preview> PlanPartitionsAsync(Session session, string topic, int count) =>
        session.CallAsync(async admin => Preview.Of(await new PartitionAddition(admin, topic).PlanAsync(count)));

    private static Task<Outcome> AddPartitionsAsync(Session session, string topic, string id, int count) =>
        session.ChangeAsync(async admin =>
        {
            await admin.Cluster.RequireTopicAsync(topic, id);
            await (await new PartitionAddition(admin, topic).PlanAsync(count)).ApplyAsync();
            return $"{topic} now has {count} partitions.";
        });

    private static Task<Preview> PlanTrimAsync(Session session, string topic, string to) =>
        session.CallAsync(async admin =>
        {
            var plan = await new TopicTrim(admin).PlanAsync((await admin.Cluster.RequireTopicAsync(topic)).Ids, Input.Position(to));
            var moves = plan.Moves.Select(move =>
                plan.Uncommitted.TryGetValue(move.Partition, out var epoch)
                    ? Move.Of(move) with
                    {
                        LeaderEpoch = epoch.Value,
                    }
                    : Move.Of(move)
            );
            return Preview.Of(plan.Warnings) with { IsReady = plan.Moves.Count > 0, Moves = [.. moves] };
        });

    private static Task<Outcome> TrimAsync(Session session, string topic, string id, MovePlan body) =>
        session.ChangeAsync(async admin =>
        {
            var targets = body.Targets();
            if (targets.Keys.Any(partition => partition.Topic != topic))
                throw Input.BadRequest($"Every move must be one of {topic}.");
            await admin.Cluster.RequireTopicAsync(topic, id);
            var trim = new TopicTrim(admin);
            (await trim.ApplyAsync(await trim.PlanAsync(targets, body.LeaderEpochs()))).RequireComplete();
            return $"Trimmed {topic}.";
        });

    private static Task<Preview> PlanDeletionAsync(Session session, string topic) =>
        session.CallAsync(async admin =>
            Preview.Of((await new TopicDeletion(admin).PlanAsync([await admin.Cluster.RequireTopicAsync(topic)])).Warnings)
        );

    private static Task<Outcome> DeleteAsync(Session session, string topic, string id) =>
        session.ChangeAsync(async admin =>
        {
            var plan = new DeletionPlan([await admin.Cluster.RequireTopicAsync(topic, id)]);
            (await new TopicDeletion(admin).ApplyAsync(plan))[0].RequireSuccess();
            return $"Deleted {topic}.";
        });
}

/// <summary>A topic to create. Null stands for the default of the cluster.</summary>
public sealed record NewTopic(string Name, int? Partitions = null, short? Replicas = null, Dictionary<string, string>? Config = null);

/// <summary>The bytes are on disk. Only a tiered topic has remote bytes, which are in the bucket.</summary>
public sealed record TopicDetails(string Id, long? Records, long? Bytes, long? RemoteBytes, PartitionRow[] Partitions);

/// <summary>The replicas and the log of one partition. The leader is -1 if there is none.</summary>
public sealed record PartitionRow(
    int Partition,
    int Leader,
    int[] Replicas,
    int[] InSync,
    long? StartOffset,
    long? EndOffset,
    long? Records,
    long? Bytes,
    long? RemoteBytes
);

public sealed record RatePoint(long AtMs, double RecordsPerSecond);
