using LogCluster.Admin;
using LogCluster.Admin.Topics;
using LogCluster.WebConsole.Sessions;

namespace LogCluster.WebConsole.Api;

/// <summary>Parses the words of a request, and refuses those that make no sense.</summary>
internal static class Input
{
    public static RefusedException BadRequest(string sentence) => new(StatusCodes.Status400BadRequest, sentence);

    public static OffsetPosition Position(string text) =>
        PositionText.TryParse(text.Trim()) ?? throw BadRequest($"'{text}' is not a position. Use {PositionText.Help}.");

    /// <summary>Returns one partition of a topic, or all of them for null.</summary>
    public static async Task<List<TopicPartition>> SelectAsync(this AdminClient admin, string topic, int? partition)
    {
        var info = await admin.Cluster.RequireTopicAsync(topic);
        return partition is { } only ? [info.RequirePartition(only)] : info.Ids;
    }

    public static long WallClockMs(this AdminClient admin) => admin.Cluster.Time.WallClockMs();
}
