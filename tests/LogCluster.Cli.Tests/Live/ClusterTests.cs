using LogCluster.Cli.Tests.Support;

namespace LogCluster.Cli.Tests.Live;

public sealed class ClusterTests(LiveBroker live) : IClassFixture<LiveBroker>
{
    private Logctl Logctl => live.Logctl;

    [Fact]
    public async Task The_cluster_is_described()
    {
        var topic = await live.NewTopicAsync(3);
        var broker = (await Logctl.RunAsync("cluster describe -o jsonl")).Succeeded().Objects.Single();
        Assert.Equal(1, broker.GetProperty("broker").GetInt32());
        Assert.Equal(live.Broker.Port, broker.GetProperty("port").GetInt32());
        Assert.Equal("LogCluster", broker.GetProperty("program").GetString());
        Assert.Matches(@"^\d+\.\d+\.\d+", broker.GetProperty("version").GetString());
        Assert.True(broker.GetProperty("leads").GetInt32() >= 3, topic);
        Assert.Contains(
            "metadata.version",
            (await Logctl.RunAsync("cluster describe --features -o csv")).Succeeded().Output,
            StringComparison.Ordinal
        );
        Assert.Contains((await Logctl.RunAsync("cluster describe --apis -o jsonl")).Succeeded().Objects, api =>
            api.GetProperty("api").GetString() == "Produce"
        );
        (await Logctl.RunAsync("cluster describe --apis --features")).Failed(2, "not both");
    }

    [Fact]
    public async Task Configuration_is_described()
    {
        var topic = live.NewName("configured");
        (await Logctl.RunAsync($"topics create {topic} --config retention.ms=12345")).Succeeded();
        var changed = (await Logctl.RunAsync($"config describe topic/{topic} -o jsonl")).Succeeded().Objects;
        Assert.Contains(changed, key =>
            key.GetProperty("name").GetString() == "retention.ms" && key.GetProperty("value").GetString() == "12345"
        );
        Assert.DoesNotContain(changed, key => key.GetProperty("name").GetString() == "segment.ms");
        Assert.Contains(
            "segment.ms",
            (await Logctl.RunAsync($"config describe topic/{topic} --all --documentation")).Succeeded().Output,
            StringComparison.Ordinal
        );
        Assert.Contains(
            "log.dirs",
            (await Logctl.RunAsync("config describe broker/1 --key log.dirs -o csv")).Succeeded().Output,
            StringComparison.Ordinal
        );
    }

    [Theory]
    [InlineData("config describe orders", 2, "is not a resource")]
    [InlineData("config describe broker/x", 2, "is not a broker id")]
    [InlineData("config alter topic/x", 2, "Specify a change")]
    [InlineData("config alter topic/x --set a=1 --unset a", 2, "changed twice")]
    [InlineData("config describe topic/nowhere-at-all", 1, "UNKNOWN_TOPIC_OR_PARTITION")]
    [InlineData("config describe broker/7", 1, "not part of the cluster")]
    [InlineData("config describe broker/1 --key no.such.key", 1, "has no setting no.such.key")]
    [InlineData("offsets reset g --topic a", 2, "Specify one of")]
    [InlineData("offsets reset g --to earliest", 2, "Specify the partitions")]
    [InlineData("offsets reset g --topic a:b --to earliest", 2, "is not a partition")]
    [InlineData("offsets commit g --offset a=1", 2, "TOPIC:PARTITION=OFFSET")]
    [InlineData("offsets commit g", 2, "--offset")]
    [InlineData("offsets import g /nonexistent", 1, "/nonexistent")]
    [InlineData("consume x --group g --partition 1", 2, "assigns the partitions")]
    [InlineData("bench produce x --records 0", 2, "at least 1")]
    public async Task Mistakes_are_reported_in_one_sentence(string typed, int exitCode, string because) =>
        (await Logctl.RunAsync(typed)).Failed(exitCode, because);

