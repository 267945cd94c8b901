using System.Diagnostics;
using System.Text.Json;
using LogCluster.Cli.Tests.Support;

namespace LogCluster.Cli.Tests.Live;

/// <summary>
/// Commands that combine responses of several brokers: partitions with different leaders, groups with different coordinators, a failed
/// node.
/// </summary>
public sealed class ManyBrokersTests(LiveCluster live) : IClassFixture<LiveCluster>
{
    private const int Records = 30;
    private const int TypedLines = 100;

    private static readonly TimeSpan TypingPause = TimeSpan.FromMilliseconds(30);

    /// <summary>Enough that more than one node coordinates them.</summary>
    private const int Groups = 8;

    private Logctl Logctl => live.Logctl;

    [Fact]
    public async Task Partitions_are_described_with_their_leaders_and_replicas()
    {
        var topic = await live.NewTopicAsync("placed");
        var described = (await Logctl.RunAsync($"topics describe {topic} -o jsonl")).Succeeded().Objects;
        Assert.Equal([1, 2, 3], described.Select(partition => partition.GetProperty("leader").GetInt32()));
        Assert.Equal(["1 2 3", "2 3 1", "3 1 2"], described.Select(partition => Ids(partition, "replicas")));
        Assert.All(described, partition => Assert.Equal(3, partition.GetProperty("isr").GetArrayLength()));
    }

    [Fact]
    public async Task All_replicas_are_compared()
    {
        var (plain, compacted) = (await live.NewTopicAsync("compared"), live.NewName("compacted"));
        (await Logctl.RunAsync($"topics create {compacted} --partitions 1 --replicas 3 --config cleanup.policy=compact")).Succeeded();
        foreach (var topic in (string[])[plain, compacted])
            (
                await Logctl.RunAsync(
                    $"produce {topic} --key-separator :",
                    string.Concat(Enumerable.Range(0, Records).Select(i => $"{i}:value\n"))
                )
            ).Succeeded();
        var compared = (await Logctl.RunAsync($"log verify --cluster --topic {plain} --topic {compacted} -o jsonl")).Succeeded().Objects;
        Assert.Equal(4, compared.Length);
        Assert.All(compared, partition => Assert.Equal("identical", partition.GetProperty("result").GetString()));
        Assert.Equal(
            $"{Records} records",
            compared
                .Single(partition => partition.GetProperty("partition").GetString() == $"{compacted}-0")
                .GetProperty("compared")
                .GetString()
        );
    }

    [Fact]
    public async Task A_replica_with_other_records_is_named_with_the_first_offset_that_differs()
    {
        var (topic, other) = (live.NewName("differing"), live.NewName("other"));
        foreach (var (name, value) in ((string, string)[])[(topic, "one"), (other, "two")])
        {
            (await Logctl.RunAsync($"topics create {name} --assignment 1:2:3")).Succeeded();
            (await Logctl.RunAsync($"produce {name}", $"{value}\n")).Succeeded();
        }

        // A sound batch of the same size, which no checksum reveals.
        await File.WriteAllBytesAsync(SegmentOf(topic), await File.ReadAllBytesAsync(SegmentOf(other)));
        var compared = (await Logctl.RunAsync($"log verify --cluster --topic {topic} -o jsonl")).EndedWith(1).Objects.Single();
        Assert.Equal("replicas 1 and 3 differ at offset 0", compared.GetProperty("result").GetString());

        string SegmentOf(string name) => Path.Combine(live.Cluster.Nodes[2].DataDirectory, $"{name}-0", "00000000000000000000.log");
    }

    [Fact]
    public async Task Records_are_written_to_and_read_from_all_leaders()
    {
        var topic = await live.NewTopicAsync("records");
        var lines = Enumerable.Range(0, Records).Select(i => $"{i}:value {i}").ToList();
        (await Logctl.RunAsync($"produce {topic} --key-separator :", string.Concat(lines.Select(line => $"{line}\n")))).Succeeded();

        var ends = (await Logctl.RunAsync($"topics describe {topic} -o jsonl"))
            .Succeeded()
            .Objects.Select(partition => partition.GetProperty("logEndOffset").GetInt64())
            .ToList();
        Assert.All(ends, end => Assert.True(end > 0));
        Assert.Equal(Records, ends.Sum());
        var read = (await Logctl.RunAsync($"consume {topic}")).Succeeded().Lines;
        Assert.Equal(
            lines.Select(line => line[(line.IndexOf(':') + 1)..]).Order(StringComparer.Ordinal),
            read.Order(StringComparer.Ordinal)
        );
    }

