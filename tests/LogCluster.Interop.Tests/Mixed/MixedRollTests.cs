using System.Text.Json.Nodes;
using LogCluster.Interop.Nodes;
using LogCluster.Interop.Transactions;
using Xunit.Abstractions;

namespace LogCluster.Interop.Mixed;

/// <summary>Apache Kafka and LogCluster replace each other on the same nodes and data.</summary>
[Trait("Category", "Long")]
public sealed class MixedRollTests(ITestOutputHelper output)
{
    private const string FinalizeOwn = "cluster finalize --feature logcluster.version --execute";

    [KafkaToolsFact]
    public async Task A_cluster_of_Kafka_is_rolled_to_LogCluster_and_back_under_load()
    {
        await using var cluster = await MixedCluster.StartAsync(
            kafkaHome: null,
            "4.4-IV1",
            [NodeProgram.Kafka, NodeProgram.Kafka, NodeProgram.Kafka]
        );
        await using var application = new RunningApplication(cluster.Bootstrap) { MixedNodes = cluster.Nodes };
        await using var producer = await StrictProducer.StartAsync(cluster.Bootstrap);
        await using var pipelines = await Pipelines.StartAsync(cluster.Bootstrap);
        foreach (var program in new[] { NodeProgram.LogCluster, NodeProgram.Kafka })
        {
            foreach (var node in cluster.Nodes)
            {
                await node.StopAsync();
                await node.StartAsync(program);
                await cluster.AllInSyncAsync(except: node);
                if (program == NodeProgram.LogCluster)
                    await (node == cluster.Nodes[^1] ? AssertRaisedAsync(cluster) : AssertGatedAsync(node));
            }

            await application.WaitForProgressAsync();
        }

        await pipelines.CompleteAsync();
        await application.CompleteAsync();
        output.WriteLine($"{application.Sent} records; {application.Read - application.Sent} duplicates after sequence errors from Kafka");
        Assert.Equal(application.Read, cluster.EndOffset());
        await producer.CompleteAsync();
    }

    /// <summary>Each level that Kafka 4.4 supports, from 7 on. The other features have the defaults of that release.</summary>
    public static TheoryData<string> OlderReleases =>
        [
            .. (
                "3.3-IV3 3.4-IV0 3.5-IV0 3.5-IV1 3.5-IV2 3.6-IV0 3.6-IV1 3.6-IV2 3.7-IV0 3.7-IV1 3.7-IV2 3.7-IV3 3.7-IV4 "
                + "3.8-IV0 3.9-IV0 4.0-IV0 4.0-IV1 4.0-IV2 4.0-IV3 4.1-IV0 4.1-IV1 4.2-IV0 4.2-IV1 4.3-IV0 4.4-IV0 4.4-IV1"
            ).Split(' '),
        ];

    /// <summary>Node 1 goes from Kafka to LogCluster and back, so each program reads the other's metadata and leads its replicas.</summary>
    [KafkaToolsTheory]
    [MemberData(nameof(OlderReleases))]
    public async Task A_cluster_at_an_older_metadata_version_is_taken_over_and_given_back(string release)
    {
        await using var cluster = await MixedCluster.StartAsync(
            kafkaHome: null,
            release,
            [NodeProgram.Kafka, NodeProgram.LogCluster, NodeProgram.LogCluster]
        );
        await using var application = new RunningApplication(cluster.Bootstrap) { MixedNodes = cluster.Nodes };
        await using var producer = await StrictProducer.StartAsync(cluster.Bootstrap);
        foreach (
            var (index, program) in new[]
            {
                (0, NodeProgram.LogCluster),
                (0, NodeProgram.Kafka),
                (1, NodeProgram.LogCluster),
                (2, NodeProgram.LogCluster),
            }
        )
        {
            await producer.NextCommitAsync();
            var node = cluster.Nodes[index];
            await node.StopAsync();
            await node.StartAsync(program);
            await cluster.AllInSyncAsync(except: node);
        }

        await application.CompleteAsync();
        await producer.CompleteAsync();
    }

    private static async Task AssertGatedAsync(MixedNode migrated)
    {
        Assert.Equal(0, await LevelAsync(migrated, "logcluster.version"));
        foreach (var line in new[] { $"backup start {migrated.DataDirectory}-backup", FinalizeOwn })
        {
            var (exitCode, _, errors) = await Logctl(migrated, line).TryAsync();
            Assert.Equal(1, exitCode);
            Assert.Contains("runs Apache Kafka", errors, StringComparison.Ordinal);
        }
    }

    /// <summary>Checks that only our level was raised, and runs a backup, whose settings the returning Kafka nodes must accept.</summary>
    private static async Task AssertRaisedAsync(MixedCluster cluster)
    {
        foreach (var each in cluster.Nodes)
            await Wait.ForAsync(() => LevelAsync(each, "logcluster.version"), level => level == 2);
        var node = cluster.Nodes[0];
        await Logctl(node, FinalizeOwn).RunAsync();
        await Wait.ForAsync(() => LevelAsync(node, "logcluster.version"), level => level == 4);
        Assert.Equal(32, await LevelAsync(node, "metadata.version"));

        await Logctl(node, $"backup start {Directory.CreateDirectory($"{node.DataDirectory}-backup").FullName}").RunAsync();
        await Logctl(node, "backup now").RunAsync();
        Assert.Contains("logctl backup stop", (await Logctl(node, "migrate check").TryAsync()).Output, StringComparison.Ordinal);
        await Logctl(node, "backup stop").RunAsync();
        Assert.Contains("would drop logcluster.version", await Logctl(node, "migrate check").OutputAsync(), StringComparison.Ordinal);
    }

    private static async Task<int> LevelAsync(MixedNode node, string feature)
    {
        var rows = JsonNode.Parse(await Logctl(node, "cluster describe --features -o json").OutputAsync())!.AsArray();
        return (int?)rows.FirstOrDefault(row => $"{row!["feature"]}" == feature)?["level"] ?? 0;
    }

    private static Tool Logctl(MixedNode node, string line) => QuorumText.Logctl(node.Bootstrap, line.Split(' '));
}
