using System.Diagnostics.Metrics;
using LogCluster.Broker.Metrics;
using LogCluster.Metadata.Configuration;
using LogCluster.Server.Metrics;
using Microsoft.Extensions.Logging.Abstractions;

namespace LogCluster.Server.Tests.Metrics;

public sealed class OtlpTests
{
    private readonly int _port = Ports.Free();

    [Theory]
    [InlineData("", "/v1/metrics")]
    [InlineData("grpc", "/opentelemetry.proto.collector.metrics.v1.MetricsService/Export")]
    [Trait("Category", "Slow")]
    public async Task A_late_receiver_gets_all_metrics_as_the_standard_variables_say(string protocol, string path)
    {
        await using var broker = BrokerProcess.CreateThrough(
            [
                "env",
                $"OTEL_EXPORTER_OTLP_PROTOCOL={protocol}",
                "OTEL_EXPORTER_OTLP_HEADERS=Authorization=Bearer%20token",
                "OTEL_RESOURCE_ATTRIBUTES=service.namespace=shop",
            ],
            $"logcluster.otlp.endpoint=http://127.0.0.1:{_port}",
            "logcluster.otlp.interval.ms=200"
        );
        await broker.StartAgainAsync();
        await new Tool("bash", "-c", $"echo hello | kcat -b {broker.Bootstrap} -P -t sent").RunAsync();
        await LoggedAsync(broker, "Could not send metrics");
        await using var receiver = new OtlpReceiver(_port, protocol == "grpc");
        await receiver.StartAsync();

        var sent = await receiver.NextAsync(request => request.Metric("logcluster.topic.produced") is not null);
        Assert.Equal((path, "Bearer token"), (sent.Path, sent.Authorization));
        Assert.Equal(
            ["service.instance.id=1", "service.name=logcluster", "service.namespace=shop"],
            sent.Resource.Order(StringComparer.Ordinal)
        );
        var (points, asInteger, isMonotonic, bucketCounts, bounds) = (1, 6, 3, 6, 7);
        Assert.Equal(1, sent.Metric("logcluster.partitions")!.One(OtlpRequest.Gauge, points, asInteger).Number);
        Assert.Equal(1, sent.Metric("logcluster.topic.produced")!.One(OtlpRequest.Sum, isMonotonic).Number);
        var durations = sent.Metric("logcluster.request.duration")!.One(OtlpRequest.Histogram, points);
        Assert.Equal(0.0005, BitConverter.ToDouble(durations.One(bounds).Bytes));
        Assert.Equal(
            durations.All(bounds).Sum(field => field.Bytes.Length) + sizeof(long),
            durations.All(bucketCounts).Sum(field => field.Bytes.Length)
        );
        await LoggedAsync(broker, "Resumed sending metrics");
        Assert.DoesNotContain("Kestrel", await File.ReadAllTextAsync($"/proc/{broker.ProcessId}/maps"), StringComparison.Ordinal);
        Assert.Equal(0, (await broker.TerminateAsync()).ExitCode);
    }

    [Fact]
    public async Task A_series_that_has_ended_is_no_longer_sent()
    {
        await using var receiver = new OtlpReceiver(_port, isGrpc: false);
        await receiver.StartAsync();
        using var meters = new MetricsCollector();
        string[] groups = ["kept", "deleted"];
        meters
            .Create(BrokerMetrics.MeterName)
            .CreateObservableGauge("lag", () =>
                groups.Select(group => new Measurement<long>(1, new KeyValuePair<string, object?>("group", group)))
            );
        var config = NodeConfig.Of((OtlpExporter.EndpointKey, $"http://127.0.0.1:{_port}"), ("logcluster.otlp.interval.ms", "100"));
        await using var exporter = new OtlpExporter(meters, () => Task.CompletedTask, config, NullLogger.Instance);
        await receiver.NextAsync(request => request.Metric("lag")?.All(OtlpRequest.Gauge, 1).Count == 2);
        groups = ["kept"];
        await receiver.NextAsync(request => request.Metric("lag")?.All(OtlpRequest.Gauge, 1).Count == 1);
    }

