using Confluent.Kafka;
using LogCluster.Interop.Nodes;

namespace LogCluster.Interop.Groups;

/// <summary>Stock clients and logctl with groups of the consumer protocol (KIP-848).</summary>
public sealed class ConsumerProtocolTests
{
    internal static readonly string[] Settings =
    [
        "offsets.topic.num.partitions=1",
        "group.consumer.min.heartbeat.interval.ms=500",
        "group.consumer.heartbeat.interval.ms=500",
        "group.consumer.min.session.timeout.ms=15000",
        "group.consumer.session.timeout.ms=15000",
    ];

    [KafkaToolsFact]
    [Trait("Category", "Long")]
    public async Task Three_clients_migrate_a_group_both_ways_while_the_nodes_are_rolled()
    {
        await using var cluster = await BrokerCluster.StartAsync(Settings);
        await MigrateAsync(cluster);
    }

    internal static async Task MigrateAsync(BrokerCluster cluster)
    {
        await using var group = await CheckedGroup.StartAsync(cluster.Bootstrap, cluster.ReplicationFactor);
        await using var classic = group.Confluent("classic");
        await using var classicJava = group.ClassicJava();
        await group.UntilReadAsync(classicJava, "classic", "java");

        await using (group.Confluent("confluent", protocol: GroupProtocol.Consumer))
        {
            await group.UntilStableAsync("classic", "classic", "consumer");
            await classicJava.LeaveAsync();
            await using var java = group.Java();
            await using var platformatic = group.Script("platformatic", "node", "platformatic-member.mjs", "consumer");
            await UntilAllReadAsync(platformatic);
            await cluster.RestartAsync(killed: true);
            await UntilAllReadAsync(platformatic);
            await java.LeaveAsync();
            await platformatic.LeaveAsync();
        }

        await cluster.RestartAsync(killed: false);
        Assert.Equal("roundrobin", (await group.UntilStableAsync("classic"))[0].GetProperty("protocol").GetString());
        await group.CheckAsync();

        async Task UntilAllReadAsync(MemberProcess newest)
        {
            await group.UntilStableAsync("classic", "consumer", "consumer", "consumer");
            await group.UntilReadAsync(newest, "classic", "confluent", "java", "platformatic");
        }
    }

    [Fact]
    public async Task Logctl_describes_resets_deletes_and_dumps_a_group()
    {
        const string Name = CheckedGroup.Group;
        await using var node = await BrokerProcess.StartAsync(Settings);
        await using var group = await CheckedGroup.StartAsync(node.Bootstrap, node.ReplicationFactor);
        await using (group.Confluent("reader", protocol: GroupProtocol.Consumer))
        {
            await group.UntilReadAsync(null, "reader");
            var row = Assert.Single(await group.UntilStableAsync("consumer"));
            Assert.Equal($"{row.GetProperty("partitions")}", $"{row.GetProperty("target")}");
            Assert.Equal(row.GetProperty("groupEpoch").GetInt32(), row.GetProperty("epoch").GetInt32());
            Assert.Contains("(reader at ", (await Logctl($"groups delete {Name} --execute").TryAsync()).Errors, StringComparison.Ordinal);
            await group.CheckAsync();
            Assert.Matches("\"lag\":0,.*\"client\":\"reader\"", await Logctl($"groups describe {Name} -o jsonl").OutputAsync());
        }

        await Logctl($"offsets reset {Name} --topic {CheckedGroup.Topic} --to earliest --execute").RunAsync();
        Assert.Contains("\"committed\":0,", await Logctl($"groups describe {Name} -o jsonl").OutputAsync(), StringComparison.Ordinal);
        await Logctl($"groups delete {Name} --execute").RunAsync();
        Assert.Empty(await Logctl("groups list -o jsonl").OutputAsync());
        var dump = await new Tool(
            Executables.Logctl,
            "log",
            "dump",
            Path.Combine(node.DataDirectory, "__consumer_offsets-0"),
            "--records"
        ).OutputAsync();
        Assert.Contains("ConsumerGroupCurrentMemberAssignment", dump, StringComparison.Ordinal);

        Tool Logctl(string line) => QuorumText.Logctl(node.Bootstrap, line.Split(' '));
    }
}
