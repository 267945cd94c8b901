using LogCluster.Admin;
using LogCluster.Admin.Connections;
using LogCluster.Admin.Topics;
using LogCluster.WebConsole.Sessions;

namespace LogCluster.WebConsole.Api;

/// <summary>Checks what a request names.</summary>
internal static class Input
{
    public static RefusedException BadRequest(string sentence) => new(StatusCodes.Status400BadRequest, sentence);

    public static OffsetPosition Position(string text) =>
        PositionText.TryParse(text.Trim()) ?? throw BadRequest($"'{text}' is not a position. Use {PositionText.Help}.");

    public static async Task<TopicInfo> RequireTopicAsync(this AdminClient admin, string topic) =>
        (await admin.Cluster.DescribeAsync([topic])).Require(topic);

    public static long NowMs(this AdminClient admin) => admin.Cluster.Time.GetUtcNow().ToUnixTimeMilliseconds();
}
