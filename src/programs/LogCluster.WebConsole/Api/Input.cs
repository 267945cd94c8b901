using LogCluster.Admin;
using LogCluster.Admin.Topics;
using LogCluster.WebConsole.Sessions;

namespace LogCluster.WebConsole.Api;

/// <summary>Parses the words of a request, and refuses those that make no sense.</summary>
internal static class Input
{
    private const int PageRows = 50;

    public static RefusedException BadRequest(string sentence) => new(StatusCodes.Status400BadRequest, sentence);

    public static OffsetPosition Position(string text) =>
        PositionText.TryParse(text.Trim()) ?? throw BadRequest($"'{text}' is not a position. Use {PositionText.Help}.");

    /// <summary>Returns one partition of a topic, or all of them for null.</summary>
    public static async Task<List<TopicPartition>> SelectAsync(this AdminClient admin, string topic, int? partition)
    {
        var info = await admin.Cluster.RequireTopicAsync(topic);
        return partition is { } only ? [info.RequirePartition(only)] : info.Ids;
    }

    /// <summary>Returns whether a text contains every word of a search, in any order and case, as in the lists that pages filter.</summary>
    public static bool Matches(string text, string search) =>
        Array.TrueForAll(search.Split((char[]?)null, StringSplitOptions.RemoveEmptyEntries), word =>
            text.Contains(word, StringComparison.OrdinalIgnoreCase)
        );

    /// <summary>Returns one page of a list, counted from 0. A number out of range selects the nearest page.</summary>
    public static IEnumerable<T> Page<T>(List<T> rows, int page) =>
        rows.Skip(Math.Clamp(page, 0, Math.Max(0, rows.Count - 1) / PageRows) * PageRows).Take(PageRows);

    public static long WallClockMs(this AdminClient admin) => admin.Cluster.Time.WallClockMs();
}