    [Fact]
    public async Task Groups_with_different_coordinators_are_listed_and_reset()
    {
        var topic = await live.NewTopicAsync("shared");
        (await Logctl.RunAsync($"produce {topic}", string.Concat(Enumerable.Range(0, Records).Select(i => $"{i}\n")))).Succeeded();
        var names = Enumerable.Range(0, Groups).Select(_ => live.NewName("group")).ToList();
        foreach (var name in names)
            (
                await Logctl.RunAsync($"offsets commit {name} --offset {topic}:0=0 --offset {topic}:1=0 --offset {topic}:2=0 --execute")
            ).Succeeded();

        var listed = (await Logctl.RunAsync("groups list -o jsonl"))
            .Succeeded()
            .Objects.Where(group => names.Contains(group.GetProperty("group").GetString()!))
            .ToList();
        Assert.Equal(Groups, listed.Count);
        Assert.True(listed.Select(group => group.GetProperty("coordinator").GetInt32()).Distinct().Count() > 1);
        Assert.All((await Logctl.RunAsync($"groups describe {string.Join(' ', names)} -o jsonl")).Succeeded().Objects, group =>
            Assert.Equal("Empty", group.GetProperty("state").GetString())
        );
        foreach (var name in names)
        {
            Assert.Equal(Records, await LagAsync(name));
            (await Logctl.RunAsync($"offsets reset {name} --all-topics --to latest --execute")).Succeeded();
            Assert.Equal(0, await LagAsync(name));
        }

        (await Logctl.RunAsync($"groups delete {string.Join(' ', names)} --execute")).Succeeded();
    }

    [Fact]
    public async Task All_brokers_and_voters_are_described()
    {
        var brokers = (await Logctl.RunAsync("cluster describe -o jsonl")).Succeeded().Objects;
        Assert.Equal([1, 2, 3], brokers.Select(broker => broker.GetProperty("broker").GetInt32()));
        Assert.Equal(live.Cluster.Nodes.Select(node => node.Port), brokers.Select(broker => broker.GetProperty("port").GetInt32()));
        var voters = (await Logctl.RunAsync("quorum describe -o jsonl")).Succeeded().Objects;
        var active = voters.Single(voter => voter.GetProperty("role").GetString() == "leader").GetProperty("node").GetInt32();
        Assert.Equal(
            [active],
            brokers.Where(broker => broker.GetProperty("controller").GetBoolean()).Select(broker => broker.GetProperty("broker").GetInt32())
        );
        Assert.Equal([1, 2, 3], voters.Select(voter => voter.GetProperty("node").GetInt32()).Order());
        Assert.Equal(
            ["leader", "voter", "voter"],
            voters.Select(voter => voter.GetProperty("role").GetString()).Order(StringComparer.Ordinal)
        );
    }

    [Fact]
    public async Task Partitions_are_moved_and_get_their_preferred_leader()
    {
        var topic = await live.NewTopicAsync("moving");
        Assert.Contains(
            "would move",
            (await Logctl.RunAsync($"partitions move {topic}:0 --to 3,2")).Succeeded().Output,
            StringComparison.Ordinal
        );
        (await Logctl.RunAsync($"partitions move {topic}:0 --to 3,2 --execute")).Succeeded();
        for (var i = 0; (await Logctl.RunAsync("partitions moves -o jsonl")).Succeeded().Objects.Length > 0; i++)
            Assert.True(i < 60, "the move does not end");
        (await Logctl.RunAsync($"partitions elect-leader {topic}:0")).Succeeded();
        var moved = (await Logctl.RunAsync($"topics describe {topic} -o jsonl")).Succeeded().Objects[0];
        Assert.Equal("3 2", Ids(moved, "replicas"));
        Assert.Equal(3, moved.GetProperty("leader").GetInt32());
        (await Logctl.RunAsync($"partitions move {topic}:0 --to 9 --execute")).Failed(1, "");
        (await Logctl.RunAsync($"partitions move {topic}:0 --to x")).Failed(2, "is not a broker id");
        (await Logctl.RunAsync($"partitions move {topic}:0")).Failed(2, "Specify --to, --log-dir or --cancel");
        (await Logctl.RunAsync($"partitions elect-leader {topic}:0 --unclean")).Failed(0, "Nothing was changed. Use --execute");
    }

