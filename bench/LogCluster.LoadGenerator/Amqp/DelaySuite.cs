using System.Diagnostics;
using System.Globalization;
using LogCluster.Harness.Clients;
using LogCluster.LoadGenerator.Clusters;
using RabbitMQ.Client;

namespace LogCluster.LoadGenerator.Amqp;

/// <summary>Measures TTL, delays and priorities in AMQP. Prints Markdown.</summary>
internal static class DelaySuite
{
    private const int BodyBytes = 100;
    private const int DelayMs = 500;
    private const int WarmUpMs = 500;
    private const int QuietMs = 3_000;
    private const int DayMs = 86_400_000;
    private const string Target = "target";
    private const string Exchange = "later";

    private static readonly int[] NodeCounts = [1, 3];

    /// <param name="args">The name of one measure, and its size; nothing for all.</param>
    public static async Task<int> RunAsync(string server, string[] args)
    {
        (string Name, int Size, Func<string, int, Task> RunAsync)[] measures =
        [
            ("lateness", 8, MeasureLatenessAsync),
            ("expiries", 1_000_000, MeasureExpiriesAsync),
            ("priority", 3_000_000, MeasurePriorityAsync),
            ("pending", 20_000_000, MeasurePendingAsync),
        ];
        Console.WriteLine("| measure | result |\n|---|---|");
        foreach (var measure in args is [var name, ..] ? [measures.Single(one => one.Name == name)] : measures)
            await measure.RunAsync(server, args is [_, var size] ? int.Parse(size, CultureInfo.InvariantCulture) : measure.Size);
        return 0;
    }

    private static async Task MeasureLatenessAsync(string server, int seconds)
    {
        foreach (var nodeCount in NodeCounts)
        {
            await using var cluster = AmqpSuite.Start(server, nodeCount);
            var load = new DelayLoad(await AmqpSuite.ReachAsync(cluster));
            await MeasureTtlAsync($"nodes: {nodeCount}", load);
            await load.DeclareDelayedAsync(Exchange, Target);
            await MeasureAsync($"nodes: {nodeCount}, x-delay", load, Delayed(DelayMs));
        }

        if (RabbitNode.Executable is not { } executable)
            return;
        await using var rabbit = new RabbitNode(executable, RabbitCluster.Port);
        await (await rabbit.ConnectAsync()).DisposeAsync();
        await MeasureTtlAsync("RabbitMQ", new(new([rabbit.Port], [rabbit.ProcessId])));

        async Task MeasureTtlAsync(string broker, DelayLoad load)
        {
            await load.DeclareAsync(Target, "quorum");
            await load.DeclareAsync("waiting", "quorum", [("x-message-ttl", DelayMs), .. DeadLettersTo(Target)]);
            await MeasureAsync($"{broker}, TTL", load, AmqpSocket.Template("waiting", BodyBytes));
        }

        async Task MeasureAsync(string name, DelayLoad load, AmqpTemplate message)
        {
            await load.ProbeAsync(message, Target, () => Task.Delay(WarmUpMs));
            var latencies = await load.ProbeAsync(message, Target, () => Task.Delay(TimeSpan.FromSeconds(seconds)));
            Say(name, $"late by {Percentiles(latencies, DelayMs)}");
        }
    }

    private static async Task MeasureExpiriesAsync(string server, int count)
    {
        foreach (var nodeCount in NodeCounts)
        {
            await MeasureExpiriesAsync(server, nodeCount, count, hasDeadLetters: false);
            await MeasureExpiriesAsync(server, nodeCount, count, hasDeadLetters: true);
        }
    }

