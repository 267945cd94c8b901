using System.Net;
using System.Net.Sockets;
using System.Text.Json;
using LogCluster.Cli.Tests.Support;

namespace LogCluster.Cli.Tests.Live;

/// <summary>Nodes leave a cluster and join it, while a producer writes.</summary>
public sealed class DrainTests
{
    private const int Partitions = 12;

    [Fact]
    public async Task A_drained_node_leaves_without_a_loss()
    {
        await using var cluster = await BrokerCluster.StartAsync(
            "default.replication.factor=2",
            "offsets.topic.replication.factor=2",
            "min.insync.replicas=2"
        );
        var logctl = new Logctl(cluster.Bootstrap);
        (await logctl.RunAsync($"topics create orders --partitions {Partitions}")).Succeeded();
        (await logctl.RunAsync("topics create wide --replicas 3")).Succeeded();
        (await logctl.RunAsync("cluster drain 3 --execute")).Failed(1, "2 brokers would remain, too few for the 3 replicas of wide.");
        (await logctl.RunAsync("cluster drain 2 3")).Failed(1, "Only 1 of 3 controllers would remain");
        (await logctl.RunAsync("cluster drain 3 --execute --dry-run")).Failed(2, "not both");
        (await logctl.RunAsync("cluster drain 33 --execute")).Failed(1, "Node 33 is not in the cluster.");
        (await logctl.RunAsync("topics delete wide --execute")).Succeeded();
        (await logctl.RunAsync("cluster drain 4-98 99-99 100- --execute --if-running")).Succeeded();
        Assert.Equal(0, (await logctl.RunAsync("cluster drain 3 -o jsonl")).Succeeded().Objects[2].GetProperty("newReplicas").GetInt32());

        using var producer = logctl.Start("produce orders");
        var written = 0;
        using var drained = new CancellationTokenSource();
        var writing = Task.Run(async () =>
        {
            for (; !drained.IsCancellationRequested; written++)
            {
                await producer.StandardInput.WriteLineAsync($"{written}");
                await RealTime.PassAsync(1);
            }
        });
        (await logctl.RunAsync("cluster drain 3- --execute --throttle 50MB --wait")).Succeeded();
        (await logctl.RunAsync("cluster forget 3 --timeout 8 --execute")).Failed(1, "Node 3 is running");
        (await logctl.RunAsync("topics create late --assignment 3:1")).Succeeded();
        await cluster.Nodes[2].TerminateAsync();
        (await logctl.RunAsync("cluster forget 3 --execute")).Failed(1, "Node 3 still has replicas, such as late-0.");
        (await logctl.RunAsync("cluster drain 3 --execute")).Succeeded();
        (await logctl.RunAsync("cluster forget 3-99 --if-running --execute")).Succeeded();
        await drained.CancelAsync();
        await writing;
        producer.StandardInput.Close();
        await producer.WaitForExitAsync();
        var errors = (await producer.StandardError.ReadToEndAsync())
            .Split('\n')
            .Where(line => !line.StartsWith("Waiting for ", StringComparison.Ordinal));
        Assert.Equal((0, ""), (producer.ExitCode, string.Concat(errors)));
        // The producer retries, so only the metadata log shows that no ISR was too small for a moment.
        var sizes = await IsrSizesAsync(cluster.Nodes[0], "orders");
        Assert.True(sizes.Count > Partitions, "The drain changed no ISR.");
        Assert.Equal(2, sizes.Min());

        Assert.Equal(written, (await logctl.RunAsync("consume orders")).Succeeded().Lines.Distinct(StringComparer.Ordinal).Count());
        Assert.Equal(
            [1, 2],
            (await logctl.RunAsync("quorum describe -o jsonl"))
                .Succeeded()
                .Objects.Where(replica => replica.GetProperty("role").GetString() != "observer")
                .Select(voter => voter.GetProperty("node").GetInt32())
        );
        Assert.Equal(
            [1, 2],
            (await logctl.RunAsync("cluster describe -o jsonl"))
                .Succeeded()
                .Objects.Select(broker => broker.GetProperty("broker").GetInt32())
        );
        Assert.DoesNotContain(
            "throttled",
            (await logctl.RunAsync("config describe topic/orders")).Succeeded().Output,
            StringComparison.Ordinal
        );
        Assert.DoesNotContain(
            "throttled",
            (await logctl.RunAsync("config describe broker/1")).Succeeded().Output,
            StringComparison.Ordinal
        );
        Assert.Contains(
            "was not in the cluster",
            (await logctl.RunAsync("cluster forget 3 --execute")).Succeeded().Output,
            StringComparison.Ordinal
        );

        // In an outage, health must not count the controller that has left.
        await cluster.Nodes[1].KillAsync();
        var health = "";
        for (var i = 0; i < 20 && !health.Contains("there is no active controller", StringComparison.Ordinal); i++)
            health = (await logctl.RunAsync("health")).Output;
        Assert.Contains("there is no active controller: 1 of 2 respond", health, StringComparison.Ordinal);
    }

