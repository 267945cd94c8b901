using System.Text.Json;
using LogCluster.Cli.Tests.Support;
using LogCluster.Wording;

namespace LogCluster.Cli.Tests.Live;

/// <summary>The tools over a topic whose records are in a bucket, for which a directory stands.</summary>
public sealed class TieredTopicTests : IDisposable
{
    private const string Tiered = "--config remote.storage.enable=true --config local.retention.ms=1";
    private const string UrlKey = "logcluster.remote.log.storage.url";

    private static readonly string[] Quick =
    [
        "remote.log.manager.task.interval.ms=200",
        "rlmm.config.remote.log.metadata.topic.num.partitions=1",
        "offsets.topic.num.partitions=1",
        "share.coordinator.state.topic.num.partitions=1",
        "logcluster.diagnosis.window.ms=2000",
    ];

    private readonly TemporaryDirectory _directory = new();

    private string Bucket => Path.Combine(_directory.Path, "bucket");

    public void Dispose() => _directory.Dispose();

    [Fact]
    public async Task Sizes_searches_lag_and_verdicts_cover_the_records_that_are_only_in_the_bucket()
    {
        Directory.CreateDirectory(Bucket);
        await using var node = await BrokerProcess.StartAsync([.. Quick, $"{UrlKey}={Bucket}"]);
        var logctl = new Logctl(node.Bootstrap);
        await logctl.LinesAsync($"topics create old {Tiered}");
        await logctl.LinesAsync("topics create plain");
        await logctl.LinesAsync("queues create workers --topic old");
        var anHourAgoMs = DateTimeOffset.UtcNow.AddHours(-1).ToUnixTimeMilliseconds();
        await logctl.LinesAsync($"produce old --timestamp {anHourAgoMs}", "first\nneedle\nlast");
        await logctl.LinesAsync("offsets commit billing --offset old:0=1 --execute");
        await logctl.UntilAsync("0 3 0", "topics describe old", "logStartOffset", "logEndOffset", "localBytes");
        var remoteBytes = Directory.GetFiles(Bucket, "*.log", SearchOption.AllDirectories).Sum(path => new FileInfo(path).Length);

        Assert.Equal([$"{remoteBytes}"], await logctl.ColumnsAsync("topics describe old", "remoteBytes"));
        Assert.Contains("IN BUCKET", (await logctl.LinesAsync("topics describe old"))[0], StringComparison.Ordinal);
        Assert.DoesNotContain("IN BUCKET", (await logctl.LinesAsync("topics describe plain"))[0], StringComparison.Ordinal);
        Assert.Contains(
            $"tiered storage contains {remoteBytes} B",
            (await logctl.RunAsync("health")).Succeeded().Output,
            StringComparison.Ordinal
        );
        Assert.Equal(["1"], await logctl.ColumnsAsync("search old --text needle", "offset"));
        Assert.Equal(["1"], await logctl.ColumnsAsync("offsets peek billing --count 1", "offset"));
        Assert.Contains("first", (await logctl.RunAsync("queues peek workers")).Succeeded().Output, StringComparison.Ordinal);
        var lag = (await logctl.RunAsync("offsets lag billing -o jsonl")).Succeeded().Objects.Single();
        Assert.Equal(2, lag.GetProperty("lag").GetInt64());
        Assert.InRange(lag.GetProperty("lagSeconds").GetDouble(), 3_600, 4_200);
        await logctl.UntilAsync("Stopped", "groups diagnose billing", "verdict");

        using var console = await ServedConsole.StartAsync(logctl);
        var topic = await console.ViewAsync("topics/old");
        foreach (var sizes in (JsonElement[])[topic, topic.GetProperty("partitions")[0]])
            Assert.Equal((0, remoteBytes), (sizes.GetProperty("bytes").GetInt64(), sizes.GetProperty("remoteBytes").GetInt64()));
        Assert.Equal(JsonValueKind.Null, (await console.ViewAsync("topics/plain")).GetProperty("remoteBytes").ValueKind);
        var found = JsonElement.Parse(
            await console.CallAsync(HttpMethod.Post, "topics/old/search", new { from = "earliest", text = "needle" })
        );
        Assert.Equal(1, Assert.Single(found.GetProperty("data").GetProperty("records").EnumerateArray()).GetProperty("offset").GetInt64());
        Assert.Equal("last"u8.ToArray(), (await console.GetAsync("topics/old/records/0/2")).GetProperty("value").GetBytesFromBase64());

        await logctl.LinesAsync("topics trim old:0 --to 3 --execute");
        await Wait.UntilAsync(() => Directory.GetDirectories(Bucket).Length == 0, () => "empty directories remain in the store");
    }

