using System.Net;
using Confluent.Kafka;

namespace LogCluster.Interop.Nodes;

/// <summary>Health and metrics, as a monitoring system gets them.</summary>
public sealed class HttpTests
{
    private static readonly HttpClient Http = new();

    [Fact]
    public async Task A_node_reports_its_health()
    {
        var port = Ports.Free();
        await using var broker = await BrokerProcess.StartAsync($"logcluster.http.listener=127.0.0.1:{port}");
        var root = $"http://127.0.0.1:{port}";
        Assert.Equal("{\"live\":true}\n", await Http.GetStringAsync($"{root}/health/live"));
        Assert.Equal("{\"ready\":true,\"reasons\":[]}\n", await Http.GetStringAsync($"{root}/health/ready"));
        // The only node may always stop: no other will ever take over.
        Assert.StartsWith(
            "{\"safe\":true,\"reasons\":[],\"interruptions\":[",
            await Http.GetStringAsync($"{root}/health/safe-to-stop"),
            StringComparison.Ordinal
        );
        Assert.Equal(HttpStatusCode.OK, (await Http.GetAsync($"{root}/health/safe-to-stop?wait=60")).StatusCode);
        Assert.Equal(HttpStatusCode.BadRequest, (await Http.GetAsync($"{root}/health/safe-to-stop?wait=long")).StatusCode);
        Assert.Equal(HttpStatusCode.NotFound, (await Http.GetAsync($"{root}/")).StatusCode);
        Assert.Equal(HttpStatusCode.MethodNotAllowed, (await Http.PostAsync($"{root}/metrics", null)).StatusCode);
    }

    [Fact]
    public async Task Each_port_serves_only_its_own_pages()
    {
        var (metrics, console) = ($"127.0.0.1:{Ports.Free()}", $"127.0.0.1:{Ports.Free()}");
        await using var broker = await BrokerProcess.StartAsync(
            $"logcluster.http.listener={metrics}",
            $"logcluster.console.listener={console}"
        );
        await Wait.UntilAsync(() => broker.Lines.Any(line => line.Contains("The console listens", StringComparison.Ordinal)));
        Assert.Equal(HttpStatusCode.OK, (await Http.GetAsync($"http://{console}/api/session")).StatusCode);
        Assert.Equal("text/html", (await Http.GetAsync($"http://{console}/metrics")).Content.Headers.ContentType?.MediaType);
        foreach (var path in new[] { "/", "/index.html", "/api/session", "/METRICS", "/log/", "/GROUPS/g/lag", "/groups/" })
        {
            var response = await Http.GetAsync($"http://{metrics}{path}");
            Assert.Equal((path, HttpStatusCode.NotFound), (path, response.StatusCode));
            Assert.Contains("endpoints are /health/live", await response.Content.ReadAsStringAsync(), StringComparison.Ordinal);
        }
    }

    /// <summary>A commit that only moves forwards counts as a reset only by its client id.</summary>
    [Fact]
    public async Task The_console_of_a_node_can_undo_its_reset_forwards()
    {
        var port = Ports.Free();
        await using var broker = await BrokerProcess.StartAsync($"logcluster.console.listener=127.0.0.1:{port}");
        await Wait.UntilAsync(() => broker.Lines.Any(line => line.Contains("The console listens", StringComparison.Ordinal)));
        await new Tool("kcat", "-b", broker.Bootstrap, "-P", "-t", "t").RunAsync(write: async input =>
            await input.WriteAsync("a\nb\nc\n"u8.ToArray())
        );
        using var browser = new HttpClient { BaseAddress = new($"http://127.0.0.1:{port}/api/group/") };
        browser.DefaultRequestHeaders.Add("X-Requested-With", "test");
        foreach (var offset in new[] { 2, 0, 3 })
        {
            var moves = $$"""{"moves":[{"topic":"t","partition":0,"from":null,"to":{{offset}}}]}""";
            (await browser.PostAsync("reset?name=g", new StringContent(moves, null, "application/json"))).EnsureSuccessStatusCode();
        }

        Assert.Contains("\"from\":3,\"to\":0", await browser.GetStringAsync("undo?name=g"), StringComparison.Ordinal);
    }