    [Fact]
    public async Task An_interrupted_drain_shows_its_progress_and_goes_on()
    {
        await using var cluster = await BrokerCluster.StartAsync("replica.fetch.max.bytes=20000");
        var logctl = new Logctl(cluster.Bootstrap);
        (await logctl.RunAsync("topics create orders --assignment 3:1")).Succeeded();
        // Each line is a batch of its own, and the throttle lets one pass in 15 s.
        (await logctl.RunAsync("produce orders", string.Concat(Enumerable.Repeat(new string('x', 300_000) + "\n", 6)))).Succeeded();
        using var files = new TemporaryDirectory();
        var (shown, processId) = (files.Write("shown", ""), files.Write("pid", ""));
        // A terminal shows the progress. When it does, the command gets a Ctrl-C.
        var drain = $"echo $$ >{processId}; exec env --default-signal=INT {Logctl.Executable} cluster drain 3 --execute --throttle 20KB";
        (
            await logctl.RunInShellAsync(
                $"script --quiet --return --flush --command '{drain}' {shown} >/dev/null & until grep -q '0 of 1 (0 %) partitions "
                    + $"moved' {shown}; do sleep 0.1; done; kill -INT $(cat {processId}); wait $!"
            )
        ).EndedWith(1);
        Assert.Contains(
            "Partitions moved: 0 of 1, with 1 still in progress. To resume, run the same command again.",
            await File.ReadAllTextAsync(shown),
            StringComparison.Ordinal
        );

        (await logctl.RunAsync("cluster drain 3 --execute --throttle 50MB")).Succeeded();
        Assert.Equal(0, (await logctl.RunAsync("cluster drain 3 -o jsonl")).Succeeded().Objects[2].GetProperty("replicas").GetInt32());
        Assert.Equal(6, (await logctl.RunAsync("consume orders")).Succeeded().Lines.Length);
    }

    [Fact]
    public async Task A_drain_that_goes_on_without_a_throttle_lifts_only_that_of_its_own_moves()
    {
        await using var cluster = await BrokerCluster.StartAsync("replica.fetch.max.bytes=20000");
        var logctl = new Logctl(cluster.Bootstrap);
        (await logctl.RunAsync("topics create orders --assignment 3,2")).Succeeded();
        // With the throttle, each partition needs half an hour.
        for (var partition = 0; partition < 2; partition++)
            (
                await logctl.RunAsync(
                    $"produce orders --partition {partition}",
                    string.Concat(Enumerable.Repeat(new string('x', 300_000) + "\n", 6))
                )
            ).Succeeded();
        foreach (var node in new[] { 3, 2 })
            Assert.Contains(
                "1 still in progress",
                (await logctl.RunAsync($"cluster drain {node} --execute --throttle 1KB --wait 3s")).EndedWith(1).Errors,
                StringComparison.Ordinal
            );

        Assert.Contains(
            "at full speed",
            (await logctl.RunAsync("cluster drain 2 --execute --wait 20s")).Succeeded().Errors,
            StringComparison.Ordinal
        );
        Assert.Contains("0:3", (await logctl.RunAsync("config describe topic/orders")).Succeeded().Output, StringComparison.Ordinal);
        (await logctl.RunAsync("cluster drain 3 --execute --wait 20s")).Succeeded();
        Assert.DoesNotContain(
            "throttled",
            (await logctl.RunAsync("config describe topic/orders")).Succeeded().Output,
            StringComparison.Ordinal
        );
        Assert.DoesNotContain(
            "throttled",
            (await logctl.RunAsync("config describe broker/1")).Succeeded().Output,
            StringComparison.Ordinal
        );
    }

