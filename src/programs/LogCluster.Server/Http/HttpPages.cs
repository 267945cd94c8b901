using System.Globalization;
using System.Net;
using System.Text;
using System.Text.Json;
using System.Text.Json.Serialization;
using LogCluster.Broker;
using LogCluster.Core;
using LogCluster.Core.Security;
using LogCluster.Http;
using LogCluster.Node.Authorization;
using LogCluster.Rules;
using LogCluster.Server.Logging;
using LogCluster.Server.Metrics;
using Microsoft.AspNetCore.Builder;
using Microsoft.AspNetCore.Http;

namespace LogCluster.Server.Http;

/// <summary>
/// Serves the endpoints of <c>logcluster.http.listener</c>: <c>/health/live</c>, <c>/health/ready</c>, <c>/health/safe-to-stop</c>,
/// <c>/metrics</c>, <c>/log</c> (recent lines) and <see cref="GroupPages"/>. The readiness and safe-to-stop checks return 503 with the
/// reasons when they fail. Thread-safe.
/// </summary>
internal sealed class HttpPages(BrokerNode node, PrometheusBridge metrics, RecentLines log)
{
    private const string WaitParameter = "?wait=";
    private const int WaitSecondsMax = 600;

    /// <summary>Registers the routes of all pages on a server.</summary>
    /// <param name="hosts">
    /// The allowed host names, enforced only on loopback. Elsewhere, scrapers and probes use names that the node cannot know.
    /// </param>
    public void Map(HttpServer server, AllowedHosts hosts)
    {
        var (app, groups) = (server.App, new GroupPages(node));
        app.Use(
            (context, next) =>
                server.IsOnLoopback && hosts.RefusalOf(context.Request) is { } refusal
                    ? ServeAsync(context, (_, _) => Task.FromResult(HttpPage.Error(421, refusal)))
                    : next(context)
        );
        app.Use(HttpCaller.UseBasicLoginAsync);
        Page("/health/live", (_, _) => Task.FromResult(HttpPage.Json(200, new Liveness(Live: true))));
        Page("/health/ready", (_, access) => Task.FromResult(Ready(access)));
        Page("/health/safe-to-stop", SafeToStopAsync);
        Page("/metrics", (_, access) => MetricsAsync(access));
        Page("/log", (_, access) => Task.FromResult(Log(access)));
        Page("/groups", (_, access) => groups.ListAsync(access));
        // The name of a group may have slashes.
        Page("/groups/{**rest}", (context, access) =>
            context.Request.RouteValues["rest"] is string and [_, .., '/', 'l', 'a', 'g'] and var rest
                ? groups.LagAsync(access, rest[..^"/lag".Length])
                : NotFound(context, access)
        );
        Page("/{**rest}", NotFound);

        void Page(string route, Func<HttpContext, Access, Task<HttpPage>> page) =>
            app.Map(route, context => ServeAsync(context, IsSpelledAs(route, context.Request.Path.Value ?? "/") ? page : NotFound));
    }

    /// <summary>
    /// Returns whether a path is spelled exactly like the fixed part of a route. Routing ignores case and a trailing slash, but a proxy
    /// that blocks a page may not.
    /// </summary>
    private static bool IsSpelledAs(string route, string path) =>
        route.Split('{') is [var prefix, _] ? path.StartsWith(prefix, StringComparison.Ordinal) : path == route;

    private static Task<HttpPage> NotFound(HttpContext context, Access access) =>
        Task.FromResult(
            HttpPage.Error(
                404,
                "The available endpoints are /health/live, /health/ready, /health/safe-to-stop, /metrics, /log, /groups and "
                    + "/groups/NAME/lag."
            )
        );

    /// <summary>Returns whether a caller may announce a shutdown, which delays the shutdown of other nodes.</summary>
    internal static bool MayAnnounceStop(Caller caller, bool hasClusterAction) =>
        hasClusterAction || (IPAddress.TryParse(caller.Host, out var address) && IPAddress.IsLoopback(address));

    private async Task ServeAsync(HttpContext context, Func<HttpContext, Access, Task<HttpPage>> find)
    {
        var page = context.Request.Method is "GET" or "HEAD"
            ? await find(context, ReaderAccessOf(context))
            : HttpPage.Error(405, "Only GET and HEAD are allowed.");
        var response = context.Response;
        response.StatusCode = page.Status;
        // Through a loopback address a program cannot know which node it reached.
        response.Headers["LogCluster-Node"] = $"{node.Self}";
        response.ContentType = page.ContentType;
        response.ContentLength = page.Body.Length;
        if (!HttpMethods.IsHead(context.Request.Method))
            await response.Body.WriteAsync(page.Body, CancellationToken.None);
    }

    private Access AccessOf(HttpContext context) => node.AccessOf(HttpCaller.Of(context), NameOf(context));

