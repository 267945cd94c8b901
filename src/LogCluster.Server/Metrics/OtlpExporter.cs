using System.Net.Http.Headers;
using LogCluster.Broker;
using LogCluster.Broker.Settings;
using LogCluster.Core;
using LogCluster.Metadata.Configuration;
using Microsoft.Extensions.Logging;

namespace LogCluster.Server.Metrics;

/// <summary>
/// Sends the metrics of a node to a receiver of OTLP over HTTP, at an interval. A receiver that is missing costs one line in the log, and
/// the next request has everything again, because the values are cumulative. Started once; disposing stops it.
/// </summary>
internal sealed partial class OtlpExporter : IAsyncDisposable
{
    public const string EndpointKey = "logcluster.otlp.endpoint";
    private const string DefaultPath = "/v1/metrics";

    private static readonly TimeSpan Patience = TimeSpan.FromSeconds(10);

    private readonly BrokerNode _node;
    private readonly MetricsCollector _metrics;
    private readonly Uri _endpoint;
    private readonly TimeSpan _interval;
    private readonly ILogger _logger;
    private readonly HttpClient _http = new() { Timeout = Patience };
    private readonly CancellationTokenSource _stop = new();
    private readonly DateTimeOffset _startedAt = DateTimeOffset.UtcNow;
    private readonly Task _running;
    private bool _isFailing;

    /// <summary>Starts to send. Throws <see cref="BrokerConfigurationException"/> if the endpoint is no URL.</summary>
    public OtlpExporter(BrokerNode node, MetricsCollector metrics, NodeConfig config, ILogger logger)
    {
        (_node, _metrics, _logger) = (node, metrics, logger);
        _endpoint = EndpointOf(config.Text(EndpointKey)!);
        _interval = config.Delay("logcluster.otlp.interval.ms");
        _running = RunAsync();
    }

    /// <summary>As in OpenTelemetry's own exporters, an endpoint without a path gets the usual one.</summary>
    public static Uri EndpointOf(string text)
    {
        if (!Uri.TryCreate(text, UriKind.Absolute, out var url) || url.Scheme is not ("http" or "https"))
            throw new BrokerConfigurationException($"{EndpointKey} is {text}, which is no URL such as http://localhost:4318.");
        return url.AbsolutePath == "/" ? new Uri(url, DefaultPath) : url;
    }

    private async Task RunAsync()
    {
        using var timer = new PeriodicTimer(_interval);
        try
        {
            while (await timer.WaitForNextTickAsync(_stop.Token))
                await SendAsync();
        }
        catch (OperationCanceledException) when (_stop.IsCancellationRequested)
        {
            // The node stops.
        }
    }

    private async Task SendAsync()
    {
        try
        {
            await _node.RefreshMetricsAsync();
            KeyValuePair<string, string>[] resource =
            [
                new("service.name", "logcluster"),
                new("service.namespace", _node.ClusterId),
                new("service.instance.id", _node.Self.ToString()),
            ];
            using var content = new ReadOnlyMemoryContent(OtlpJson.Of(_metrics, resource, _startedAt, DateTimeOffset.UtcNow));
            content.Headers.ContentType = new MediaTypeHeaderValue("application/json");
            using var response = await _http.PostAsync(_endpoint, content, _stop.Token);
            response.EnsureSuccessStatusCode();
            if (_isFailing)
                LogMetricsSent(_endpoint);
            _isFailing = false;
        }
        catch (Exception fault) when (!_stop.IsCancellationRequested)
        {
            if (!_isFailing)
                LogMetricsUnsent(_endpoint, fault.Message);
            _isFailing = true;
        }
    }

    public async ValueTask DisposeAsync()
    {
        await _stop.CancelAsync();
        await _running;
        _http.Dispose();
        _stop.Dispose();
    }

    [LoggerMessage(
        EventId = EventIds.MetricsUnsent,
        Level = LogLevel.Warning,
        Message = "Could not send metrics to {Endpoint}, and tries again at each interval: {Reason}"
    )]
    private partial void LogMetricsUnsent(Uri endpoint, string reason);

    [LoggerMessage(EventId = EventIds.MetricsSent, Level = LogLevel.Information, Message = "Metrics reach {Endpoint} again")]
    private partial void LogMetricsSent(Uri endpoint);
}
