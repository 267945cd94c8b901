using System.Text.Json;
using Confluent.Kafka;
using LogCluster.Interop.Groups;
using LogCluster.Interop.Nodes;

namespace LogCluster.Interop.Mixed;

/// <summary>Coordinators of Apache Kafka and LogCluster load each other's records of a running consumer group (KIP-848).</summary>
public sealed class MixedCoordinatorTests
{
    [KafkaToolsFact]
    [Trait("Category", "Long")]
    public async Task Members_keep_their_ids_and_partitions_when_the_other_program_takes_over()
    {
        await using var cluster = await MixedCluster.StartAsync(NodeProgram.Kafka, NodeProgram.LogCluster, NodeProgram.LogCluster);

        await using var group = await CheckedGroup.StartAsync(cluster.Bootstrap, replicationFactor: 3);
        await using var classic = group.Confluent("classic");
        await group.UntilReadAsync(null, "classic");
        await cluster.CoordinateOnAsync(cluster.Nodes[1]);

        await using var first = group.Confluent("first", "instance-1", GroupProtocol.Consumer);
        await HandOverAsync(cluster.Nodes[0], "classic", "consumer");
        await using var second = group.Confluent("second", protocol: GroupProtocol.Consumer);
        await HandOverAsync(cluster.Nodes[2], "classic", "consumer", "consumer");
        await group.CheckAsync();

        async Task HandOverAsync(MixedNode node, params string[] types)
        {
            var before = await group.UntilStableAsync(types);
            await cluster.CoordinateOnAsync(node);
            // Every member sends a heartbeat meanwhile, which would begin a rebalance if the coordinator saw a difference.
            await group.UntilMoreIsCommittedAsync(TimeSpan.FromSeconds(6));
            var after = await group.UntilStableAsync(types);
            Assert.Equal(before.Select(Owner), after.Select(Owner), StringComparer.Ordinal);
            // The programs hash the metadata of topics differently, which costs one epoch.
            Assert.InRange(after[0].GetProperty("groupEpoch").GetInt32() - before[0].GetProperty("groupEpoch").GetInt32(), 0, 1);
        }
    }

    private static string Owner(JsonElement row) =>
        $"{row.GetProperty("member")} {row.GetProperty("instance")} {row.GetProperty("partitions")}";

    [KafkaToolsFact]
    [Trait("Category", "Long")]
    public async Task Kafka_passes_over_the_record_of_a_reset_and_keeps_it_for_the_undo()
    {
        await using var cluster = await MixedCluster.StartAsync(NodeProgram.Kafka, NodeProgram.LogCluster, NodeProgram.LogCluster);
        await StockClient.CreateAsync(cluster.Bootstrap, "orders");
        using var producer = StockClient.Producer(cluster.Bootstrap);
        await producer.ProduceAsync("orders", new() { Value = "read" });
        await RunAsync("offsets commit billing --offset orders:0=1 --execute");
        await cluster.CoordinateOnAsync(cluster.Nodes[1]);
        await RunAsync("offsets reset billing --all-topics --to earliest --execute");
        await cluster.CoordinateOnAsync(cluster.Nodes[0]);
        Assert.EndsWith("billing,orders,0,0\n", await RunAsync("offsets list billing -o csv"), StringComparison.Ordinal);
        await cluster.CoordinateOnAsync(cluster.Nodes[2]);
        Assert.Contains("billing,orders,0,0,1,", await RunAsync("offsets undo billing --execute -o csv"), StringComparison.Ordinal);

        Task<string> RunAsync(string typed) => QuorumText.Logctl(cluster.Bootstrap, typed.Split(' ')).OutputAsync();
    }
}