    [Fact]
    public async Task Silent_connections_do_not_fail_a_probe()
    {
        var port = Ports.Free();
        await using var broker = await BrokerProcess.StartAsync($"logcluster.http.listener=127.0.0.1:{port}");
        var silent = Enumerable.Range(0, 200).Select(_ => new System.Net.Sockets.TcpClient("127.0.0.1", port)).ToList();
        Assert.Equal("{\"live\":true}\n", await Http.GetStringAsync($"http://127.0.0.1:{port}/health/live"));
        silent.ForEach(client => client.Dispose());
    }

    [Fact]
    public async Task Metrics_count_client_requests_and_pass_promtool()
    {
        var port = Ports.Free();
        await using var broker = await BrokerProcess.StartAsync(
            $"logcluster.http.listener=127.0.0.1:{port}",
            "logcluster.metrics.topics.max=1"
        );
        foreach (var topic in new[] { "named", "second", "third" })
        {
            await new Tool("kcat", "-b", broker.Bootstrap, "-P", "-t", topic).RunAsync(write: async input =>
                await input.WriteAsync("hello\n"u8.ToArray())
            );
            await new Tool("kcat", "-b", broker.Bootstrap, "-C", "-t", topic, "-o", "beginning", "-e", "-q").RunAsync();
        }

        var text = await Http.GetStringAsync($"http://127.0.0.1:{port}/metrics");
        Assert.Contains("logcluster_topic_produced_bytes_total{topic=\"named\"} ", text, StringComparison.Ordinal);
        Assert.Contains("logcluster_topic_fetched_bytes_total{topic=\"(others)\"} ", text, StringComparison.Ordinal);
        Assert.DoesNotContain("topic=\"second\"", text, StringComparison.Ordinal);
        Assert.Contains("logcluster_request_duration_seconds_bucket{api=\"Produce\",le=\"+Inf\"} 3\n", text, StringComparison.Ordinal);
        Assert.Contains("logcluster_partitions 3\n", text, StringComparison.Ordinal);
        Assert.Contains("process_resident_memory_bytes ", text, StringComparison.Ordinal);
        await new Tool("promtool", "check", "metrics").RunAsync(write: async input =>
            await input.WriteAsync(System.Text.Encoding.UTF8.GetBytes(text))
        );
    }

    [Fact]
    public async Task Groups_and_their_lag_are_reported()
    {
        var port = Ports.Free();
        await using var broker = await BrokerProcess.StartAsync($"logcluster.http.listener=127.0.0.1:{port}");
        var root = $"http://127.0.0.1:{port}";
        Assert.Equal("{\"groups\":[]}\n", await Http.GetStringAsync($"{root}/groups"));
        await new Tool("kcat", "-b", broker.Bootstrap, "-P", "-t", "told").RunAsync(write: async input =>
            await input.WriteAsync("1\n2\n3\n"u8.ToArray())
        );
        await new Tool("kcat", "-b", broker.Bootstrap, "-G", "readers", "-c", "3", "-X", "auto.offset.reset=earliest", "told").RunAsync();
        await new Tool("kcat", "-b", broker.Bootstrap, "-P", "-t", "told").RunAsync(write: async input =>
            await input.WriteAsync("4\n"u8.ToArray())
        );
        Assert.Contains("\"group\":\"readers\",\"state\":\"Empty\"", await Http.GetStringAsync($"{root}/groups"), StringComparison.Ordinal);
        using var lag = System.Text.Json.JsonDocument.Parse(await Http.GetStringAsync($"{root}/groups/readers/lag"));
        Assert.Equal(1, lag.RootElement.GetProperty("lag").GetInt64());
        var partition = lag.RootElement.GetProperty("partitions")[0];
        Assert.Equal(3, partition.GetProperty("committed").GetInt64());
        Assert.Equal(4, partition.GetProperty("end").GetInt64());
        Assert.InRange(partition.GetProperty("lagSeconds").GetDouble(), 0, 600);
        Assert.Equal(HttpStatusCode.NotFound, (await Http.GetAsync($"{root}/groups/nobody/lag")).StatusCode);
        var metrics = await Http.GetStringAsync($"{root}/metrics");
        Assert.Contains("logcluster_groups{state=\"Empty\",type=\"classic\"} 1\n", metrics, StringComparison.Ordinal);
        Assert.Contains("logcluster_group_lag_records{group=\"readers\"} 1\n", metrics, StringComparison.Ordinal);
        Assert.Contains("logcluster_budget_limit_bytes{budget=\"requests in memory\"} ", metrics, StringComparison.Ordinal);
    }

