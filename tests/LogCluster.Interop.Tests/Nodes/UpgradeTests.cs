using LogCluster.Networking;
using LogCluster.Networking.Tcp;
using LogCluster.Protocol;

namespace LogCluster.Interop.Nodes;

/// <summary>The last step of an upgrade: the cluster uses what only the new version supports.</summary>
public sealed class UpgradeTests
{
    private const string Feature = "eligible.leader.replicas.version";
    private const sbyte SafeDowngrade = 2;

    [Fact]
    public async Task The_metadata_log_gets_new_fields_only_after_the_upgrade_is_finalized()
    {
        await using var cluster = await BrokerCluster.StartAsync();
        var address = new PeerAddress("127.0.0.1", cluster.Nodes[0].Port);
        using (
            var client = await BrokerClient.ConnectAsync(
                new TcpNetwork(new TcpNetworkOptions()),
                address,
                "test",
                TimeProvider.System,
                Wait.DefaultTimeout
            )
        )
        {
            var lower = new UpdateFeaturesRequest
            {
                FeatureUpdates =
                [
                    new()
                    {
                        Feature = Feature,
                        MaxVersionLevel = 0,
                        UpgradeType = SafeDowngrade,
                    },
                ],
            };
            (await client.SendAsync(lower, 1, Wait.DefaultTimeout)).Dispose();
        }

        await QuorumText.Logctl(cluster, "topics", "create", "orders", "--config", "min.insync.replicas=3").OutputAsync();
        var before = await RestartAndDumpMetadataAsync(cluster);
        Assert.Matches(@"""isr"":\[[12],[12]\]", before);
        Assert.DoesNotMatch(@"""(eligibleLeaderReplicas|lastKnownElr)"":\[", before);

        var plan = await QuorumText.Logctl(cluster, "cluster", "finalize").TryAsync();
        Assert.Contains("Nothing was changed", plan.Errors, StringComparison.Ordinal);
        Assert.Contains(
            $"{Feature},0,1",
            await QuorumText.Logctl(cluster, "cluster", "finalize", "--execute", "-o", "csv").OutputAsync(),
            StringComparison.Ordinal
        );
        Assert.Contains(
            "highest level",
            (await QuorumText.Logctl(cluster, "cluster", "finalize").TryAsync()).Errors,
            StringComparison.Ordinal
        );
        Assert.Contains("\"eligibleLeaderReplicas\":[3]", await RestartAndDumpMetadataAsync(cluster), StringComparison.Ordinal);
    }

    /// <summary>
    /// While node 3 is away, the ISR is below min.insync.replicas. That makes it an eligible leader replica, if the cluster tracks them
    /// (KIP-966).
    /// </summary>
    private static async Task<string> RestartAndDumpMetadataAsync(BrokerCluster cluster)
    {
        var node = cluster.Nodes[2];
        await node.RestartAsync(killed: false);
        await BrokerCluster.InSyncAsync(node);
        return await QuorumText
            .Logctl(cluster, "log", "dump", Path.Combine(node.DataDirectory, "__cluster_metadata-0"), "--decode", "-o", "jsonl")
            .OutputAsync();
    }
}
