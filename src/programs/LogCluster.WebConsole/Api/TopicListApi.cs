using LogCluster.Admin;
using LogCluster.Admin.Connections;
using LogCluster.Admin.Groups;
using LogCluster.Admin.Search;
using LogCluster.WebConsole.Sessions;

namespace LogCluster.WebConsole.Api;

/// <summary>The list of topics. All tabs of a session share one reading, and each gets a page of it.</summary>
internal static class TopicListApi
{
    public static void Map(RouteGroupBuilder api)
    {
        api.MapGet("/topics", ListAsync)
            .WithSummary(
                "Lists 50 topics a page, from page 0. Sorts by name, partitions, records, rate, bytes, groups or lag; a minus reverses."
            );
    }

    private static async Task<View<TopicPage>> ListAsync(
        Session session,
        string search = "",
        string sort = "name",
        int page = 0,
        bool withInternal = false
    )
    {
        var view = await session.ViewAsync<Reading>("topics", ReadAsync);
        var rows = view
            .Data.Rows.Where(row => (withInternal || !row.IsInternal) && Input.Matches(row.Name, search))
            .OrderBy(KeyOf(sort.TrimStart('-')))
            .ToList();
        if (sort.StartsWith('-'))
            rows.Reverse();
        return new(
            new([.. Input.Page(rows, page)], rows.Count, rows.Exists(row => row.Rate is not null) ? rows.Sum(row => row.Rate) : null),
            view.Missing,
            view.AtMs
        );
    }

    /// <summary>Returns the key to sort by. Names need none, because the rows are in their order already.</summary>
    private static Func<TopicRow, double?> KeyOf(string column) =>
        column switch
        {
            "name" => _ => 0,
            "partitions" => row => row.Partitions,
            "records" => row => row.Records,
            "rate" => row => row.Rate,
            "bytes" => row => row.Bytes,
            "groups" => row => row.Groups,
            "lag" => row => row.Lag,
            _ => throw Input.BadRequest($"Topics cannot be sorted by {column}."),
        };

    /// <summary>No replica can stand in for the coordinator of a share group. Without it the list is incomplete, but is shown.</summary>
    private static async Task<List<GroupLag>> MeasureGroupsAsync(AdminClient admin)
    {
        try
        {
            return await admin.Lag.CountAsync(await admin.Groups.DescribeManyAsync([], CancellationToken.None));
        }
        catch (NoCoordinatorException e) when (e.Lost is { Missing.Count: > 0 })
        {
            foreach (var broker in e.Lost.Missing)
                admin.Cluster.Gaps.AddBroker(broker);
            return [];
        }
    }

    private static async Task<Reading> ReadAsync(AdminClient admin, Reading? former)
    {
        var topics = (await admin.Cluster.DescribeAsync(null)).Topics.Values;
        var atMs = admin.Cluster.Time.MonotonicMs();
        var silent = await admin.Cluster.Probes.FindSilentAsync();
        var extents = await TopicSurvey.RunAsync(admin, topics);
        var lags = (await MeasureGroupsAsync(admin))
            .Where(group => !group.Description.IsRedriveLedger)
            .SelectMany(group => group.Partitions.GroupBy(lag => lag.Partition.Topic, StringComparer.Ordinal))
            .ToLookup(topic => topic.Key, PartitionLag.TotalOf, StringComparer.Ordinal);
        var written = extents.ToDictionary(extent => (extent.Topic.Name, extent.Topic.Id), extent => extent.Written);
        return new(atMs, written, extents.ConvertAll(extent => RowOf(extent.Topic, extent)));

        double? RateOf((string, Uuid) topic) =>
            former is not null && atMs > former.AtMs && written[topic] - former.Written.GetValueOrDefault(topic) is >= 0 and var count
                ? count * 1000.0 / (atMs - former.AtMs)
                : null;

        TopicRow RowOf(TopicInfo topic, TopicExtent extent) =>
            new(
                topic.Name,
                topic.IsInternal,
                topic.Partitions.Count,
                topic.CountOffline(silent),
                topic.CountUnderReplicated(silent),
                extent.Records,
                RateOf((topic.Name, topic.Id)),
                extent.Bytes,
                lags[topic.Name].Count(),
                lags[topic.Name].Max()
            );
    }

    private sealed record Reading(long AtMs, Dictionary<(string, Uuid), long?> Written, List<TopicRow> Rows);
}

/// <summary>One page of the topic list. Count and rate are those of all topics that match.</summary>
public sealed record TopicPage(TopicRow[] Rows, int Count, double? Rate);

/// <summary>A topic with its records per second since the last reading, and the lag of its slowest group. Null means unknown.</summary>
public sealed record TopicRow(
    string Name,
    bool IsInternal,
    int Partitions,
    int Offline,
    int UnderReplicated,
    long? Records,
    double? Rate,
    long? Bytes,
    int Groups,
    long? Lag
);