    [Fact]
    public async Task The_last_export_contains_refreshed_values_even_if_the_refresh_never_completes()
    {
        await using var receiver = new OtlpReceiver(_port, isGrpc: false);
        await receiver.StartAsync();
        using var meters = new MetricsCollector();
        var leading = 3L;
        meters.Create(BrokerMetrics.MeterName).CreateObservableGauge("leading", () => leading);
        var config = NodeConfig.Of((OtlpExporter.EndpointKey, $"http://127.0.0.1:{_port}"), ("logcluster.otlp.interval.ms", "3600000"));

        await new OtlpExporter(meters, RefreshAsync, config, NullLogger.Instance).DisposeAsync();

        var sent = await receiver.NextAsync(request => request.Metric("leading") is not null);
        var (points, asInteger) = (1, 6);
        Assert.Equal(1, sent.Metric("leading")!.One(OtlpRequest.Gauge, points, asInteger).Number);

        Task RefreshAsync()
        {
            leading = 1;
            return new TaskCompletionSource().Task;
        }
    }

    [Fact]
    [Trait("Category", "Slow")]
    public async Task A_node_that_stops_before_its_first_interval_exports_its_partition_gauges()
    {
        await using var receiver = new OtlpReceiver(_port, isGrpc: false);
        await receiver.StartAsync();
        await using var broker = await BrokerProcess.StartAsync(
            $"logcluster.otlp.endpoint=http://127.0.0.1:{_port}",
            "logcluster.otlp.interval.ms=3600000"
        );
        await new Tool("bash", "-c", $"echo hello | kcat -b {broker.Bootstrap} -P -t sent").RunAsync();
        Assert.Equal(0, (await broker.TerminateAsync()).ExitCode);

        var sent = await receiver.NextAsync(_ => true);
        var (points, asInteger) = (1, 6);
        Assert.InRange(sent.Metric("logcluster.log.size")!.One(OtlpRequest.Gauge, points, asInteger).Number, 1, 1_000);
        Assert.Equal(0, sent.Metric("logcluster.partitions.leading")!.One(OtlpRequest.Gauge, points, asInteger).Number);
    }

    /// <summary>Only the program that is not native maps a file for each library.</summary>
    [Fact]
    public async Task Without_an_endpoint_the_library_is_not_loaded()
    {
        await using var broker = BrokerProcess.CreateThrough(
            ["bash", "-c", $"exec '{AppContext.BaseDirectory}logcluster' \"$@\""],
            $"logcluster.http.listener=127.0.0.1:{_port}"
        );
        await broker.StartAgainAsync();
        var loaded = await File.ReadAllTextAsync($"/proc/{broker.ProcessId}/maps");
        Assert.Contains("Kestrel", loaded, StringComparison.Ordinal);
        Assert.DoesNotContain("OpenTelemetry", loaded, StringComparison.Ordinal);
    }

    [Theory]
    [InlineData("OTEL_EXPORTER_OTLP_PROTOCOL", "http/json")]
    [InlineData("OTEL_EXPORTER_OTLP_HEADERS", "nonsense")]
    public async Task A_wrong_variable_is_reported_in_one_line(string name, string value)
    {
        var result = await Command.RunAsync(["config", "--set", $"logcluster.otlp.endpoint=http://127.0.0.1:{_port}"], (name, value));
        Assert.Equal(1, result.ExitCode);
        Assert.Contains("OTEL_EXPORTER_OTLP", Assert.Single(result.Errors.Trim().Split('\n')), StringComparison.Ordinal);
    }

    private static Task LoggedAsync(BrokerProcess broker, string text) =>
        Wait.UntilAsync(() => broker.Lines.Any(line => line.Contains(text, StringComparison.Ordinal)), goal: text);
}