    [Fact]
    public async Task A_preview_warns_that_turning_tiering_off_deletes_records()
    {
        Directory.CreateDirectory(Bucket);
        await using var node = await BrokerProcess.StartAsync([.. Quick, $"{UrlKey}={Bucket}"]);
        var logctl = new Logctl(node.Bootstrap);
        await logctl.LinesAsync($"topics create old {Tiered} --config remote.log.delete.on.disable=true");
        async Task<string> WarningsAsync(string change) =>
            (await logctl.RunAsync($"config alter topic/old {change} --dry-run")).Succeeded().Errors;

        const string Warning = "remote.storage.enable can delete records.";
        Assert.Contains(Warning, await WarningsAsync("--set remote.storage.enable=false"), StringComparison.Ordinal);
        Assert.Contains(Warning, await WarningsAsync("--unset remote.storage.enable"), StringComparison.Ordinal);
        Assert.DoesNotContain(Warning, await WarningsAsync("--set remote.storage.enable=true"), StringComparison.Ordinal);
    }

    [Fact]
    public async Task Health_names_a_bucket_that_is_gone_and_the_time_that_the_disk_has_left()
    {
        await using var node = await BrokerProcess.StartAsync([.. Quick, $"{UrlKey}={Bucket}"]);
        var logctl = new Logctl(node.Bootstrap);
        await logctl.LinesAsync($"topics create old {Tiered}");
        using var console = await ServedConsole.StartAsync(logctl);
        using var stop = new CancellationTokenSource();
        var producing = ProduceAsync(logctl, stop.Token);

        var health = await Wait.ForAsync(
            () => logctl.RunAsync("health"),
            result => result.Output.Contains("will be full in", StringComparison.Ordinal)
        );
        var cause =
            $"with tiered storage errors: old-0; uploads, remote deletions and local retention are paused: "
            + $"the directory {Bucket} does not exist";
        Assert.Contains(cause, health.EndedWith(1).Output, StringComparison.Ordinal);
        await Wait.ForAsync(
            () => console.CallAsync(HttpMethod.Get, "health"),
            view => view.Contains(cause, StringComparison.Ordinal) && view.Contains("will be full in", StringComparison.Ordinal)
        );
        await stop.CancelAsync();
        await producing;
        Directory.CreateDirectory(Bucket);
        await Wait.ForAsync(() => logctl.RunAsync("health"), result => result.ExitCode == 0);
    }

    [Fact]
    public async Task The_lag_needs_no_bucket_and_the_way_back_needs_the_plug_in()
    {
        Directory.CreateDirectory(Bucket);
        await using var node = await BrokerProcess.StartAsync([.. Quick, $"{UrlKey}={Bucket}"]);
        var logctl = new Logctl(node.Bootstrap);
        await logctl.LinesAsync($"topics create old {Tiered}");
        await logctl.LinesAsync("produce old", "first\nsecond\nlast");
        await logctl.UntilAsync("0 3 0", "topics describe old", "logStartOffset", "logEndOffset", "localBytes");
        Assert.Contains("Aiven's plugin", (await logctl.RunAsync("migrate check")).EndedWith(1).Output, StringComparison.Ordinal);
        Directory.Delete(Bucket, recursive: true);
        await logctl.LinesAsync("offsets commit billing --offset old:0=1 --execute");

        Assert.Equal(["2"], await logctl.ColumnsAsync("offsets lag billing", "lag"));
        (await logctl.RunAsync("search old --text first --timeout 2s")).EndedWith(1);
    }

