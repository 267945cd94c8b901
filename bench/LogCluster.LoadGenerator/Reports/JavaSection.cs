using System.Globalization;

namespace LogCluster.LoadGenerator.Reports;

/// <summary>Compares one node with a JVM broker. One Java load program serves all brokers, so that they share its compiled code.</summary>
/// <param name="listenersSetting">The setting that enables the peer's protocol on our node.</param>
internal abstract class JavaSection(ReportOptions options, string name, string peer, string listenersSetting) : Section(name, peer)
{
    protected const int PeerPort = 26_400;
    private const int Port = 26_092;

    /// <summary>The distance from a node's Kafka port to the port of the peer's protocol.</summary>
    private const int ProtocolPortStep = 10;

    /// <param name="workloads">
    /// The line for the load program, the name of its row, and that row's target. The row shows the throughput, or the latency if the
    /// target is an upper limit. The first workload also gets a CPU row.
    /// </param>
    /// <param name="memoryTarget">The target for the resident memory after all workloads.</param>
    protected async Task<List<Row>> CompareAsync(
        JavaBroker broker,
        JavaClient client,
        (string Line, string Name, Target Target)[] workloads,
        Target memoryTarget
    )
    {
        await using var node = await StartAsync(options.Own, Port);
        var (own, other) = (EndpointOf(node), new Endpoint(PeerPort, broker.ProcessIds));
        var comparison = new Comparison<Endpoint>(options, own, other, ReportOptions.JvmWarmUpRounds);
        var rows = new List<Row>();
        foreach (var (line, workload, target) in workloads)
        {
            List<(string, Target, Func<Figures, double>)> metrics = target.IsLowerBetter
                ? [($"{workload}, median latency, ms", target, figures => figures.LatencyMs)]
                : [($"{workload}, messages/s", target, figures => figures.PerSecond)];

            // Other workloads complete too few messages for the resolution of the CPU clock, or include their setup.
            if (line == workloads[0].Line)
                metrics.Add(($"{workload}, CPU µs/message", Target.AtMost(0.5), figures => figures.CpuMicroseconds));
            rows.AddRange(await comparison.MeasureAsync((endpoint, time) => RunAsync(client, endpoint, line, time), [.. metrics]));
        }

        return [.. rows, new("memory afterwards, MB", memoryTarget, [own.ResidentMegabytes], [other.ResidentMegabytes])];
    }

    private async Task<LogClusterBroker> StartAsync(Build build, int port)
    {
        var node = new LogClusterBroker(build.Server, port)
        {
            Settings = [$"{listenersSetting}=PLAINTEXT://127.0.0.1:{port + ProtocolPortStep}"],
        };
        try
        {
            await FirstProduce.TimeAsync(node.Start, port);
            return node;
        }
        catch
        {
            await node.DisposeAsync();
            throw;
        }
    }

    private static Endpoint EndpointOf(LogClusterBroker node) => new(node.Port + ProtocolPortStep, [node.ProcessId]);

    private static async Task<Figures> RunAsync(JavaClient client, Endpoint endpoint, string line, TimeSpan time)
    {
        PageCache.Flush();
        var cpuSeconds = endpoint.CpuSeconds;
        var response = await client.AskAsync($"{endpoint.Port} {(long)time.TotalMilliseconds} {line}");
        var numbers = Array.ConvertAll(response.Split(' '), number => double.Parse(number, CultureInfo.InvariantCulture));
        var (messages, elapsedMs, latencyMicroseconds) = (numbers[0], numbers[1], numbers.ElementAtOrDefault(2));
        return new(messages * 1e3 / elapsedMs, (endpoint.CpuSeconds - cpuSeconds) * 1e6 / messages, latencyMicroseconds / 1e3);
    }

    private sealed record Endpoint(int Port, int[] ProcessIds)
    {
        public double CpuSeconds => ProcessIds.Sum(id => ProcessFigures.Of(id).CpuSeconds);

        public double ResidentMegabytes => ProcessIds.Sum(id => ProcessFigures.Of(id).ResidentMegabytes);
    }

    private sealed record Figures(double PerSecond, double CpuMicroseconds, double LatencyMs);
}

/// <summary>Compares with Apache RocketMQ, through its Java client.</summary>
internal sealed class RocketMqSection(ReportOptions options) : JavaSection(options, "rocketmq", "RocketMQ", "rocketmq.listeners")
{
    private static string? Version => JarVersion(JavaBroker.RocketMqClassPath, "rocketmq-broker");

    public override string? Missing => Version is null ? "RocketMQ was not found. Set ROCKETMQ_LIBS to the directory of its jars." : null;

    public override async Task<(string PeerVersion, List<Row> Rows)> MeasureAsync()
    {
        using var broker = await JavaBroker.StartRocketMqAsync(JavaBroker.RocketMqClassPath!, PeerPort);
        using var client = new JavaClient("RocketMq/RocketMqWorkloads.java", JavaBroker.RocketMqClassPath!);
        (string, string, Target)[] workloads =
        [
            ("async 256", "256 in flight", Target.AtLeast(1)),
            ("sync 1", "1 synchronous producer", Target.AtLeast(1)),
            ("transactional 8", "8 transactional producers", Target.AtLeast(1)),
            ("ordered 16", "16 ordered producers", Target.AtLeast(1)),
            ("batch 100", "batches of 100", Target.AtLeast(1)),
            ("backlog 100", "draining a backlog", Target.AtLeast(1)),
            ("paced 200", "200 messages/s to 64 queues", Target.AtMost(1)),
        ];
        return (Version!, await CompareAsync(broker, client, workloads, Target.AtMost(0.2)));
    }
}

/// <summary>Compares with Apache Artemis, through Qpid JMS.</summary>
internal sealed class ArtemisSection(ReportOptions options) : JavaSection(options, "artemis", "Artemis", "amqp.listeners")
{
    private static string ClientClassPath => Environment.GetEnvironmentVariable("JMS_CLASSPATH") ?? "artifacts/jms/dependency/*";

    private static string? Version => JarVersion(JavaBroker.ArtemisClassPath, "artemis-amqp-protocol");

    public override string? Missing =>
        Version is null ? "Artemis was not found. Set ARTEMIS_CLASSPATH to its jars."
        : JarVersion(ClientClassPath, "qpid-jms-client") is null
            ? "Qpid JMS was not found. Run mvn -f docs/examples/amqp10, or set JMS_CLASSPATH."
        : null;

    public override async Task<(string PeerVersion, List<Row> Rows)> MeasureAsync()
    {
        using var broker = await JavaBroker.StartArtemisAsync(JavaBroker.ArtemisClassPath!, PeerPort);
        using var client = new JavaClient("Jms/JmsWorkloads.java", ClientClassPath);
        (string, string, Target)[] workloads =
        [
            ("send 1000", "1,000 in flight", Target.AtLeast(1)),
            ("send 1", "1 synchronous producer", Target.AtLeast(1)),
            ("transacted 100", "100 per transaction", Target.AtLeast(1)),
            ("transacted 1", "1 per transaction", Target.AtLeast(1)),
        ];
        return (Version!, await CompareAsync(broker, client, workloads, Target.AtMost(0.33)));
    }
}
