using System.Diagnostics.Metrics;
using System.Text;
using LogCluster.Server.Metrics;

namespace LogCluster.Server.Tests.Metrics;

public sealed class PrometheusBridgeTests : IDisposable
{
    private readonly MetricsCollector _collector = new();
    private readonly PrometheusBridge _bridge;

    public PrometheusBridgeTests() => _bridge = new PrometheusBridge(_collector);

    public void Dispose()
    {
        _bridge.Dispose();
        _collector.Dispose();
    }

    private static KeyValuePair<string, object?> Label(string name, object value) => new(name, value);

    private async Task<string> ScrapeAsync() => Encoding.UTF8.GetString((await _bridge.ScrapeAsync()).Span);

    [Fact]
    public async Task Names_units_and_types_follow_Prometheus()
    {
        var meter = _collector.Create("test");
        meter.CreateCounter<long>("things.made", null, "Things.").Add(3, Label("kind", "a\"b\\c\n"));
        meter.CreateCounter<long>("things.size", "By", "Size.").Add(7);
        meter.CreateUpDownCounter<long>("things.waiting", null, "Waiting.").Add(-1);
        meter.CreateObservableGauge("things.age", () => 1.5, "s", "Age.");
        Assert.Equal(
            """
            # HELP things_age_seconds Age.
            # TYPE things_age_seconds gauge
            things_age_seconds 1.5
            # HELP things_made_total Things.
            # TYPE things_made_total counter
            things_made_total{kind="a\"b\\c\n"} 3
            # HELP things_size_bytes_total Size.
            # TYPE things_size_bytes_total counter
            things_size_bytes_total 7
            # HELP things_waiting Waiting.
            # TYPE things_waiting gauge
            things_waiting -1

            """,
            await ScrapeAsync()
        );
    }

    [Fact]
    public async Task A_histogram_counts_up_to_each_bound()
    {
        var histogram = _collector.Create("test").CreateHistogram<double>("wait", "s", "Wait.");
        foreach (var seconds in new[] { 0.0005, 0.3, 0.3, 99 })
            histogram.Record(seconds, Label("api", "Fetch"));
        var text = await ScrapeAsync();
        Assert.Contains("wait_seconds_bucket{api=\"Fetch\",le=\"0.0005\"} 1\n", text, StringComparison.Ordinal);
        Assert.Contains("wait_seconds_bucket{api=\"Fetch\",le=\"0.25\"} 1\n", text, StringComparison.Ordinal);
        Assert.Contains("wait_seconds_bucket{api=\"Fetch\",le=\"0.5\"} 3\n", text, StringComparison.Ordinal);
        Assert.Contains("wait_seconds_bucket{api=\"Fetch\",le=\"+Inf\"} 4\n", text, StringComparison.Ordinal);
        Assert.Contains("wait_seconds_count{api=\"Fetch\"} 4\n", text, StringComparison.Ordinal);
    }

    [Fact]
    public async Task A_histogram_keeps_its_counts_and_its_sum_over_many_scrapes()
    {
        var histogram = _collector.Create("test").CreateHistogram<double>("wait", "s");
        for (var round = 1; round <= 20; round++)
        {
            // The mean of three times 0.1 rounds to more than 0.1.
            foreach (var seconds in new[] { 0.1, 0.1, 0.1, 0.3, 0.4, 99 })
                histogram.Record(seconds);
            foreach (var text in await Task.WhenAll(Task.Run(ScrapeAsync), Task.Run(ScrapeAsync)))
            {
                var samples = text.Split('\n')
                    .Where(line => line.StartsWith("wait", StringComparison.Ordinal))
                    .Select(line => line.Split(' '))
                    .ToDictionary(sample => sample[0], sample => double.Parse(sample[1]));
                Assert.Equal(3 * round, samples["wait_seconds_bucket{le=\"0.1\"}"]);
                Assert.Equal(6 * round, samples["wait_seconds_count"]);
                Assert.Equal(100 * round, samples["wait_seconds_sum"], 1e-9);
            }
        }
    }

    [Fact]
    public async Task An_observed_counter_may_begin_again_end_and_return()
    {
        Measurement<long>[] measured = [];
        _collector.Create("test").CreateObservableCounter("calls", () => measured);
        foreach (var values in new long[][] { [7], [2], [], [0] })
        {
            measured = [.. values.Select(value => new Measurement<long>(value))];
            Assert.Equal(
                values.Select(value => $"calls_total {value}"),
                (await ScrapeAsync()).Split('\n').Where(line => line.StartsWith("calls", StringComparison.Ordinal))
            );
        }
    }

    [Fact]
    public async Task Series_of_one_instrument_are_bounded()
    {
        var counter = _collector.Create("test").CreateCounter<long>("calls");
        for (var i = 0; i < 25_000; i++)
            counter.Add(1, Label("caller", i));
        var lines = (await ScrapeAsync()).Split('\n').Where(line => line.StartsWith("calls_total", StringComparison.Ordinal)).ToList();
        Assert.Equal(20_001, lines.Count);
        Assert.Contains("calls_total 5000", lines);
    }

    [Fact]
    public async Task An_observed_series_that_ended_disappears()
    {
        var topics = new List<string> { "a", "b" };
        _collector
            .Create("test")
            .CreateObservableGauge("size", () => topics.Select(topic => new Measurement<long>(1, Label("topic", topic))));
        Assert.Contains("size{topic=\"a\"}", await ScrapeAsync(), StringComparison.Ordinal);
        topics.Remove("a");
        Assert.DoesNotContain("size{topic=\"a\"}", await ScrapeAsync(), StringComparison.Ordinal);
    }

    [Fact]
    public async Task Meters_of_other_factories_are_ignored()
    {
        using var other = new Meter("other");
        other.CreateCounter<long>("noise").Add(1);
        Assert.Empty(await ScrapeAsync());
    }
}