    [Fact]
    public async Task Bench_writes_and_reads_the_given_records()
    {
        var topic = await live.NewTopicAsync(2);
        var written = (await Logctl.RunAsync($"bench produce {topic} --records 5000 --size 100 --codec lz4 -o jsonl"))
            .Succeeded()
            .Objects.Single();
        Assert.Equal(500_000, written.GetProperty("bytes").GetInt64());
        var read = (await Logctl.RunAsync($"bench consume {topic} -o jsonl")).Succeeded().Objects.Single();
        Assert.Equal(5000, read.GetProperty("records").GetInt64());
        Assert.Equal(500_000, read.GetProperty("bytes").GetInt64());
    }

    [Fact]
    public async Task Watching_repeats_the_output_until_ctrl_c()
    {
        using var watching = Logctl.Start("cluster describe --watch 1 -o jsonl");
        using var limit = new CancellationTokenSource(TimeSpan.FromSeconds(60));
        for (var i = 0; i < 3; i++)
            Assert.Contains("clusterId", await watching.StandardOutput.ReadLineAsync(limit.Token), StringComparison.Ordinal);
        Signals.Send(watching.Id, 2);
        await watching.WaitForExitAsync(limit.Token);
        Assert.Equal(0, watching.ExitCode);
    }

    [Fact]
    public async Task Log_directories_are_shown_with_what_fills_them()
    {
        var topic = await live.NewTopicAsync();
        (await Logctl.RunAsync($"produce {topic}", new string('x', 100_000))).Succeeded();
        var directory = (await Logctl.RunAsync("cluster logdirs -o jsonl")).Succeeded().Objects.Single();
        Assert.Equal(live.Broker.DataDirectory, directory.GetProperty("directory").GetString());
        Assert.True(directory.GetProperty("freeBytes").GetInt64() < directory.GetProperty("totalBytes").GetInt64());
        var largest = (await Logctl.RunAsync("cluster logdirs --partitions -o jsonl")).Succeeded().Objects;
        Assert.Contains(largest, log =>
            log.GetProperty("partition").GetString() == $"{topic}-0" && log.GetProperty("bytes").GetInt64() > 100_000
        );
        Assert.Contains(topic, (await Logctl.RunAsync("cluster logdirs --topics")).Succeeded().Output, StringComparison.Ordinal);
        (await Logctl.RunAsync("cluster logdirs --topics --partitions")).Failed(2, "not both");
    }

    [Fact]
    public async Task A_replica_moves_to_another_log_directory_of_its_broker()
    {
        await using var broker = await BrokerProcess.StartAsync("log.dirs={data}/one,{data}/two");
        var logctl = new Logctl(broker.Bootstrap);
        (await logctl.RunAsync("topics create orders")).Succeeded();
        async Task<string> DirectoryAsync(string row) =>
            (await logctl.RunAsync("cluster logdirs --partitions -o jsonl"))
                .Succeeded()
                .Objects.Single(log => log.GetProperty("partition").GetString() == row)
                .GetProperty("directory")
                .GetString()!;
        var target = Path.Combine(
            broker.DataDirectory,
            (await DirectoryAsync("orders-0")).EndsWith("one", StringComparison.Ordinal) ? "two" : "one"
        );
        (await logctl.RunAsync("partitions move orders --log-dir 1:/elsewhere --execute")).Failed(1, "has no log directory /elsewhere");
        (await logctl.RunAsync("partitions move orders --log-dir elsewhere")).Failed(2, "such as 2:/disk2/logcluster");
        Assert.Contains(
            "would move",
            (await logctl.RunAsync($"partitions move orders --log-dir 1:{target}")).Succeeded().Output,
            StringComparison.Ordinal
        );
        (await logctl.RunAsync($"partitions move orders --log-dir 1:{target} --execute")).Succeeded();
        using var limit = new CancellationTokenSource(TimeSpan.FromSeconds(60));
        await Wait.UntilAsync(() => Directory.Exists(Path.Combine(target, "orders-0")));
        Assert.Equal(target, await DirectoryAsync("orders-0"));
        (await logctl.RunAsync($"config alter broker/1 --set cordoned.log.dirs={target}")).Succeeded();
        Assert.Contains("cordoned", (await logctl.RunAsync("cluster logdirs")).Succeeded().Output, StringComparison.Ordinal);
    }

