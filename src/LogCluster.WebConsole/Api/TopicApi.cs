using LogCluster.Admin;
using LogCluster.Admin.Configs;
using LogCluster.Admin.Connections;
using LogCluster.Admin.Search;
using LogCluster.WebConsole.Sessions;

namespace LogCluster.WebConsole.Api;

/// <summary>One topic: its partitions, its settings, and its end.</summary>
internal static class TopicApi
{
    /// <summary>DYNAMIC_TOPIC_CONFIG in DescribeConfigs.</summary>
    private const sbyte OwnSource = 1;
    private const int NameLengthMax = 249;

    public static void Map(RouteGroupBuilder api)
    {
        api.MapPost("/topics", CreateAsync).WithSummary("Creates a topic.");
        api.MapGet("/topics/{topic}", DescribeAsync).WithSummary("The partitions of a topic.");
        api.MapGet("/topics/{topic}/config", ConfigAsync).WithSummary("The settings of a topic, with their meanings.");
        api.MapPost("/topics/{topic}/config", ConfigureAsync).WithSummary("Sets a key. A null value restores its default.");
        api.MapGet("/topics/{topic}/trim", PlanTrimAsync).WithSummary("Previews a trim: the log start offsets that would move.");
        api.MapPost("/topics/{topic}/trim", TrimAsync)
            .WithSummary("Deletes the records that a preview has shown. Needs the id of the topic.");
        api.MapDelete("/topics/{topic}", DeleteAsync).WithSummary("Deletes a topic with its records. Needs its id.");
    }

    private static Task<Outcome> CreateAsync(Session session, NewTopic body) =>
        session.ChangeAsync(async admin =>
        {
            if (body.Name.Length > NameLengthMax)
                throw Input.BadRequest($"The name of a topic has at most {NameLengthMax} characters.");
            await admin.Topics.CreateAsync(body.Name, body.Partitions, body.Replicas, body.Config ?? []);
            return $"Created {body.Name}.";
        });

    private static Task<View<TopicDetails>> DescribeAsync(Session session, string topic) =>
        session.ViewAsync($"topic {topic}", async admin =>
        {
            var info = await admin.RequireTopicAsync(topic);
            return new TopicDetails($"{info.Id}", [.. (await TopicSurvey.RunAsync(admin, [info])).Select(RowOf)]);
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
            extent.Bytes
        );
    }

    private static Task<View<ConfigRow[]>> ConfigAsync(Session session, string topic) =>
        session.ViewAsync($"config {topic}", async admin =>
            (await admin.Configs.DescribeAsync(ResourceName.Topic(topic), withDocumentation: true))
                .Select(key => new ConfigRow(key.Name, key.Value, key.ConfigSource == OwnSource, key.Documentation))
                .ToArray()
        );

    private static Task<Outcome> ConfigureAsync(Session session, string topic, ConfigEdit body) =>
        session.ChangeAsync(async admin =>
        {
            await admin.Configs.ApplyAsync(
                ResourceName.Topic(topic),
                [new(body.Key, body.Value is null ? ConfigChange.DeleteOperation : ConfigChange.SetOperation, body.Value)],
                validateOnly: false
            );
            return $"Changed {body.Key}.";
        });

    private static Task<Move[]> PlanTrimAsync(Session session, string topic, string to) =>
        session.CallAsync(async admin =>
        {
            var range = await admin.Records.OpenAsync(
                (await admin.RequireTopicAsync(topic)).Ids,
                to: Input.Position(to),
                isCommittedOnly: false
            );
            return range
                .Positions.Select(start => new Move(topic, start.Key.Partition, start.Value, range.Ends[start.Key]))
                .Where(move => move.To > move.From)
                .ToArray();
        });

    private static Task<Outcome> TrimAsync(Session session, string topic, string id, MovePlan body) =>
        session.ChangeAsync(async admin =>
        {
            await RequireSameAsync(admin, topic, id);
            var targets = body.Targets();
            if (targets.Keys.Any(partition => partition.Topic != topic))
                throw Input.BadRequest($"Every move must be one of {topic}.");
            var failed = await admin.Topics.TrimAsync(targets);
            return failed.Count == 0
                ? $"Trimmed {topic}."
                : throw new AdminException($"{failed.Count} of {targets.Count} partitions were not trimmed: {failed.Values.First()}.");
        });

    private static Task<Outcome> DeleteAsync(Session session, string topic, string id) =>
        session.ChangeAsync(async admin =>
        {
            var result = (await admin.Topics.DeleteAsync([await RequireSameAsync(admin, topic, id)]))[0];
            result.ErrorCode.ThrowIfError($"Topic {topic}", result.ErrorMessage);
            return $"Deleted {topic}.";
        });

    private static async Task<TopicInfo> RequireSameAsync(AdminClient admin, string topic, string id)
    {
        var info = await admin.RequireTopicAsync(topic);
        return $"{info.Id}" == id ? info : throw new AdminException($"{topic} is not the topic that you looked at: it has another id.");
    }
}

/// <summary>Null stands for the default of the cluster.</summary>
public sealed record NewTopic(string Name, int? Partitions = null, short? Replicas = null, Dictionary<string, string>? Config = null);

public sealed record TopicDetails(string Id, PartitionRow[] Partitions);

/// <summary>The leader is -1 if there is none.</summary>
public sealed record PartitionRow(int Partition, int Leader, int[] Replicas, int[] InSync, long? StartOffset, long? EndOffset, long? Bytes);

public sealed record ConfigRow(string Key, string? Value, bool IsOwn, string? Meaning);

public sealed record ConfigEdit(string Key, string? Value);
