using System.Diagnostics;
using System.Globalization;

namespace LogCluster.LoadGenerator.Groups;

/// <summary>
/// Many members join one group of the consumer protocol at once, with the default intervals. Measures the time until the group is stable,
/// the broker's CPU, and the latencies of other groups in the same shard, whose CPU is included. Prints Markdown.
/// </summary>
internal static class RebalanceSuite
{
    private const int Port = 21_392;
    private const int Topics = 10;

    /// <summary>The first round includes the warm-up of the JVM.</summary>
    private const int Rounds = 3;
    private const int ProbeIntervalMs = 50;
    private static readonly string[] Settings = ["offsets.topic.num.partitions=1"];

    /// <summary>The arguments are the numbers of members and partitions, by default 1000 and 10000.</summary>
    public static async Task<int> RunAsync(SuiteOptions options, string[] args)
    {
        var members = args.Length > 0 ? int.Parse(args[0], CultureInfo.InvariantCulture) : 1_000;
        var partitions = (args.Length > 1 ? int.Parse(args[1], CultureInfo.InvariantCulture) : 10_000) / Topics * Topics;
        Console.WriteLine($"{members} members, {partitions} partitions in {Topics} topics\n");
        Console.WriteLine("| broker | round | stable after, s | CPU s | other heartbeats | other commits |\n|---|---|---|---|---|---|");
        await using (var ours = new LogClusterBroker(options.Server, Port) { Settings = Settings })
            await MeasureAsync(ours, members, partitions);
        if (options.KafkaDirectory is { } scripts)
        {
            await using var kafka = new KafkaBroker(scripts, Port + 100) { Settings = Settings };
            await MeasureAsync(kafka, members, partitions);
        }

        return 0;
    }

    private static async Task MeasureAsync(Broker broker, int count, int partitions)
    {
        broker.Start();
        await FirstProduce.TimeAsync(() => { }, broker.Port);
        using var client = await GroupClient.ConnectAsync(broker.Port);
        await client.PrepareAsync(1);
        var topics = Enumerable.Range(0, Topics).Select(index => $"wide-{index}").ToList();
        foreach (var topic in topics)
            await client.PrepareAsync(partitions / Topics, topic);
        for (var round = 1; round <= Rounds; round++)
        {
            var members = new List<BareConsumer>();
            for (var i = 0; i < count; i++)
                members.Add(new BareConsumer(await GroupClient.ConnectAsync(broker.Port), $"large-{round}", topics));
            await UntilIdleAsync(broker);
            Console.WriteLine($"| {broker.Name} | {round} | {await RebalanceAsync(broker, client, members, partitions)} |");
            await Task.WhenAll(members.Select(member => member.LeaveAsync()));
            members.ForEach(member => member.Dispose());
        }
    }

    /// <summary>Brokers create logs in the background, which must not count as a cost of the rebalance.</summary>
    private static async Task UntilIdleAsync(Broker broker)
    {
        const double IdleCpuSeconds = 0.1;
        for (var clock = Stopwatch.StartNew(); clock.Elapsed < Wait.LongTimeout; )
        {
            var before = broker.Figures.CpuSeconds;
            await Task.Delay(TimeSpan.FromSeconds(2));
            if (broker.Figures.CpuSeconds - before < IdleCpuSeconds)
                return;
        }

        throw new TimeoutException($"{broker.Name} did not become idle.");
    }

    private static async Task<string> RebalanceAsync(Broker broker, GroupClient client, List<BareConsumer> members, int partitions)
    {
        using var probe = new BareConsumer(await GroupClient.ConnectAsync(broker.Port), "probe", [GroupClient.Topic]);
        await probe.HeartbeatAsync();
        using var stop = new CancellationTokenSource();
        var (beats, commits, before, clock) = (new Latencies(), new Latencies(), broker.Figures.CpuSeconds, Stopwatch.StartNew());
        var running = members.ConvertAll(member => Task.Run(() => member.RunAsync(stop.Token)));
        while (!IsStable(members, partitions) && !running.Exists(task => task.IsFaulted))
        {
            if (clock.Elapsed > Wait.LongTimeout)
                throw new TimeoutException($"The group did not become stable on {broker.Name}.");
            await Task.WhenAll(
                beats.TimeAsync(probe.HeartbeatAsync),
                commits.TimeAsync(() => client.CommitAsync("committer", 1, commits.Count)),
                Task.Delay(ProbeIntervalMs)
            );
        }

        var cells = $"{clock.Elapsed.TotalSeconds:F1} | {broker.Figures.CpuSeconds - before:F2} | {beats} | {commits}";
        await stop.CancelAsync();
        await Task.WhenAll([.. running, probe.LeaveAsync()]);
        return cells;
    }

    private static bool IsStable(List<BareConsumer> members, int partitions) =>
        members.TrueForAll(member => member.Epoch == members[0].Epoch && member.PartitionCount >= partitions / members.Count)
        && members.Sum(member => member.PartitionCount) == partitions;
}
