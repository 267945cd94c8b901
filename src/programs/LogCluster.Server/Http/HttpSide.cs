using LogCluster.Broker;
using LogCluster.Http;
using LogCluster.Metadata.Configuration;
using LogCluster.Node.Logging;
using LogCluster.Node.Settings;
using LogCluster.Server.Logging;
using LogCluster.Server.Metrics;

namespace LogCluster.Server.Http;

/// <summary>
/// Serves health and metrics on <c>logcluster.http.listener</c>, and exports metrics to <c>logcluster.otlp.endpoint</c>. If neither is set,
/// no metrics are collected and no HTTP code is loaded. Create it before the node, which uses its meters, and dispose it to stop.
/// </summary>
internal sealed class HttpSide : IAsyncDisposable
{
    private readonly NodeConfig _config;
    private readonly ConsoleLog _log;
    private PrometheusBridge? _bridge;
    private HttpServer? _server;
    private OtlpExporter? _exporter;

    private HttpSide(NodeConfig config, ConsoleLog log)
    {
        _config = config;
        _log = log;
        ProcessMetrics.Observe(Metrics);
    }

    public MetricsCollector Metrics { get; } = new();

    /// <summary>Creates the HTTP and metrics services of a node. Returns null if neither HTTP nor OTLP is configured.</summary>
    public static HttpSide? Create(NodeConfig config, ConsoleLog log) =>
        IsSet(config.HttpListener) || IsSet(config.OtlpEndpoint) ? new HttpSide(config, log) : null;

    /// <summary>
    /// Validates the HTTP and OTLP settings without starting anything. Throws <see cref="BrokerConfigurationException"/> for settings that
    /// <see cref="StartAsync"/> would reject.
    /// </summary>
    public static void Check(NodeConfig config)
    {
        _ = NodeConsole.AddressOf(config);
        _ = ManagementPort.AddressOf(config);
        _ = RabbitMetricsPort.AddressOf(config);
        _ = RegistryPort.AddressOf(config);
        if (IsSet(config.OtlpEndpoint))
            OtlpExporter.Check(config);
        if (IsSet(config.HttpListener))
            _ = HttpListenerAddress.Parse(config.HttpListener!);
    }

    private static bool IsSet(string? setting) => setting is { Length: > 0 };

    /// <summary>
    /// Starts the configured HTTP listener and metrics export. Call it before the node starts, so that <c>/health/ready</c> can say why the
    /// node is not ready.
    /// </summary>
    public async Task StartAsync(BrokerNode node)
    {
        if (IsSet(_config.OtlpEndpoint))
            _exporter = new OtlpExporter(
                Metrics,
                node.RefreshMetricsAsync,
                _config,
                _log.Loggers.CreateLogger(LogLevels.NameOf(LogArea.Node))
            );
        if (!IsSet(_config.HttpListener))
            return;
        _bridge = new PrometheusBridge(Metrics);
        var endpoint = NodeLogin.EndpointOf(node.Authentication, HttpListenerAddress.Key, _config.HttpListener!) with
        {
            ProxySources = GatewaySettings.ProxySourcesOf(_config),
        };
        _server = new(endpoint, new(ConnectionsMax: 64, HeaderBytesMax: 16 << 10, BodyBytesMax: 0), PageJson.Default, _log.Loggers);
        new HttpPages(node, _bridge, _log.Recent).Map(_server, new([endpoint.Address.Host, .. _config.ConsoleHosts]));
        await _server.StartAsync();
    }

    public async ValueTask DisposeAsync()
    {
        if (_exporter is not null)
            await _exporter.DisposeAsync();
        if (_server is not null)
            await _server.DisposeAsync();
        _bridge?.Dispose();
        Metrics.Dispose();
    }
}
