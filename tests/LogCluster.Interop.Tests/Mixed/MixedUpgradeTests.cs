using LogCluster.Interop.Nodes;

namespace LogCluster.Interop.Mixed;

/// <summary>Upgrades kraft.version in a quorum of our controllers and one of Kafka 4.3 (KIP-853).</summary>
[Trait("Category", "Long")]
public sealed class MixedUpgradeTests
{
    [FormerKafkaFact]
    public async Task Static_voters_are_written_to_the_log_when_kraft_version_is_upgraded()
    {
        await using var cluster = await MixedCluster.StartAsync(
            FormerKafkaFactAttribute.Home,
            NodeProgram.LogCluster,
            NodeProgram.Kafka,
            NodeProgram.LogCluster
        );
        Assert.Empty(await cluster.VoterDirectoriesAsync());
        await cluster.UpgradeQuorumAsync();
        string[] expected = [.. cluster.Nodes.Select(node => node.DirectoryId)];
        Assert.Equal(expected, await cluster.VoterDirectoriesAsync());

        // From now on the log has the voters, whatever the configuration says.
        foreach (var node in cluster.Nodes)
        {
            await node.StopAsync();
            await node.StartAsync(node == cluster.Nodes[1] ? NodeProgram.Kafka : NodeProgram.LogCluster);
        }

        await cluster.AllInSyncAsync();
        Assert.Equal(expected, await cluster.VoterDirectoriesAsync());
        await QuorumText.Logctl(cluster.Bootstrap, "quorum", "remove", "3", expected[2], "--execute").RunAsync();
        Assert.Equal(expected[..2], await cluster.VoterDirectoriesAsync());
    }
}