    [Fact]
    public async Task A_cancelled_move_leaves_no_throttle()
    {
        await using var cluster = await BrokerCluster.StartAsync("replica.fetch.max.bytes=20000");
        var logctl = new Logctl(cluster.Bootstrap);
        (await logctl.RunAsync("topics create orders --assignment 3,2")).Succeeded();
        (
            await logctl.RunAsync("produce orders --partition 0", string.Concat(Enumerable.Repeat(new string('x', 300_000) + "\n", 6)))
        ).Succeeded();
        Assert.Contains(
            "--cancel stops them",
            (await logctl.RunAsync("cluster drain 3 --execute --throttle 1KB --wait 3s")).EndedWith(1).Errors,
            StringComparison.Ordinal
        );

        Assert.Single((await logctl.RunAsync("partitions move orders --cancel --execute -o jsonl")).Succeeded().Objects);
        Assert.DoesNotContain(
            "throttled",
            (await logctl.RunAsync("config describe topic/orders")).Succeeded().Output,
            StringComparison.Ordinal
        );
        (await logctl.RunAsync("partitions move orders --cancel --execute")).Failed(1, "None of these partitions is being reassigned.");
    }

    [Fact]
    public async Task A_stopped_cluster_can_be_passed_over()
    {
        var logctl = new Logctl("127.0.0.1:1,no..name:1");
        (await logctl.RunAsync("cluster drain 3- --execute --if-running --timeout 1")).Succeeded();
        (await logctl.RunAsync("cluster forget 3- --if-running --timeout 1 --execute")).Succeeded();
        (await logctl.RunAsync("cluster drain 3- --execute")).Failed(1, "No broker responds");
        (await logctl.RunAsync("cluster drain three")).Failed(2, "is not a node");
    }

    [Fact]
    public async Task A_cluster_that_does_not_respond_does_not_count_as_stopped()
    {
        using var silent = new TcpListener(IPAddress.Loopback, 0);
        silent.Start();
        (await new Logctl($"127.0.0.1:1,{silent.LocalEndpoint}").RunAsync("cluster drain 3- --execute --if-running --timeout 1")).Failed(
            1,
            "No broker responds"
        );

        await using var late = BrokerProcess.Create();
        using var waiting = new Logctl(late.Bootstrap).Start("cluster drain 3- --execute --if-running --timeout 60");
        Assert.StartsWith("Waiting for ", await waiting.StandardError.ReadLineAsync(), StringComparison.Ordinal);
        await late.StartAgainAsync();
        Assert.Contains("The cluster has no such nodes.", await waiting.StandardError.ReadToEndAsync(), StringComparison.Ordinal);
        await waiting.WaitForExitAsync();
        Assert.Equal(0, waiting.ExitCode);
    }

    [Fact]
    public async Task A_new_broker_gets_its_share()
    {
        await using var cluster = await BrokerCluster.StartAsync();
        var logctl = new Logctl(cluster.Bootstrap);
        (await logctl.RunAsync($"topics create orders --partitions {Partitions}")).Succeeded();
        (await logctl.RunAsync("produce orders", string.Concat(Enumerable.Range(0, 100).Select(i => $"{i}\n")))).Succeeded();
        await cluster.AddAsync();
        Assert.Equal([12, 12, 12, 0], await ReplicasAsync());
        (await logctl.RunAsync("rebalance --execute")).Succeeded();
        Assert.Equal([9, 9, 9, 9], await ReplicasAsync());
        Assert.Contains("Nothing has to move", (await logctl.RunAsync("rebalance")).Succeeded().Errors, StringComparison.Ordinal);
        Assert.Equal(
            [3, 3, 3, 3],
            (await logctl.RunAsync("cluster describe -o jsonl"))
                .Succeeded()
                .Objects.Select(broker => broker.GetProperty("leads").GetInt32())
        );
        Assert.Equal(100, (await logctl.RunAsync("consume orders")).Succeeded().Lines.Length);

        async Task<IEnumerable<int>> ReplicasAsync() =>
            (await logctl.RunAsync("rebalance -o jsonl")).Succeeded().Objects.Select(broker => broker.GetProperty("replicas").GetInt32());
    }

    /// <summary>The size of every ISR that a partition of the topic ever had.</summary>
    private static async Task<List<int>> IsrSizesAsync(BrokerProcess node, string topic)
    {
        var records = (await new Logctl().RunAsync($"log dump {node.DataDirectory}/__cluster_metadata-0 --decode -o jsonl"))
            .Succeeded()
            .Objects.Select(record => record.GetProperty("decoded").GetProperty("value"))
            .Where(record => record.TryGetProperty("topicId", out _))
            .ToList();
        var topicId = records
            .First(record => record.TryGetProperty("name", out var name) && name.ValueEquals(topic))
            .GetProperty("topicId")
            .GetString();
        return
        [
            .. records
                .Where(record =>
                    record.GetProperty("topicId").ValueEquals(topicId)
                    && record.TryGetProperty("isr", out var isr)
                    && isr.ValueKind == JsonValueKind.Array
                )
                .Select(record => record.GetProperty("isr").GetArrayLength()),
        ];
    }
}