    [Fact]
    public async Task Transactions_are_counted_and_the_log_names_one_that_timed_out()
    {
        var port = Ports.Free();
        await using var broker = await BrokerProcess.StartAsync(
            $"logcluster.http.listener=127.0.0.1:{port}",
            "transaction.abort.timed.out.transaction.cleanup.interval.ms=200"
        );
        using var producer = new ProducerBuilder<Null, string>(
            new ProducerConfig
            {
                BootstrapServers = broker.Bootstrap,
                TransactionalId = "copier",
                TransactionTimeoutMs = 8_000,
            }
        ).SetLogHandler((_, _) => { }).Build();
        producer.InitTransactions(Wait.DefaultTimeout);
        producer.BeginTransaction();
        await producer.ProduceAsync("copies", new() { Value = "committed" });
        producer.CommitTransaction(Wait.DefaultTimeout);
        producer.BeginTransaction();
        await producer.ProduceAsync("copies", new() { Value = "late" });
        var metrics = await Http.GetStringAsync($"http://127.0.0.1:{port}/metrics");
        Assert.Contains("logcluster_transactions{state=\"Ongoing\"} 1\n", metrics, StringComparison.Ordinal);
        Assert.Contains("logcluster_transactions_ended_total{result=\"Committed\"} 1\n", metrics, StringComparison.Ordinal);
        Assert.DoesNotContain("logcluster_transaction_oldest_duration_seconds 0\n", metrics, StringComparison.Ordinal);
        await Wait.ForAsync(
            () => Http.GetStringAsync($"http://127.0.0.1:{port}/metrics"),
            text => text.Contains("logcluster_transactions_ended_total{result=\"TimedOut\"} 1\n", StringComparison.Ordinal)
        );

        // The line may still be on its way, and a stop reads the output to its end.
        await broker.TerminateAsync();
        Assert.Contains(broker.Lines, line =>
            line.Contains("Aborted transaction copier", StringComparison.Ordinal)
            && line.Contains("in 1 partitions", StringComparison.Ordinal)
        );
    }

    [Fact]
    public async Task Without_a_listener_Kestrel_is_not_loaded()
    {
        await using var broker = await BrokerProcess.StartAsync();
        Assert.DoesNotContain("Kestrel", await File.ReadAllTextAsync($"/proc/{broker.ProcessId}/maps"), StringComparison.Ordinal);
    }

    [Theory]
    [InlineData("nonsense", "which is not a valid host:port")]
    [InlineData("127.0.0.1:70000", "which is not a valid host:port")]
    public async Task An_invalid_listener_stops_the_start(string listener, string because)
    {
        using var directory = new TemporaryDataDirectory();
        var command = await Command.RunAsync([
            "--set",
            $"log.dirs={directory.Path}",
            "--set",
            "listeners=PLAINTEXT://127.0.0.1:0",
            "--set",
            $"logcluster.http.listener={listener}",
        ]);
        Assert.Equal(1, command.ExitCode);
        Assert.Contains(because, command.Errors, StringComparison.Ordinal);
        Assert.DoesNotContain("   at ", command.Errors, StringComparison.Ordinal);
    }

    private sealed class TemporaryDataDirectory : IDisposable
    {
        public string Path { get; } = Directory.CreateTempSubdirectory("logcluster-http-").FullName;

        public void Dispose() => Directory.Delete(Path, recursive: true);
    }
}
