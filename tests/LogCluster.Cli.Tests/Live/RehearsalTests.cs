using LogCluster.Cli.Tests.Support;

namespace LogCluster.Cli.Tests.Live;

/// <summary><c>logctl rehearse</c> predicts what killing real processes does.</summary>
public sealed class RehearsalTests
{
    [Theory]
    [InlineData(1, 1)]
    [InlineData(2, 2)]
    public async Task A_rehearsal_matches_real_kills_on_a_random_layout(int seed, int killCount)
    {
        var random = new Random(seed);
        int[] Shuffled() => [.. Enumerable.Range(1, 5).OrderBy(_ => random.Next())];
        await using var cluster = await BrokerCluster.StartAsync(5);
        var nodes = Shuffled();
        var (killed, survivor) = (nodes[..killCount], cluster.Nodes[nodes[^1] - 1]);
        var logctl = new Logctl(survivor.Bootstrap);
        await logctl.LinesAsync("health --wait 1m --disk-full 100");
        var topics = Enumerable.Range(0, 16).Select(index => $"t{index}").ToList();
        foreach (var topic in topics)
        {
            var replicas = Shuffled()[..random.Next(1, 5)];
            var minInSync = random.Next(1, replicas.Length + 1);
            await logctl.LinesAsync(
                $"topics create {topic} --assignment {string.Join(':', replicas)} --config min.insync.replicas={minInSync}"
            );
        }

        await BrokerCluster.InSyncAsync(survivor);
        var predicted = (await logctl.RunAsync($"rehearse --stop {string.Join(',', killed)} -o jsonl"))
            .EndedWith(1)
            .Objects.Where(line => $"{line.GetProperty("state")}" == "problem")
            .ToDictionary(line => $"{line.GetProperty("name")}", line => $"{line.GetProperty("effect")}", StringComparer.Ordinal);
        Assert.InRange(predicted.Count, 2, topics.Count - 2);

        await Task.WhenAll(killed.Select(id => cluster.Nodes[id - 1].KillAsync()));
        var offline = topics
            .Where(topic => predicted.GetValueOrDefault(topic, "").StartsWith("no reads", StringComparison.Ordinal))
            .Order(StringComparer.Ordinal);
        await Wait.UntilAsync(async () =>
            (await logctl.RunAsync("topics describe --unavailable -o jsonl"))
                .Objects.Select(one => $"{one.GetProperty("topic")}")
                .Order(StringComparer.Ordinal)
                .SequenceEqual(offline, StringComparer.Ordinal)
        );
        foreach (var topic in topics.Except(predicted.Keys, StringComparer.Ordinal))
            await logctl.LinesAsync($"produce {topic}", "a");
        var rejected = await Task.WhenAll(predicted.Keys.Select(topic => logctl.RunAsync($"produce {topic} --timeout 3s", "a")));
        Assert.All(rejected, result => result.EndedWith(1));
    }

    [Fact]
    public async Task The_rehearsal_of_a_rack_matches_its_outage()
    {
        string[] racks = ["a", "b", "c"];
        await using var cluster = await BrokerCluster.StartAsync(
            3,
            id => [$"broker.rack={racks[id - 1]}"],
            "offsets.topic.num.partitions=1"
        );
        var logctl = new Logctl(cluster.Nodes[1].Bootstrap);
        await logctl.LinesAsync("health --wait 1m --disk-full 100");
        await logctl.LinesAsync("topics create safe --partitions 3");
        await logctl.LinesAsync("topics create single --partitions 3 --replication-factor 1");
        await logctl.LinesAsync("topics create strict --config min.insync.replicas=3");
        await logctl.LinesAsync("offsets commit billing --offset single:0=0 --offset single:1=0 --offset single:2=0 --execute");
        await BrokerCluster.InSyncAsync(cluster.Nodes[1]);

        (await logctl.RunAsync("rehearse")).Failed(1, "logctl rehearse --stop 1");
        (await logctl.RunAsync("rehearse --stop-rack d")).Failed(1, "The racks are a, b, c.");
        (await logctl.RunAsync("rehearse --stop b")).Failed(2, "use --stop-rack");
        Assert.Matches("topic +single +PROBLEM +data loss", (await logctl.RunAsync("rehearse --lose-disk 1")).EndedWith(1).Output);
        Assert.Contains("no majority", (await logctl.RunAsync("rehearse --stop 1,3")).EndedWith(1).Output, StringComparison.Ordinal);
        var move = await logctl.RunAsync("partitions move safe:0 --to 1");
        Assert.Contains("the outage of rack a would stop safe-0", move.Errors, StringComparison.Ordinal);

        var lines = (await logctl.RunAsync("rehearse --stop-rack a -o jsonl")).EndedWith(1).Objects;
        var problems = lines.Where(line => $"{line.GetProperty("state")}" == "problem").ToList();
        Assert.Equal(["single", "strict", "billing"], problems.Select(line => $"{line.GetProperty("name")}"));
        var offline = problems[0].GetProperty("partitions").EnumerateArray().Single().GetInt32();

        await cluster.Nodes[0].KillAsync();
        // The dead voter does not count, although it was caught up a moment ago.
        await Wait.UntilAsync(async () =>
        {
            var result = await logctl.RunAsync("rehearse --stop 2");
            var isNoticed = result.Errors.Contains("stay out of service: 1", StringComparison.Ordinal);
            Assert.True(!isNoticed || result.Output.Contains("no majority", StringComparison.Ordinal), result.Output);
            return isNoticed;
        });
        await Wait.UntilAsync(async () =>
            (await logctl.RunAsync("topics describe --unavailable -o jsonl"))
                .Objects.Select(one => $"{one.GetProperty("topic")}-{one.GetProperty("partition")}")
                .SequenceEqual([$"single-{offline}"], StringComparer.Ordinal)
        );
        await logctl.LinesAsync("produce safe", "a\nb\nc");
        Assert.NotEqual(0, (await logctl.RunAsync("produce strict --timeout 2s", "a")).ExitCode);
        Assert.Contains("Brokers out of service: 1.", (await logctl.RunAsync("rebalance")).Errors, StringComparison.Ordinal);
    }
}
