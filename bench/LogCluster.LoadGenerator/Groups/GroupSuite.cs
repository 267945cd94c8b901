using System.Diagnostics;
using System.Globalization;

namespace LogCluster.LoadGenerator.Groups;

/// <summary>
/// Measures the cost of many groups, and of one large group. The heartbeats of a member in another group show whether the broker stays
/// responsive. Prints Markdown.
/// </summary>
internal static class GroupSuite
{
    private const int Port = 21_292;
    private const int Partitions = 10;
    private const int Connections = 32;
    private const string Probe = "probe";
    private static readonly TimeSpan ProbeInterval = TimeSpan.FromMilliseconds(10);

    /// <param name="server">The executable of the node.</param>
    /// <param name="args">The number of groups and members, by default 10000 and 500.</param>
    public static async Task<int> RunAsync(string server, string[] args)
    {
        var groups = args.Length > 0 ? int.Parse(args[0], CultureInfo.InvariantCulture) : 10_000;
        var members = args.Length > 1 ? int.Parse(args[1], CultureInfo.InvariantCulture) : 500;
        Console.WriteLine(
            $"{DateTime.UtcNow:yyyy-MM-dd HH:mm} UTC, {Environment.ProcessorCount} cores, "
                + $"load {File.ReadAllText("/proc/loadavg").Split(' ')[0]}"
        );
        await using var broker = new LogClusterBroker(server, Port);
        broker.Start();
        await FirstProduce.TimeAsync(() => { }, Port);
        using (var client = await GroupClient.ConnectAsync(Port))
            await client.PrepareAsync(Partitions);
        Print($"resident memory before: {broker.Figures.ResidentMegabytes:F0} MB");

        await ManyGroupsAsync(broker, groups);
        await OneGroupAsync(broker, members);
        await InspectAsync(broker, Path.Combine(server, "../../logctl/logctl"), groups);
        await RestartAsync(broker, groups);
        return 0;
    }

    private static async Task ManyGroupsAsync(LogClusterBroker broker, int groups)
    {
        var commits = new Latencies();
        var fetches = new Latencies();
        var before = broker.Figures;
        var clock = Stopwatch.StartNew();
        var beats = await ProbedAsync(async () =>
        {
            await InParallelAsync(groups, (client, group) => commits.TimeAsync(() => client.CommitAsync(Name(group), Partitions, group)));
            Print($"{groups} groups commit {Partitions} partitions each: {groups / clock.Elapsed.TotalSeconds:F0} commits/s; {commits}");
            clock.Restart();
            await InParallelAsync(groups, (client, group) => fetches.TimeAsync(() => CheckedAsync(client, group)));
            Print($"{groups} groups fetch them: {groups / clock.Elapsed.TotalSeconds:F0} fetches/s; {fetches}");
        });
        Print($"heartbeats of another group meanwhile: {beats}");
        using var client = await GroupClient.ConnectAsync(Port);
        var lists = new Latencies();
        var listed = 0;
        for (var i = 0; i < 10; i++)
            listed = await lists.TimeAsync(client.ListAsync);
        Print($"listing {listed} groups: {lists}");
        var after = broker.Figures;
        Print($"broker: {after.CpuSeconds - before.CpuSeconds:F1} CPU s, resident memory {after.ResidentMegabytes:F0} MB");
    }