    [Fact]
    public async Task A_cluster_moves_to_a_copy_of_its_store_and_adopts_an_empty_store_only_on_request()
    {
        Directory.CreateDirectory(Bucket);
        var link = Path.Combine(_directory.Path, "current");
        Directory.CreateSymbolicLink(link, Bucket);
        await using var node = await BrokerProcess.StartAsync([.. Quick, $"{UrlKey}={link}"]);
        var logctl = new Logctl(node.Bootstrap);
        await logctl.LinesAsync($"topics create old {Tiered}");
        await logctl.LinesAsync("produce old", "first");
        await logctl.UntilAsync("1 0", "topics describe old", "logEndOffset", "localBytes");

        await logctl.LinesAsync("topics alter old --set remote.log.copy.disable=true --unset local.retention.ms");
        await new Tool("cp", "-r", Bucket, $"{Bucket}-copy").RunAsync();
        await RestartWithAsync($"{Bucket}-copy");
        await logctl.LinesAsync("topics alter old --unset remote.log.copy.disable --set local.retention.ms=1");
        await logctl.LinesAsync("produce old", "second");
        await logctl.UntilAsync("2 0", "topics describe old", "logEndOffset", "localBytes");
        Assert.Equal(["0"], await logctl.ColumnsAsync("search old --text first", "offset"));

        await RestartWithAsync(Directory.CreateDirectory($"{Bucket}-empty").FullName);
        await UntilHealthSaysAsync(logctl, "adopt-store");
        Assert.Contains("the segment of old-0", (await logctl.RunAsync("cluster adopt-store 1")).Errors, StringComparison.Ordinal);
        await FollowAdviceAsync("cluster adopt-store 1 --execute");
        await UntilHealthSaysAsync(logctl, "are lost");
        Assert.Contains("are lost", (await logctl.RunAsync("consume old --from 0")).EndedWith(1).Errors, StringComparison.Ordinal);
        (await logctl.RunAsync("search old --text first --timeout 5s")).EndedWith(1);
        await FollowAdviceAsync("topics trim --to 2 --execute -- old:0");
        await Wait.ForAsync(() => logctl.RunAsync("health"), result => result.ExitCode == 0);

        Task RestartWithAsync(string store)
        {
            Directory.Delete(link);
            Directory.CreateSymbolicLink(link, store);
            return node.RestartAsync(killed: false);
        }

        async Task FollowAdviceAsync(string command)
        {
            await UntilHealthSaysAsync(logctl, $"logctl {command}");
            await logctl.LinesAsync(command);
        }
    }

    [Fact]
    public async Task Health_names_a_tiered_topic_on_a_broker_without_a_store()
    {
        await using var first = await BrokerProcess.StartAsync([.. Quick, $"{UrlKey}={Bucket}"]);
        var logctl = new Logctl(first.Bootstrap);
        await logctl.LinesAsync($"topics create old {Tiered}");
        await first.TerminateAsync();
        var node = first.With(Quick);
        await node.StartAgainAsync();
        try
        {
            await UntilHealthSaysAsync(logctl, $"its segments stay on disk, because this node has no {UrlKey}");
        }
        finally
        {
            await node.KillAsync();
        }
    }

    [Fact]
    public async Task A_hung_directory_times_out_and_does_not_block_the_shutdown()
    {
        Directory.CreateDirectory(Bucket);
        await using var node = await BrokerProcess.StartAsync([.. Quick, $"{UrlKey}={Bucket}"]);
        var logctl = new Logctl(node.Bootstrap);
        await logctl.LinesAsync($"topics create old {Tiered}");
        await logctl.LinesAsync("produce old", "first");
        await logctl.UntilAsync("1 0", "topics describe old", "logEndOffset", "localBytes");

        // Opening a named pipe blocks like a lost NFS server.
        await new Tool("mkfifo", $"{Bucket}.pipe").RunAsync();
        await new Tool("mv", $"{Bucket}.pipe", Directory.GetFiles(Bucket).Single()).RunAsync();
        await UntilHealthSaysAsync(logctl, "has not responded for 10 seconds");
        Assert.Equal(0, (await node.TerminateAsync()).ExitCode);
    }

    [Theory]
    [InlineData(233, "")]
    [InlineData(3, "clone")]
    public async Task The_migration_check_names_topics_with_custom_object_keys(int nameLength, string copyId)
    {
        await using var node = await BrokerProcess.StartAsync([
            .. Quick,
            $"{UrlKey}={_directory.Path}",
            $"logcluster.remote.log.storage.copy.id={copyId}",
        ]);
        var logctl = new Logctl(node.Bootstrap);
        await logctl.LinesAsync($"topics create {new string('n', nameLength)} {Tiered}");
        await Wait.ForAsync(
            () => logctl.RunAsync("migrate check"),
            result => result.Output.Contains("cannot read the remote segments of nnn", StringComparison.Ordinal)
        );
    }

    [Theory]
    [InlineData(true)]
    [InlineData(false)]
    public async Task The_plan_of_a_move_counts_only_what_the_new_replica_fetches(bool skipsCopied)
    {
        Directory.CreateDirectory(Bucket);
        await using var cluster = await BrokerCluster.StartAsync(
            2,
            [
                .. Quick,
                $"{UrlKey}={Bucket}",
                $"follower.fetch.last.tiered.offset.enable={skipsCopied}",
                "offsets.topic.replication.factor=2",
            ]
        );
        var logctl = new Logctl(cluster.Bootstrap);
        await logctl.LinesAsync("topics create old --assignment 1,1 --config remote.storage.enable=true --config segment.bytes=1048576");
        foreach (var (partition, length) in ((int, int)[])[(0, 900_000), (0, 200_000), (1, 900_000), (1, 200_000)])
            await logctl.LinesAsync($"produce old --partition {partition} --whole --codec none", new string('x', length));
        var sizes = await Wait.ForAsync(
            async () => (await logctl.RunAsync("topics describe old -o jsonl")).Succeeded().Objects,
            rows => rows.All(row => row.GetProperty("remoteBytes").GetInt64() > 0)
        );
        var (localBytes, remoteBytes) = (sizes[0].GetProperty("localBytes").GetInt64(), sizes[0].GetProperty("remoteBytes").GetInt64());
        var expected = skipsCopied ? localBytes - remoteBytes : localBytes;
        await Wait.ForAsync(
            () => logctl.ColumnsAsync("rebalance --partitions", "topic", "bytesToCopy"),
            rows => rows.Contains($"old {expected}", StringComparer.Ordinal)
        );
        using var console = await ServedConsole.StartAsync(logctl);
        Assert.Contains(
            $"The brokers copy {Units.Size(2 * expected)}.",
            await console.CallAsync(HttpMethod.Get, "topics/old/move?brokers=2"),
            StringComparison.Ordinal
        );

        await logctl.LinesAsync("partitions move old:0 --to 2 --execute");
        await logctl.UntilAsync($"2 0 {expected}", "topics describe old:0", "leader", "logStartOffset", "localBytes");
    }

