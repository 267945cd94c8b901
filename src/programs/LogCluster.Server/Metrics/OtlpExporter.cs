using System.Diagnostics.Metrics;
using LogCluster.Broker.Metrics;
using LogCluster.Core;
using LogCluster.Core.Security;
using LogCluster.Core.Waiting;
using LogCluster.Metadata.Configuration;
using LogCluster.Node.Settings;
using Microsoft.Extensions.Logging;
using OpenTelemetry;
using OpenTelemetry.Exporter;
using OpenTelemetry.Metrics;
using OpenTelemetry.Resources;

namespace LogCluster.Server.Metrics;

/// <summary>
/// Exports a node's metrics over OTLP. Headers and other options come from the OTEL_* environment variables. An unreachable receiver is
/// logged once, and no counts are lost because values are cumulative. Create it before the node starts, and dispose it to stop.
/// </summary>
internal sealed partial class OtlpExporter : IAsyncDisposable
{
    public const string EndpointKey = "logcluster.otlp.endpoint";
    private const string ProtocolVariable = "OTEL_EXPORTER_OTLP_PROTOCOL";

    /// <summary>
    /// The extra series allowed per instrument beyond the configured topic or group limit. OpenTelemetry preallocates all series.
    /// </summary>
    private const long SpareSeries = 2_000;

    /// <summary>The timeout of the final export. A receiver that hangs must not delay the end of the process.</summary>
    private static readonly TimeSpan LastExportMax = TimeSpan.FromSeconds(1);

    /// <summary>
    /// The timeout of the final gauge refresh. The coordinators of a stopped node may never respond, and must not prevent the last export.
    /// </summary>
    private static readonly TimeSpan LastRefreshMax = TimeSpan.FromMilliseconds(100);

    private readonly string _endpoint;
    private readonly ILogger _logger;
    private readonly MeterProvider _provider;
    private readonly PeriodicTimer _timer;
    private readonly Task _running;

    /// <summary>
    /// Starts exporting metrics periodically. Throws <see cref="BrokerConfigurationException"/> if the endpoint or an environment variable
    /// is wrong.
    /// </summary>
    /// <param name="meters">The factory whose meters are exported.</param>
    /// <param name="refresh">Updates the gauges that report a snapshot. It is called before each export.</param>
    public OtlpExporter(IMeterFactory meters, Func<Task> refresh, NodeConfig config, ILogger logger)
    {
        var options = OptionsOf(config);
        (_endpoint, _logger) = (Secrets.HideInUrl(options.Endpoint.ToString()), logger);
        var labelled = Math.Max(config.MetricsTopicsMax, config.MetricsGroupsMax);
        var seriesMax = (int)Math.Min(labelled + SpareSeries, MetricFamily.SeriesMax);
        var resource = ResourceBuilder
            .CreateEmpty()
            .AddService("logcluster", serviceInstanceId: config.NodeId.ToString())
            .AddEnvironmentVariableDetector();
        // The library's periodic reader could neither wait for the refresh nor log a failure.
        _provider = Sdk.CreateMeterProviderBuilder()
            .SetResourceBuilder(resource)
            .AddMeter(BrokerMetrics.MeterName, ProcessMetrics.MeterName)
            .AddView(instrument =>
                ReferenceEquals(instrument.Meter.Scope, meters) ? ViewOf(instrument, seriesMax) : MetricStreamConfiguration.Drop
            )
            .AddReader(new BaseExportingMetricReader(CreateExporter(options)))
            .Build();
        _timer = new PeriodicTimer(NodeConfig.ForTimer(config.OtlpInterval));
        _running = RunAsync(refresh);
    }

    /// <summary>Validates the OTLP settings without exporting anything. Throws the same exceptions as the constructor.</summary>
    public static void Check(NodeConfig config) => CreateExporter(OptionsOf(config)).Dispose();

    private static OtlpExporterOptions OptionsOf(NodeConfig config)
    {
        var text = config.OtlpEndpoint;
        if (!Uri.TryCreate(text, UriKind.Absolute, out var url) || url.Scheme is not ("http" or "https"))
            throw new BrokerConfigurationException(
                $"{EndpointKey} is {Secrets.HideInUrl(text)}, which is not a URL such as http://localhost:4318."
            );
        // The library would silently take gRPC for a missing or unknown protocol.
        return Environment.GetEnvironmentVariable(ProtocolVariable) switch
        {
            null or "" or "http/protobuf" => new()
            {
                Protocol = OtlpExportProtocol.HttpProtobuf,
                Endpoint = url.AbsolutePath == "/" ? new Uri(url, "/v1/metrics") : url,
            },
            "grpc" => new() { Protocol = OtlpExportProtocol.Grpc, Endpoint = url },
            var other => throw new BrokerConfigurationException($"{ProtocolVariable} is {other}; it must be http/protobuf or grpc."),
        };
    }

    private static OtlpMetricExporter CreateExporter(OtlpExporterOptions options)
    {
        try
        {
            return new OtlpMetricExporter(options);
        }
        catch (Exception e) when (e is ArgumentException or InvalidOperationException or IOException)
        {
            throw new BrokerConfigurationException($"An OTEL_EXPORTER_OTLP environment variable is invalid: {e.Message}");
        }
    }

    /// <summary>
    /// Configures how an instrument is aggregated. The library's default buckets are for milliseconds, and our histograms have seconds.
    /// </summary>
    private static MetricStreamConfiguration ViewOf(Instrument instrument, int seriesMax) =>
        instrument is Histogram<double>
            ? new ExplicitBucketHistogramConfiguration { Boundaries = MetricFamily.BoundsOf(instrument) }
            : new MetricStreamConfiguration { CardinalityLimit = seriesMax };

    private async Task RunAsync(Func<Task> refresh)
    {
        var wasFailing = false;
        while (await _timer.WaitForNextTickAsync())
        {
            var fault = await SendAsync(refresh);
            if (fault is not null && !wasFailing)
                LogMetricsUnsent(_endpoint, fault);
            if (fault is null && wasFailing)
                LogMetricsSent(_endpoint);
            wasFailing = fault is not null;
        }

        // Disposing the provider exports once more.
        await refresh().WaitAsync(LastRefreshMax).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
    }

    /// <summary>Exports the metrics once. Returns the failure reason, or null on success.</summary>
    private async Task<string?> SendAsync(Func<Task> refresh)
    {
        try
        {
            await refresh();
            // An export blocks until the receiver responds, and the quorum needs the threads of the pool.
            var isSent = await Task.Factory.StartNew(
                () => _provider.ForceFlush(),
                CancellationToken.None,
                TaskCreationOptions.LongRunning,
                TaskScheduler.Default
            );
            return isSent ? null : "the receiver is unreachable, or rejects the protocol, the headers or the data";
        }
        catch (Exception fault)
        {
            return fault.Message;
        }
    }

    public async ValueTask DisposeAsync()
    {
        _timer.Dispose();
        var closed = Task.Run(async () =>
        {
            await _running;
            _provider.Dispose();
        });
        await closed.CompletesWithinAsync(LastExportMax, TimeProvider.System);
    }

    [LoggerMessage(
        EventId = EventIds.MetricsUnsent,
        Level = LogLevel.Warning,
        Message = "Could not send metrics to {Endpoint}; retrying at each interval: {Reason}"
    )]
    private partial void LogMetricsUnsent(string endpoint, string reason);

    [LoggerMessage(EventId = EventIds.MetricsSent, Level = LogLevel.Information, Message = "Resumed sending metrics to {Endpoint}")]
    private partial void LogMetricsSent(string endpoint);
}