    /// <summary>Every group is behind, each at another offset.</summary>
    private static async Task InspectAsync(LogClusterBroker broker, string logctl, int groups)
    {
        await TimeAsync(
            $"produce {GroupClient.Topic} --key-separator :",
            string.Concat(Enumerable.Range(0, 2 * groups * Partitions).Select(number => $"{number}:{number:D100}\n"))
        );
        foreach (var typed in new[] { "offsets lag --total", "offsets lag --total -o csv", "offsets lag", "groups diagnose" })
            Print($"logctl {typed}: {(await TimeAsync(typed)).TotalSeconds:F2} s");
        for (var minute = 1; minute <= 2; minute++)
        {
            var before = broker.Figures;
            var beats = await ProbedAsync(() => Task.Delay(TimeSpan.FromMinutes(1)));
            Print(
                $"verdicts in minute {minute}: {broker.Figures.CpuSeconds - before.CpuSeconds:F1} CPU s, "
                    + $"resident memory {broker.Figures.ResidentMegabytes:F0} MB; heartbeats: {beats}"
            );
        }

        async Task<TimeSpan> TimeAsync(string typed, string input = "")
        {
            var clock = Stopwatch.StartNew();
            using var process = Process.Start(
                new ProcessStartInfo(Path.GetFullPath(logctl), $"{typed} -b 127.0.0.1:{Port}")
                {
                    UseShellExecute = false,
                    RedirectStandardInput = true,
                    RedirectStandardOutput = true,
                }
            )!;
            await process.StandardInput.WriteAsync(input);
            process.StandardInput.Close();
            await process.StandardOutput.BaseStream.CopyToAsync(Stream.Null);
            await process.WaitForExitAsync();
            return process.ExitCode == 0 ? clock.Elapsed : throw new InvalidOperationException($"logctl {typed} failed");
        }
    }

    private static async Task<long> CheckedAsync(GroupClient client, int group)
    {
        var sum = await client.FetchAsync(Name(group));
        return sum == (long)group * Partitions
            ? sum
            : throw new InvalidOperationException($"{Name(group)} has {sum} in sum, not {(long)group * Partitions}");
    }

    private static async Task OneGroupAsync(LogClusterBroker broker, int members)
    {
        var clients = new List<GroupClient>();
        for (var i = 0; i < members; i++)
            clients.Add(await GroupClient.ConnectAsync(Port));
        var joins = new Latencies();
        var before = broker.Figures;
        var clock = Stopwatch.StartNew();
        var generation = 0;
        var beats = await ProbedAsync(async () =>
        {
            var joined = await Task.WhenAll(clients.Select(client => client.JoinUntilAsync("large", members, joins)));
            generation = joined.Max(member => member.Generation);
        });
        Print(
            $"{members} members join one group at once: stable with all of them after {clock.Elapsed.TotalMilliseconds:F0} ms, "
                + $"in generation {generation}; joins: {joins}"
        );
        Print($"heartbeats of another group meanwhile: {beats}");
        Print($"broker: {broker.Figures.CpuSeconds - before.CpuSeconds:F1} CPU s");
        clients.ForEach(client => client.Dispose());
    }

    private static async Task RestartAsync(LogClusterBroker broker, int groups)
    {
        broker.Restart();
        var clock = Stopwatch.StartNew();
        await FirstProduce.TimeAsync(() => { }, Port);
        using var client = await GroupClient.ConnectAsync(Port);
        await client.PrepareAsync(Partitions);
        var served = clock.Elapsed;
        await CheckedAsync(client, groups - 1);
        Print($"after a restart all groups are served again {served.TotalMilliseconds:F0} ms after the start of the process");
    }

    /// <summary>Runs the work while a member of another group sends heartbeats. Returns their latencies.</summary>
    private static async Task<Latencies> ProbedAsync(Func<Task> work)
    {
        using var client = await GroupClient.ConnectAsync(Port);
        var (memberId, generation) = await client.JoinUntilAsync(Probe, 1, new Latencies());
        var beats = new Latencies();
        using var stop = new CancellationTokenSource();
        var beating = BeatAsync();
        await work();
        await stop.CancelAsync();
        await beating;
        await client.LeaveAsync(Probe, memberId);
        return beats;

        async Task BeatAsync()
        {
            while (!stop.IsCancellationRequested)
            {
                await beats.TimeAsync(() => client.HeartbeatAsync(Probe, memberId, generation));
                await Task.Delay(ProbeInterval);
            }
        }
    }

    private static async Task InParallelAsync(int count, Func<GroupClient, int, Task> work)
    {
        var next = -1;
        await Task.WhenAll(
            Enumerable
                .Range(0, Connections)
                .Select(async _ =>
                {
                    using var client = await GroupClient.ConnectAsync(Port);
                    for (var i = Interlocked.Increment(ref next); i < count; i = Interlocked.Increment(ref next))
                        await work(client, i);
                })
        );
    }

    private static string Name(int group) => $"group-{group}";

    private static void Print(string text) => Console.WriteLine("- " + text);
}
