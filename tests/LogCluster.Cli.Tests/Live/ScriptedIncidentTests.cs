using System.Globalization;
using Confluent.Kafka;
using LogCluster.Cli.Tests.Support;

namespace LogCluster.Cli.Tests.Live;

/// <summary>
/// One fault after another on three real nodes. The logs, the metrics and <c>logctl health</c> must each name what happened.
/// </summary>
public sealed class ScriptedIncidentTests
{
    private const int Partitions = 6;

    /// <summary>The node whose second log directory is a small disk.</summary>
    private const int Small = 2;

    private static readonly HttpClient Http = new();

    private readonly int[] _ports = [Ports.Free(), Ports.Free(), Ports.Free()];

    [Fact]
    public async Task Logs_metrics_and_health_agree_on_each_fault()
    {
        await using var disk = await SmallDisk.CreateAsync();
        await using var cluster = await BrokerCluster.StartAsync(
            3,
            id =>
                [
                    $"logcluster.http.listener=127.0.0.1:{_ports[id - 1]}",
                    .. id == Small ? [$"log.dirs={{data}},{disk.Path}"] : Array.Empty<string>(),
                ],
            "offsets.topic.num.partitions=1",
            "logcluster.diagnosis.window.ms=2000",
            "group.initial.rebalance.delay.ms=0"
        );
        var logctl = new Logctl(cluster.Bootstrap);
        (await logctl.RunAsync($"topics create orders --partitions {Partitions}")).Succeeded();
        await ProduceAsync(cluster.Bootstrap, DateTime.UtcNow.AddHours(-1));
        (await logctl.RunAsync("health --wait 30s --disk-full 100")).Succeeded();

        await StallConsumerAsync(cluster, logctl);
        // Only root may mount a disk.
        if (disk.IsMounted)
            await FillDiskAsync(cluster, logctl, disk);
        var controller = await KillControllerAsync(cluster, logctl);
        await LoseMajorityAsync(cluster, logctl, controller);
    }

    /// <summary>The member continues with its heartbeats, but its application hangs.</summary>
    private async Task StallConsumerAsync(BrokerCluster cluster, Logctl logctl)
    {
        var config = new ConsumerConfig
        {
            BootstrapServers = cluster.Bootstrap,
            GroupId = "billing",
            AutoOffsetReset = AutoOffsetReset.Earliest,
            EnableAutoCommit = false,
            SessionTimeoutMs = 15_000,
            MaxPollIntervalMs = 35_000,
        };
        using var consumer = new ConsumerBuilder<Ignore, string>(config).SetLogHandler((_, _) => { }).Build();
        consumer.Subscribe("orders");
        consumer.Commit(consumer.Consume(Wait.DefaultTimeout));
        await logctl.UntilAsync("Stuck", "groups diagnose billing", "verdict");
        // The group is stuck after its one commit, and at the start of the other partitions.
        Assert.Matches("billing is stuck at offset [01] of orders-", (await logctl.RunAsync("health")).Output);
        await UntilSumAsync("logcluster_group_lag_records{group=\"billing\"}", sum => sum is > 0 and < Partitions * 2, 1, 2, 3);
        Assert.Equal(1, await SumAsync("logcluster_group_committed_offset{group=\"billing\"}", 1, 2, 3));
        await UntilLoggedAsync(cluster, "Group billing rebalanced in ", " left. Generation: 2, members: 0");
    }

    private async Task FillDiskAsync(BrokerCluster cluster, Logctl logctl, SmallDisk disk)
    {
        disk.Fill();
        await ProduceAsync(cluster.Bootstrap, DateTime.UtcNow);
        await UntilLoggedAsync(cluster, $"The disk of {disk.Path} is full");
        Assert.Contains($"{disk.Path} of broker {Small} is 100 % full", await ProblemsAsync(logctl, "disks"), StringComparison.Ordinal);
        Assert.InRange(await SumAsync($"logcluster_directory_free_bytes{{directory=\"{disk.Path}\"}}", Small), 0, 4 << 20);
        disk.MakeRoom();
        await UntilLoggedAsync(cluster, $"The disk of {disk.Path} has space again");
    }