    [Fact]
    public async Task A_terminal_shows_colours_unless_the_user_wants_none()
    {
        const string Green = "\u001b[32m";
        Assert.Contains(Green, (await Logctl.RunOnTerminalAsync("health --disk-full 100", "true")).Output, StringComparison.Ordinal);
        Assert.DoesNotContain(Green, (await Logctl.RunAsync("health --disk-full 100")).Output, StringComparison.Ordinal);
        Assert.DoesNotContain(
            Green,
            (await new Logctl(live.Broker.Bootstrap).With("NO_COLOR", "1").RunOnTerminalAsync("health --disk-full 100", "true")).Output,
            StringComparison.Ordinal
        );
    }

    [Fact]
    public async Task A_watched_lag_has_rates_and_a_trend()
    {
        var topic = await live.NewTopicAsync();
        var fourMinutesAgo = DateTimeOffset.UtcNow.AddMinutes(-4).ToUnixTimeMilliseconds();
        (await Logctl.RunAsync($"produce {topic} --timestamp {fourMinutesAgo}", "a\nb\nc")).Succeeded();
        (await Logctl.RunAsync($"offsets commit {topic} --offset {topic}:0=1 --execute")).Succeeded();
        Assert.Contains(" min", (await Logctl.RunAsync($"offsets lag {topic}")).Succeeded().Output, StringComparison.Ordinal);

        using var watching = Logctl.Start($"offsets lag {topic} --watch 1 -o jsonl");
        using var limit = new CancellationTokenSource(TimeSpan.FromSeconds(60));
        Assert.Contains("\"trend\":null", await watching.StandardOutput.ReadLineAsync(limit.Token), StringComparison.Ordinal);
        Assert.Contains(
            "\"readPerSecond\":0,\"writtenPerSecond\":0,\"trend\":\"standing still\"",
            await watching.StandardOutput.ReadLineAsync(limit.Token),
            StringComparison.Ordinal
        );
        Signals.Send(watching.Id, 2);
        await watching.WaitForExitAsync(limit.Token);
    }

    [Theory]
    [InlineData("bash", "complete -o filenames -F _logctl logctl")]
    [InlineData("zsh", "compdef _logctl logctl")]
    public async Task Completion_scripts_are_printed(string shell, string line) =>
        Assert.Contains(line, (await Logctl.RunAsync($"completion {shell}")).Succeeded().Output, StringComparison.Ordinal);

    [Fact]
    public async Task Commands_and_values_are_suggested()
    {
        Assert.Contains("describe", (await Logctl.RunAsync("[suggest:14] 'logctl topics '")).Succeeded().Lines);
        var topic = await live.NewTopicAsync();
        await UntilSuggestedAsync(topic, "logctl topics describe ");
        (await Logctl.RunAsync($"offsets commit {topic}-readers --offset {topic}:0=0 --execute")).Succeeded();
        await UntilSuggestedAsync($"{topic}-readers", "logctl offsets lag ");
        Assert.Contains("jsonl", (await Logctl.RunAsync("[suggest:28] 'logctl topics list --output '")).Succeeded().Lines);
    }

    /// <summary>Completion suggests nothing rather than make the user wait, so a busy machine may need another attempt.</summary>
    private async Task UntilSuggestedAsync(string name, string typed)
    {
        for (var i = 0; !(await Logctl.RunAsync($"[suggest:{typed.Length}] '{typed}'")).Succeeded().Lines.Contains(name); i++)
            Assert.True(i < 10, $"{name} is not suggested");
    }
}