    /// <summary>Expired messages wait behind one without a TTL. When a client takes that one, all are due at once.</summary>
    private static async Task MeasureExpiriesAsync(string server, int nodeCount, int count, bool hasDeadLetters)
    {
        const string Expiring = "expiring";
        const string Dead = "dead";
        const int PollMs = 100;
        await using var cluster = AmqpSuite.Start(server, nodeCount);
        var load = new DelayLoad(await AmqpSuite.ReachAsync(cluster));
        var probe = AmqpSocket.Template(Target, BodyBytes);
        await load.DeclareAsync(Target, "quorum");
        await load.DeclareAsync(Dead, "quorum");
        await load.DeclareAsync(Expiring, "quorum", hasDeadLetters ? DeadLettersTo(Dead) : []);
        await load.FillAsync(1, AmqpSocket.Template(Expiring, BodyBytes));
        await load.FillAsync(count, AmqpSocket.Template(Expiring, BodyBytes, ttlMs: 1));
        await load.ProbeAsync(probe, Target, () => Task.Delay(WarmUpMs));
        var quiet = await load.ProbeAsync(probe, Target, () => Task.Delay(QuietMs));
        await load.CallAsync(async channel =>
        {
            if (await channel.MessageCountAsync(Expiring) != count + 1)
                throw new InvalidOperationException("Messages have left before the measure.");
            var (clock, cpuBefore) = (Stopwatch.StartNew(), cluster.CpuSeconds);
            var busy = await load.ProbeAsync(probe, Target, () => ExpireAsync(channel));
            Say(
                $"nodes: {nodeCount}, {count:N0} expiries, {await channel.MessageCountAsync(Dead):N0} dead letters",
                $"{clock.Elapsed.TotalSeconds:F1} s, {cluster.CpuSeconds - cpuBefore:F1} s of CPU; "
                    + $"another queue takes {Percentiles(busy)} instead of {Percentiles(quiet)}"
            );
        });

        static async Task ExpireAsync(IChannel channel)
        {
            using var timeout = new CancellationTokenSource(Wait.LongTimeout);
            await channel.BasicGetAsync(Expiring, autoAck: true, timeout.Token);
            while (await channel.MessageCountAsync(Expiring, timeout.Token) > 0)
                await Task.Delay(PollMs, timeout.Token);
        }
    }

    private static async Task MeasurePriorityAsync(string server, int count)
    {
        const byte Urgent = 9;
        await using var node = AmqpSuite.Start(server, 1);
        var load = new DelayLoad(await AmqpSuite.ReachAsync(node));
        await load.DeclareAsync(Target, "classic", ("x-max-priority", (int)Urgent));
        await load.FillAsync(
            count,
            [.. Enumerable.Range(0, Urgent).Select(low => AmqpSocket.Template(Target, BodyBytes, priority: (byte)low))]
        );
        await PassAroundKillAsync(node, "an urgent message", AmqpSocket.Template(Target, BodyBytes, priority: Urgent), () =>
            load.CallAsync(async channel => Say("backlog", $"{await channel.MessageCountAsync(Target):N0}"))
        );
    }

    private static async Task MeasurePendingAsync(string server, int count)
    {
        const int DistinctDelays = 10_000;
        await using var node = AmqpSuite.Start(server, 1);
        var load = new DelayLoad(await AmqpSuite.ReachAsync(node));
        await load.DeclareAsync(Target, "quorum");
        await load.DeclareDelayedAsync(Exchange, Target);
        var clock = Stopwatch.StartNew();
        await load.FillAsync(count, [.. Enumerable.Range(0, DistinctDelays).Select(_ => Delayed(Random.Shared.Next(DayMs, 10 * DayMs)))]);
        Say($"{count:N0} delays of 1 to 10 days", $"confirmed in {clock.Elapsed.TotalSeconds:F0} s");
        var logctl = new Tool(Path.GetFullPath($"{server}/../../logctl/logctl"), "exchanges", "describe", "-b", node.Bootstrap);
        await PassAroundKillAsync(node, $"a delay of {DelayMs} ms", Delayed(DelayMs), async () =>
            Say("logctl exchanges describe", (await logctl.OutputAsync()).Trim().ReplaceLineEndings("<br>"))
        );
    }

    private static async Task PassAroundKillAsync(NodeCluster node, string name, AmqpTemplate message, Func<Task> sayCount)
    {
        await PassAsync("the last confirm");
        node.Kill(1);
        node.Start(1);
        await PassAsync("kill -9");

        async Task PassAsync(string since)
        {
            var clock = Stopwatch.StartNew();
            var load = new DelayLoad(await AmqpSuite.ReachAsync(node));
            var connectedMs = clock.ElapsedMilliseconds;
            var (firstMs, nextMs) = (await load.PassAsync(message, Target), await load.PassAsync(message, Target));
            var figures = node.FiguresOf(1);
            Say(
                $"{name}, {connectedMs:N0} ms after {since}",
                $"arrives in {firstMs:N0} ms, the next in {nextMs:N0} ms; "
                    + $"{figures.ResidentMegabytes:F0} MB, {figures.PeakMegabytes:F0} at the peak"
            );
            await sayCount();
        }
    }

    private static AmqpTemplate Delayed(int delayMs) => AmqpSocket.Template(Target, BodyBytes, Exchange, delayMs);

    private static (string, object?)[] DeadLettersTo(string queue) =>
        [("x-dead-letter-exchange", ""), ("x-dead-letter-routing-key", queue)];

    private static string Percentiles(Latencies times, int lessMs = 0) =>
        $"{times.At(0.5) - lessMs:F1}, {times.At(0.99) - lessMs:F1}, {times.At(1) - lessMs:F1} ms (median, 99 %, longest of {times.Count})";

    private static void Say(string measure, string result) => Console.WriteLine($"| {measure} | {result} |");
}