    [Fact]
    public async Task Commands_work_while_a_node_is_down()
    {
        await using var cluster = await BrokerCluster.StartAsync("offsets.topic.num.partitions=3");
        var logctl = new Logctl(cluster.Bootstrap);
        (await logctl.RunAsync("topics create orders --assignment 1:2:3,2:3:1,3:1:2")).Succeeded();
        (await logctl.RunAsync("offsets commit readers --offset orders:0=0 --offset orders:1=0 --offset orders:2=0 --execute")).Succeeded();

        (await logctl.RunAsync("topics create typed --assignment 1:2:3")).Succeeded();
        using var typing = logctl.Start("produce typed");
        var typed = TypeAsync(typing);
        await Wait.ForAsync(() => logctl.LinesAsync("consume typed"), lines => lines.Length > 0);

        // Every command connects to the first node of the list first.
        await cluster.Nodes[0].KillAsync();
        (
            await logctl.RunAsync("produce orders --key-separator :", string.Concat(Enumerable.Range(0, Records).Select(i => $"{i}:{i}\n")))
        ).Succeeded();
        Assert.Equal(Records, (await logctl.RunAsync("consume orders")).Succeeded().Lines.Length);

        var described = (await logctl.RunAsync("topics describe orders -o jsonl")).Succeeded().Objects;
        Assert.DoesNotContain(1, described.Select(partition => partition.GetProperty("leader").GetInt32()));
        Assert.All(described, partition => Assert.Equal(2, partition.GetProperty("isr").GetArrayLength()));
        Assert.Equal(3, (await logctl.RunAsync("topics describe --under-replicated -o jsonl orders")).Objects.Length);
        var lag = (await logctl.RunAsync("offsets lag readers --total -o jsonl")).Succeeded().Objects.Single();
        Assert.Equal(Records, lag.GetProperty("lag").GetInt64());
        var brokers = (await logctl.RunAsync("cluster describe -o jsonl")).Succeeded().Objects;
        Assert.Equal(
            [2, 3],
            brokers.Where(broker => !broker.GetProperty("fenced").GetBoolean()).Select(broker => broker.GetProperty("broker").GetInt32())
        );
        (await new Logctl(cluster.Nodes[0].Bootstrap).RunAsync("topics list --timeout 2")).Failed(1, cluster.Nodes[0].Bootstrap);

        // A producer continues with the next leader.
        (await typed).Succeeded();
        Assert.Equal(Enumerable.Range(0, TypedLines).Select(i => $"{i}"), (await logctl.RunAsync("consume typed")).Succeeded().Lines);
    }

    /// <summary>Types one line after the other, until the command ends.</summary>
    private static async Task<CommandResult> TypeAsync(Process typing)
    {
        try
        {
            for (var i = 0; i < TypedLines; i++)
            {
                await typing.StandardInput.WriteAsync($"{i}\n");
                await typing.StandardInput.FlushAsync();
                await RealTime.PassAsync(TypingPause);
            }

            typing.StandardInput.Close();
        }
        catch (IOException)
        {
            // The command ended early. Its errors show why.
        }

        await typing.WaitForExitAsync();
        return new CommandResult("the producer", typing.ExitCode, "", await typing.StandardError.ReadToEndAsync());
    }

    private static string Ids(JsonElement row, string column) =>
        string.Join(' ', row.GetProperty(column).EnumerateArray().Select(id => id.GetInt32()));

    private async Task<long> LagAsync(string group) =>
        (await Logctl.RunAsync($"offsets lag {group} --total -o jsonl")).Succeeded().Objects.Single().GetProperty("lag").GetInt64();
}
