using System.Diagnostics;
using System.Globalization;
using LogCluster.LoadGenerator.RocketMq;

namespace LogCluster.LoadGenerator.Reports;

/// <summary>Compares RocketMQ's gRPC protocol with its Remoting protocol, on one LogCluster node.</summary>
internal sealed class GrpcSection(ReportOptions options) : Section("grpc", "Remoting")
{
    private const int Port = 26_092;
    private const int RemotingPort = Port + 10;
    private const int GrpcPort = Port + 11;

    private static string? Version => JarVersion(JavaBroker.RocketMqClassPath, "rocketmq-client");

    public override string? Missing => Version is null ? "RocketMQ was not found. Set ROCKETMQ_LIBS to the directory of its jars." : null;

    public override async Task<(string PeerVersion, List<Row> Rows)> MeasureAsync()
    {
        await using var node = new LogClusterBroker(options.Own.Server, Port)
        {
            Settings =
            [
                $"rocketmq.listeners=PLAINTEXT://127.0.0.1:{RemotingPort}",
                $"rocketmq.grpc.listeners=PLAINTEXT://127.0.0.1:{GrpcPort}",
            ],
        };
        await FirstProduce.TimeAsync(node.Start, Port);
        using var java = new JavaClient("RocketMq/RocketMqWorkloads.java", JavaBroker.RocketMqClassPath!);
        using var grpc = new GrpcLoad(GrpcPort);
        var comparison = new Comparison<Load>(options, grpc.RunAsync, RunRemotingAsync, ReportOptions.JvmWarmUpRounds);
        var rows = new List<Row>();
        foreach (var (inFlight, name) in new[] { (256, "256 in flight"), (1, "1 synchronous producer") })
        {
            rows.AddRange(
                await comparison.MeasureAsync(
                    (load, time) => MeasureAsync(node.ProcessId, () => load(inFlight, time)),
                    ($"{name}, messages/s", Target.AtLeast(1), figures => figures.PerSecond),
                    ($"{name}, CPU µs/message", Target.AtMost(1.5), figures => figures.CpuMicroseconds)
                )
            );
        }

        return (Version!, rows);

        async Task<int> RunRemotingAsync(int inFlight, TimeSpan time)
        {
            var response = await java.AskAsync(
                $"{RemotingPort} {(long)time.TotalMilliseconds} {(inFlight > 1 ? "async" : "sync")} {inFlight}"
            );
            return int.Parse(response.Split(' ')[0], CultureInfo.InvariantCulture);
        }
    }

    private static async Task<(double PerSecond, double CpuMicroseconds)> MeasureAsync(int processId, Func<Task<int>> run)
    {
        PageCache.Flush();
        var (cpuSeconds, clock) = (ProcessFigures.Of(processId).CpuSeconds, Stopwatch.StartNew());
        var count = await run();
        return (count / clock.Elapsed.TotalSeconds, (ProcessFigures.Of(processId).CpuSeconds - cpuSeconds) * 1e6 / count);
    }

    /// <summary>Sends and consumes for a duration, and returns the number of messages.</summary>
    private delegate Task<int> Load(int inFlight, TimeSpan duration);
}