    private async Task<int> KillControllerAsync(BrokerCluster cluster, Logctl logctl)
    {
        var controller = 0;
        for (var id = 1; id <= 3; id++)
            controller += id * (int)await SumAsync("logcluster_controller_active", id);
        await cluster.Nodes[controller - 1].KillAsync();
        int[] alive = [.. new[] { 1, 2, 3 }.Where(id => id != controller)];
        await UntilLoggedAsync(cluster, $"Broker {controller} is fenced: its connection broke");
        Assert.Contains(cluster.Nodes.SelectMany(node => node.Lines), line =>
            alive.Any(id => line.Contains($"Controller {id} was elected", StringComparison.Ordinal))
        );
        await UntilSumAsync("logcluster_controller_active", sum => sum == 1, alive);
        await UntilSumAsync("logcluster_brokers{state=\"fenced\"}", sum => sum == 2, alive);
        Assert.Contains($"broker {controller} ", await ProblemsAsync(logctl, "brokers"), StringComparison.Ordinal);
        return controller;
    }

    private async Task LoseMajorityAsync(BrokerCluster cluster, Logctl logctl, int dead)
    {
        var survivor = dead == 1 ? 2 : 1;
        await cluster.Nodes[6 - dead - survivor - 1].KillAsync();
        await UntilLoggedAsync(cluster, "No majority of controllers for ", " do not respond, and 2 of 3 are needed");
        Assert.Equal(0, await SumAsync("logcluster_controller_active", survivor));
        Assert.Contains(
            "there is no active controller: 1 of 3 respond",
            await ProblemsAsync(logctl, "controllers"),
            StringComparison.Ordinal
        );
    }

    /// <summary>Writes a record to each partition, twice.</summary>
    private static async Task ProduceAsync(string bootstrap, DateTime time)
    {
        using var producer = new ProducerBuilder<Null, string>(new ProducerConfig { BootstrapServers = bootstrap })
            .SetLogHandler((_, _) => { })
            .Build();
        for (var i = 0; i < Partitions * 2; i++)
            await producer.ProduceAsync(
                new Confluent.Kafka.TopicPartition("orders", i % Partitions),
                new() { Value = new string('x', 1_000), Timestamp = new Timestamp(time) }
            );
    }

    private static async Task<string> ProblemsAsync(Logctl logctl, string area)
    {
        var check = (await logctl.RunAsync("health --disk-full 99.9 -o jsonl"))
            .EndedWith(1)
            .Objects.Single(check => check.GetProperty("area").GetString() == area);
        return check.GetProperty("details").ToString();
    }

    private static Task UntilLoggedAsync(BrokerCluster cluster, params string[] parts) =>
        Wait.UntilAsync(
            () => cluster.Nodes.SelectMany(node => node.Lines).Any(line => parts.All(line.Contains)),
            () => string.Join('\n', cluster.Nodes.SelectMany(node => node.Lines)),
            goal: string.Join(" … ", parts)
        );

    /// <summary>Each node learns of a change at its own time.</summary>
    private Task UntilSumAsync(string series, Func<double, bool> isExpected, params int[] nodes) =>
        Wait.ForAsync(() => SumAsync(series, nodes), isExpected, goal: series);

    /// <summary>The sum of a series on these nodes; a node without it counts as 0.</summary>
    private async Task<double> SumAsync(string series, params int[] nodes)
    {
        var sum = 0d;
        foreach (var id in nodes)
        {
            var lines = (await Http.GetStringAsync($"http://127.0.0.1:{_ports[id - 1]}/metrics")).Split('\n');
            sum += lines
                .Where(line => line.StartsWith($"{series} ", StringComparison.Ordinal))
                .Sum(line => double.Parse(line[(series.Length + 1)..], CultureInfo.InvariantCulture));
        }

        return sum;
    }
}
