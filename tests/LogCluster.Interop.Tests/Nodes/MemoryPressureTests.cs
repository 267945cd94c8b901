using System.Globalization;
using System.Text.RegularExpressions;
using Xunit.Abstractions;

namespace LogCluster.Interop.Nodes;

/// <summary>A node with 1 GiB slows its clients down and survives while they compete for all of its memory pools.</summary>
public sealed partial class MemoryPressureTests(ITestOutputHelper output)
{
    /// <summary>The heap limit that .NET chooses in a container with 1 GiB, in hexadecimal.</summary>
    private const string HeapLimit = "DOTNET_GCHeapHardLimit=30000000";

    private static readonly string[] Exhausted =
    [
        "requests in memory",
        "responses not yet sent",
        "requests from gateways",
        "responses to the gateway",
        "AMQP publishes",
        "AMQP 1.0 transfers",
        "AMQP batches",
        "AMQP deliveries",
        "RocketMQ deliveries",
        "exchanges",
        "downloads from the bucket",
        "backup",
        "groups",
    ];

    [Fact]
    [Trait("Category", "Long")]
    public async Task A_node_with_one_gibibyte_survives_pressure_on_all_pools()
    {
        var (ports, controller, http) = (new PressurePorts(), Ports.Free(), Ports.Free());
        var storage = Directory.CreateTempSubdirectory("logcluster-pressure-");
        string[] common =
        [
            $"logcluster.cluster.id={BrokerCluster.ClusterId}",
            $"controller.quorum.voters=1@127.0.0.1:{controller}",
            "controller.listener.names=CONTROLLER",
            "listener.security.protocol.map=PLAINTEXT:PLAINTEXT,ONE:PLAINTEXT,CONTROLLER:PLAINTEXT",
            "logcluster.gateway.listeners=ONE",
            "message.max.bytes=8000000",
            "offsets.topic.num.partitions=1",
            "share.coordinator.state.topic.num.partitions=1",
            "log.initial.task.delay.ms=0",
            "log.retention.check.interval.ms=1000",
            $"logcluster.remote.log.storage.url={storage.CreateSubdirectory("tiered")}",
            $"logcluster.backup.url={storage.CreateSubdirectory("backup")}",
            "logcluster.backup.lag.ms=10000",
        ];
        await using var node = BrokerProcess.CreateThrough(
            ["env", HeapLimit],
            [
                .. common,
                "node.id=1",
                $"listeners=PLAINTEXT://127.0.0.1:{ports.Kafka},ONE://127.0.0.1:{ports.Gateway},CONTROLLER://127.0.0.1:{controller}",
                $"amqp.listeners=PLAINTEXT://127.0.0.1:{ports.Amqp}",
                $"rocketmq.listeners=PLAINTEXT://127.0.0.1:{ports.RocketMq}",
                $"schema.registry.listener=127.0.0.1:{ports.Registry}",
                $"logcluster.http.listener=127.0.0.1:{http}",
            ]
        );
        await using var peer = BrokerProcess.Create([
            .. common,
            "node.id=2",
            "process.roles=broker",
            $"listeners=PLAINTEXT://127.0.0.1:{ports.PeerKafka},ONE://127.0.0.1:{ports.PeerGateway}",
            "schema.registry.listener=127.0.0.1:0",
        ]);
        using var client = new HttpClient();
        using var load = new MemoryPressure(ports, client);
        try
        {
            await node.StartAgainAsync();
            await load.CreateLocalAsync();
            await peer.StartAgainAsync();
            await load.CreateReplicatedAsync();

            // Buffers compete with each other first, and then with stored state that never yields its memory.
            await load.RunTrafficAsync(incompleteCount: 40);
            await CheckAsync();
            await load.FillStateAsync();
            await CheckAsync();
            await load.RunTrafficAsync(incompleteCount: 8);
            var metrics = await CheckAsync();

            Assert.All(Exhausted, pool => Assert.Matches($"logcluster_budget_shortages_total{{budget=\"{pool}\"}} [1-9]", metrics));
            await BrokerCluster.InSyncAsync(node);
        }
        finally
        {
            output.WriteLine(string.Join('\n', node.Lines.Where(line => !line.Contains("[audit", StringComparison.Ordinal)).TakeLast(60)));
            await Task.WhenAll(new[] { node, peer }.Where(one => !one.HasEnded).Select(one => one.KillAsync()));
            storage.Delete(recursive: true);
        }

        async Task<string> CheckAsync()
        {
            var metrics = await client.GetStringAsync(new Uri($"http://127.0.0.1:{http}/metrics"));
            var peak = PeakKilobytes().Match(await File.ReadAllTextAsync($"/proc/{node.ProcessId}/status")).Value;
            output.WriteLine($"Peak resident memory: {peak} kB\n{string.Join('\n', MemorySeries().Matches(metrics))}");
            Assert.DoesNotMatch(@"OutOfMemory|not enough memory|\bfenced\b", string.Join('\n', node.Lines));
            Assert.DoesNotMatch("logcluster_failures_total.*} [1-9]", metrics);
            Assert.InRange(long.Parse(peak, CultureInfo.InvariantCulture), 0, 1 << 20);
            return metrics;
        }
    }

    [GeneratedRegex(@"(?<=VmHWM:\s+)\d+")]
    private static partial Regex PeakKilobytes();

    [GeneratedRegex(@"(?<=\nlogcluster_)(?:memory|budget_taken|budget_shortages).* [1-9]\d*(?=\n)")]
    private static partial Regex MemorySeries();
}
