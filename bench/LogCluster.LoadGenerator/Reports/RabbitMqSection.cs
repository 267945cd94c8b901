using System.Text;
using LogCluster.LoadGenerator.Amqp;

namespace LogCluster.LoadGenerator.Reports;

/// <summary>Compares with RabbitMQ: quorum queues on three nodes, and the workloads of <see cref="ShapeSuite"/> on one node.</summary>
internal sealed class RabbitMqSection(ReportOptions options) : Section("rabbitmq", "RabbitMQ")
{
    private const string QueueType = "quorum";
    private const int SmallBytes = 100;

    public override string? Missing => RabbitNode.Executable is null ? "rabbitmq-server was not found. Add it to the PATH." : null;

    public override async Task<(string PeerVersion, List<Row> Rows)> MeasureAsync()
    {
        var rows = await MeasureClusterAsync();
        await using var rabbit = await RabbitCluster.StartAsync(1);
        var comparison = new Comparison<ShapeSuite.Runner>(
            options,
            ShapeSuite.OnNewNode(options.Own.Server),
            ShapeSuite.On(rabbit.Brokers),
            peerWarmUpRounds: 1
        );
        foreach (var shape in ShapeSuite.Shapes)
            rows.AddRange(
                await comparison.MeasureAsync((run, time) => run(shape, time), (shape.Name, shape.Target, round => round.PerSecond))
            );
        await using var connection = await rabbit.Nodes[0].ConnectAsync();
        return (Encoding.UTF8.GetString((byte[])connection.ServerProperties!["version"]!), rows);
    }

    private async Task<List<Row>> MeasureClusterAsync()
    {
        await using var rabbit = await RabbitCluster.StartAsync(3);
        await using var cluster = AmqpSuite.Start(options.Own.Server, 3);
        var brokers = await AmqpSuite.ReachAsync(cluster);
        var (own, peer) = (new AmqpLoad(brokers, QueueType), new AmqpLoad(rabbit.Brokers, QueueType));
        var comparison = new Comparison<AmqpLoad>(options, own, peer, peerWarmUpRounds: 1);
        return
        [
            new("3 nodes: idle memory, MB/node", Target.AtMost(0.33), [brokers.ResidentMegabytes], [rabbit.Brokers.ResidentMegabytes]),
            .. await comparison.MeasureAsync(
                (load, time) => (load with { Measured = time }).StreamAsync(queueCount: 1, SmallBytes),
                ("3 nodes: confirmed messages/s", Target.AtLeast(3), figures => figures.PerSecond),
                ("3 nodes: CPU µs/message", Target.Lower, figures => figures.CpuMicroseconds)
            ),
            .. await comparison.MeasureAsync(
                (load, time) => (load with { Measured = time }).CallAsync(isDurable: true),
                ("3 nodes: request/reply median, ms", Target.AtMost(1), latencies => latencies.At(0.5))
            ),
            new("3 nodes: failover, s", Target.AtMost(1), [await own.FailOverAsync()], [await peer.FailOverAsync()]),
        ];
    }
}
