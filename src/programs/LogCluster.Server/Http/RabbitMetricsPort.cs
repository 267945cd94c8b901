using LogCluster.Broker;
using LogCluster.Core;
using LogCluster.Core.Waiting;
using LogCluster.Http;
using LogCluster.Metadata.Configuration;
using LogCluster.Networking;
using LogCluster.Node.Logging;
using LogCluster.Node.Settings;
using LogCluster.Server.Metrics;
using Microsoft.AspNetCore.Builder;
using Microsoft.AspNetCore.Http;
using Microsoft.Extensions.Logging;

namespace LogCluster.Server.Http;

/// <summary>Serves the endpoints of RabbitMQ's Prometheus plugin. Like the plugin, it requires no authentication. Thread-safe.</summary>
/// <param name="hosts">The allowed host names, enforced only on loopback.</param>
internal sealed partial class RabbitMetricsPort(BrokerNode node, HttpServer server, AllowedHosts hosts)
{
    public const string ListenerKey = "amqp.prometheus.listener";

    private static readonly HttpLimits Limits = new(ConnectionsMax: 16, HeaderBytesMax: 16 << 10, BodyBytesMax: 0);

    /// <summary>Runs one scrape at a time, because each wakes every queue leader and connection of the node.</summary>
    private readonly AsyncLock _scrapes = new();

    /// <summary>Returns the listener address, or null. Throws <see cref="BrokerConfigurationException"/> if it is invalid.</summary>
    public static PeerAddress? AddressOf(NodeConfig config) =>
        config.AmqpPrometheusListener is { Length: > 0 } text ? HttpListenerAddress.Parse(text, ListenerKey) : null;

    /// <summary>Opens the port on a ready broker. Returns null if it is disabled or fails. The caller disposes the result.</summary>
    public static async Task<IAsyncDisposable?> StartAsync(BrokerNode node, NodeConfig config)
    {
        if (AddressOf(config) is not { } address || node.Addresses.Count == 0)
            return null;
        var log = node.LogOf(LogArea.Node);
        HttpServer? server = null;
        try
        {
            server = new(NodeLogin.EndpointOf(node.Authentication, ListenerKey, config.AmqpPrometheusListener!), Limits, PageJson.Default);
            server.App.Run(new RabbitMetricsPort(node, server, new([address.Host, .. config.ConsoleHosts])).ServeAsync);
            var bound = (address with { Port = await server.StartAsync() }).ToString();
            LogRabbitMetricsStarted(log, bound);
            return server;
        }
        catch (Exception e) when (e is IOException or BrokerConfigurationException)
        {
            LogRabbitMetricsFailed(log, e.Message);
            if (server is not null)
                await server.DisposeAsync();
            return null;
        }
    }

    private async Task ServeAsync(HttpContext context)
    {
        (context.Response.StatusCode, var text) = await ScrapeAsync(context.Request);
        context.Response.ContentType = PrometheusBridge.ContentType;
        await context.Response.WriteAsync(text, context.RequestAborted);
    }

    private async Task<(int Status, string Text)> ScrapeAsync(HttpRequest request)
    {
        if (server.IsOnLoopback && hosts.RefusalOf(request) is { } refusal)
            return (421, refusal);
        if (request.Method is not ("GET" or "HEAD"))
            return (405, "Only GET and HEAD are allowed.");
        using var turn = await _scrapes.AcquireAsync();
        try
        {
            return await node.ScrapeAmqpAsync($"{request.Path}".TrimEnd('/'), $"{request.QueryString}") is { } text
                ? (200, text)
                : (404, "The available endpoints are /metrics, /metrics/per-object and /metrics/detailed.");
        }
        catch (IOException e)
        {
            return (503, e.Message);
        }
    }

    [LoggerMessage(
        EventId = EventIds.RabbitMetricsStarted,
        Level = LogLevel.Information,
        Message = "RabbitMQ metrics for Prometheus are served on {Listener}, without authentication"
    )]
    private static partial void LogRabbitMetricsStarted(ILogger logger, string listener);

    [LoggerMessage(EventId = EventIds.RabbitMetricsFailed, Level = LogLevel.Warning, Message = "Cannot serve RabbitMQ metrics: {Reason}")]
    private static partial void LogRabbitMetricsFailed(ILogger logger, string reason);
}
