using System.Globalization;
using System.Net;
using System.Text;
using System.Text.Json;
using LogCluster.Broker;
using LogCluster.Core;
using LogCluster.Core.Security;
using LogCluster.Node.Authorization;
using LogCluster.Rules;
using LogCluster.Server.Logging;
using LogCluster.Server.Metrics;

namespace LogCluster.Server.Http;

/// <summary>
/// The pages: <c>/health/live</c>, <c>/health/ready</c> (503 with the reasons while the node should get no work),
/// <c>/health/safe-to-stop</c> (503 with the reasons while its stop would harm the cluster), <c>/metrics</c>, <c>/log</c> with the last
/// lines, and those of <see cref="GroupPages"/>. Thread-safe.
/// </summary>
internal sealed class HttpPages(BrokerNode node, PrometheusBridge metrics, RecentLines log)
{
    private const string WaitParameter = "?wait=";
    private const int WaitSecondsMax = 600;

    private readonly GroupPages _groups = new(node);

    public NodeId Node => node.Self;

    /// <param name="query">With its question mark; empty without one.</param>
    /// <param name="aborted">Cancelled when the client no longer waits.</param>
    public ValueTask<HttpPage> FindAsync(Caller caller, string method, string path, string query, CancellationToken aborted)
    {
        if (method is not ("GET" or "HEAD"))
            return new(HttpPage.Json(405, """{"error":"Only GET and HEAD are allowed."}"""));
        var access = node.AccessOf(caller, $"HTTP {Excerpt.Of(path)}");
        if (GroupPages.Knows(path))
            return new(_groups.FindAsync(access, path));
        if (path == "/metrics")
            return new(MetricsAsync(access));
        if (path == "/health/safe-to-stop")
            return new(SafeToStopAsync(caller, access, query, aborted));
        return new(
            path switch
            {
                "/log" => Log(access),
                "/health/live" => HttpPage.Json(200, """{"live":true}"""),
                "/health/ready" => Health(access, "ready", ("reasons", node.ReasonsNotReady)),
                _ => HttpPage.Json(
                    404,
                    """{"error":"There are /health/live, /health/ready, /health/safe-to-stop, /metrics, """
                        + """/log, /groups and /groups/NAME/lag."}"""
                ),
            }
        );
    }

    private HttpPage Log(Access access) =>
        access.Check(AclOperation.Describe, Resource.Cluster) is null && access.SeesEverything()
            ? new HttpPage(200, "text/plain; charset=utf-8", Encoding.UTF8.GetBytes(log.ToString()))
            : HttpPage.Json(403, $$"""{"error":"{{PageAccess.Hidden}}"}""");

    private async Task<HttpPage> MetricsAsync(Access access)
    {
        await node.RefreshMetricsAsync();
        return new HttpPage(200, PrometheusBridge.ContentType, access.VisibleSeries(await metrics.ScrapeAsync()));
    }

    /// <summary>
    /// <c>?wait=60</c> announces that the node will stop, and waits until it may, but at most for so many seconds: a preStop hook of
    /// Kubernetes asks only once. A caller that may not announce it only waits.
    /// </summary>
    private async Task<HttpPage> SafeToStopAsync(Caller caller, Access access, string query, CancellationToken aborted)
    {
        var waitSeconds = 0;
        if (
            query.Length > 0
            && !(
                query.StartsWith(WaitParameter, StringComparison.Ordinal)
                && int.TryParse(query.AsSpan(WaitParameter.Length), NumberStyles.None, CultureInfo.InvariantCulture, out waitSeconds)
                && waitSeconds <= WaitSecondsMax
            )
        )
        {
            return HttpPage.Json(400, $$"""{"error":"The only parameter is wait, with up to {{WaitSecondsMax}} seconds."}""");
        }

        var limit = TimeSpan.FromSeconds(waitSeconds);
        var safety =
            query.Length > 0 && MayAnnounceStop(caller, access.IsNode)
                ? await node.WaitForStopAsync(limit, aborted)
                : await WatchStopAsync(limit, aborted);
        return Health(access, "safe", ("reasons", safety.Reasons), ("interruptions", safety.Interruptions));
    }

    /// <summary>An announcement holds up the stops of other nodes.</summary>
    internal static bool MayAnnounceStop(Caller caller, bool hasClusterAction) =>
        hasClusterAction || (IPAddress.TryParse(caller.Host, out var address) && IPAddress.IsLoopback(address));

    private async Task<StopSafety> WatchStopAsync(TimeSpan limit, CancellationToken aborted)
    {
        var started = TimeProvider.System.GetTimestamp();
        while (true)
        {
            var safety = await node.CheckStopAsync();
            if (safety.Reasons.Count == 0 || aborted.IsCancellationRequested || TimeProvider.System.GetElapsedTime(started) >= limit)
                return safety;
            await Task.Delay(TimeSpan.FromSeconds(1), CancellationToken.None);
        }
    }

    /// <summary>Status 200 if the first list is empty, otherwise 503. Everybody gets the status: probes do not log in.</summary>
    private static HttpPage Health(Access access, string name, params (string Name, IReadOnlyList<string> Sentences)[] lists)
    {
        var isGood = lists[0].Sentences.Count == 0;
        using var stream = new MemoryStream();
        using (var json = new Utf8JsonWriter(stream))
        {
            json.WriteStartObject();
            json.WriteBoolean(name, isGood);
            foreach (var list in lists)
            {
                json.WriteStartArray(list.Name);
                foreach (
                    var sentence in list.Sentences.Count == 0 || access.SeesEverything()
                        ? list.Sentences
                        : [$"The details are hidden. {PageAccess.Hidden}"]
                )
                    json.WriteStringValue(sentence);
                json.WriteEndArray();
            }

            json.WriteEndObject();
        }

        return HttpPage.Json(isGood ? 200 : 503, Encoding.UTF8.GetString(stream.ToArray()));
    }
}

/// <summary>A response over HTTP.</summary>
internal sealed record HttpPage(int Status, string ContentType, ReadOnlyMemory<byte> Body)
{
    public static HttpPage Json(int status, string body) => new(status, "application/json", Encoding.UTF8.GetBytes(body + "\n"));
}