    /// <summary>
    /// Returns the permissions for the log, the health details, and the names of topics and groups. Without an authorizer, every user may
    /// read them, but a node that requires credentials shows them to no anonymous caller.
    /// </summary>
    private Access ReaderAccessOf(HttpContext context) =>
        node.Authorizer.Policy is null
        && node.Authentication.RequiresCredentials
        && HttpCaller.Of(context) is var caller
        && caller.Principal == Principal.Anonymous
            ? node.Authorizer.DenyingAccessOf(caller, NameOf(context))
            : AccessOf(context);

    private static string NameOf(HttpContext context) => $"HTTP {Excerpt.Of(context.Request.Path.Value ?? "/")}";

    private HttpPage Ready(Access access)
    {
        var reasons = node.ReasonsNotReady;
        return HttpPage.Json(reasons is [] ? 200 : 503, new ReadinessReport(reasons is [], Shown(reasons, access)));
    }

    private HttpPage Log(Access access) =>
        access.Check(AclOperation.Describe, Resource.Cluster) is null && access.SeesEverything()
            ? new HttpPage(200, "text/plain; charset=utf-8", Encoding.UTF8.GetBytes(log.ToString()))
            : HttpPage.Error(403, PageAccess.Hidden);

    private async Task<HttpPage> MetricsAsync(Access access)
    {
        await node.RefreshMetricsAsync();
        return new HttpPage(200, PrometheusBridge.ContentType, access.VisibleSeries(await metrics.ScrapeAsync()));
    }

    /// <summary>
    /// Serves <c>/health/safe-to-stop</c>. With <c>?wait=60</c>, it announces the shutdown and waits up to 60 seconds for it to become
    /// safe. Kubernetes preStop hooks need this, because they call only once. A caller without permission to announce only waits.
    /// </summary>
    private async Task<HttpPage> SafeToStopAsync(HttpContext context, Access access)
    {
        var query = context.Request.QueryString.Value ?? "";
        if (WaitOf(query) is not { } limit)
            return HttpPage.Error(400, $"The only parameter is wait, with up to {WaitSecondsMax} seconds.");
        var safety =
            query.Length > 0 && MayAnnounceStop(HttpCaller.Of(context), AccessOf(context).IsNode)
                ? await node.WaitForStopAsync(limit, context.RequestAborted)
                : await WatchStopAsync(limit, context.RequestAborted);
        var report = new StopReport(safety.IsSafe, Shown(safety.Reasons, access), Shown(safety.Interruptions, access));
        return HttpPage.Json(safety.IsSafe ? 200 : 503, report);
    }

    /// <summary>Parses the <c>wait</c> query parameter; zero if it is absent, and null if the query is invalid.</summary>
    private static TimeSpan? WaitOf(string query) =>
        query.Length == 0 ? TimeSpan.Zero
        : query.StartsWith(WaitParameter, StringComparison.Ordinal)
        && int.TryParse(query.AsSpan(WaitParameter.Length), NumberStyles.None, CultureInfo.InvariantCulture, out var seconds)
        && seconds <= WaitSecondsMax
            ? TimeSpan.FromSeconds(seconds)
        : null;

    private async Task<StopSafety> WatchStopAsync(TimeSpan limit, CancellationToken aborted)
    {
        var started = TimeProvider.System.GetTimestamp();
        while (true)
        {
            var safety = await node.CheckStopAsync();
            if (safety.IsSafe || aborted.IsCancellationRequested || TimeProvider.System.GetElapsedTime(started) >= limit)
                return safety;
            await Task.Delay(TimeSpan.FromSeconds(1), CancellationToken.None);
        }
    }

    /// <summary>
    /// Returns the health details that a caller may see, since they can name any resource. The status is public, because probes do not
    /// authenticate.
    /// </summary>
    internal static IReadOnlyList<string> Shown(IReadOnlyList<string> sentences, Access access) =>
        sentences is [] || access.SeesEverything() ? sentences : [$"The details are hidden. {PageAccess.Hidden}"];
}

/// <summary>The status, content type and body of an HTTP response.</summary>
internal sealed record HttpPage(int Status, string ContentType, ReadOnlyMemory<byte> Body)
{
    /// <summary>Creates a JSON response that ends with a line break, for curl users.</summary>
    public static HttpPage Json(int status, object body) =>
        new(
            status,
            "application/json",
            (byte[])[.. JsonSerializer.SerializeToUtf8Bytes(body, body.GetType(), PageJson.Default), (byte)'\n']
        );

    public static HttpPage Error(int status, string reason) => Json(status, new PageError(reason));
}

internal sealed record PageError(string Error);

internal sealed record Liveness(bool Live);

internal sealed record ReadinessReport(bool Ready, IReadOnlyList<string> Reasons);

internal sealed record StopReport(bool Safe, IReadOnlyList<string> Reasons, IReadOnlyList<string> Interruptions);

[JsonSourceGenerationOptions(PropertyNamingPolicy = JsonKnownNamingPolicy.CamelCase)]
[JsonSerializable(typeof(PageError))]
[JsonSerializable(typeof(Liveness))]
[JsonSerializable(typeof(ReadinessReport))]
[JsonSerializable(typeof(StopReport))]
[JsonSerializable(typeof(GroupList))]
[JsonSerializable(typeof(GroupLag))]
internal sealed partial class PageJson : JsonSerializerContext;