    [Fact]
    public async Task No_secret_of_the_bucket_shows_in_the_log_a_description_or_a_debug_bundle()
    {
        await using var node = BrokerProcess.CreateThrough(
            ["env", "AWS_ACCESS_KEY_ID=do-not-tell", "AWS_SECRET_ACCESS_KEY=do-not-tell", "AWS_SESSION_TOKEN=do-not-tell"],
            [
                .. Quick,
                $"logcluster.http.listener=127.0.0.1:{Ports.Free()}",
                $"{UrlKey}=s3://old?endpoint=http://127.0.0.1:{Ports.Free()}",
                "rsm.config.storage.aws.access.key.id=do-not-tell",
                "rsm.config.storage.aws.secret.access.key=do-not-tell",
                "rsm.config.storage.aws.session.token=do-not-tell",
                "rsm.config.storage.azure.account.key=do-not-tell",
            ]
        );
        await node.StartAgainAsync();
        var logctl = new Logctl(node.Bootstrap);
        await logctl.LinesAsync($"topics create old {Tiered}");
        await logctl.LinesAsync("produce old", "waits");
        var health = await Wait.ForAsync(
            () => logctl.RunAsync("health"),
            result => result.Output.Contains("s3://old", StringComparison.Ordinal)
        );
        var path = Path.Combine(_directory.Path, "incident.tar.gz");
        await logctl.LinesAsync($"debug bundle {path}");

        var bundle = DebugBundleTests.Read(path);
        Assert.Contains("s3://old", bundle["nodes/1/log.txt"], StringComparison.Ordinal);
        Assert.Contains(UrlKey, bundle["nodes/1/configuration.json"], StringComparison.Ordinal);
        var described = await logctl.LinesAsync("config describe broker/1 --all -o jsonl");
        Assert.Contains(described, line => line.Contains(UrlKey, StringComparison.Ordinal));
        var config = await node.RunOfflineAsync("config");
        Assert.Contains("azure.account.key is ignored", config, StringComparison.Ordinal);
        Assert.DoesNotContain("aws.access.key.id is ignored", config, StringComparison.Ordinal);
        string[] texts = [health.Output, config, .. described, .. node.Lines, .. bundle.Values];
        Assert.All(texts, text => Assert.DoesNotContain("do-not-tell", text, StringComparison.Ordinal));
    }

    [Theory]
    [InlineData("s3://id:do-not-tell@old")]
    [InlineData("s3://id:/do-not-tell@old")]
    [InlineData("s3://old?endpoint=https://id:do-not-tell@store")]
    [InlineData("s3://old?do-not-tell")]
    public async Task An_address_with_credentials_is_refused_and_not_shown(string url)
    {
        string[] settings = NodeProcess.Set([$"{UrlKey}={url}", $"log.dirs={_directory.Path}"]);
        foreach (var arguments in (string[][])[settings, ["config", .. settings]])
        {
            var (exitCode, output, errors) = await new Tool(Executables.Server, arguments).TryAsync();
            Assert.NotEqual(0, exitCode);
            Assert.Contains(UrlKey, output + errors, StringComparison.Ordinal);
            Assert.DoesNotContain("do-not-tell", output + errors, StringComparison.Ordinal);
        }
    }

    private static async Task UntilHealthSaysAsync(Logctl logctl, string text) =>
        await Wait.ForAsync(() => logctl.RunAsync("health"), result => result.Output.Contains(text, StringComparison.Ordinal));

    private static async Task ProduceAsync(Logctl logctl, CancellationToken stop)
    {
        while (!stop.IsCancellationRequested)
            await logctl.LinesAsync("produce old", "waits");
    }
}
