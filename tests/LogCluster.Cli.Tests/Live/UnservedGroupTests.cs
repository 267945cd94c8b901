using LogCluster.Admin;
using LogCluster.Admin.Connections;
using LogCluster.Cli.Tests.Support;
using LogCluster.Protocol;

namespace LogCluster.Cli.Tests.Live;

/// <summary>A share group in a cluster with share.version 0, as AMQP makes one in the middle of a move from Kafka.</summary>
public sealed class UnservedGroupTests
{
    [Fact]
    public async Task A_group_that_cannot_be_described_leaves_the_cluster_healthy_and_hides_no_other()
    {
        await using var broker = await BrokerProcess.StartAsync();
        var logctl = new Logctl(broker.Bootstrap);
        await logctl.LinesAsync("topics create orders --partitions 1");
        await logctl.LinesAsync("produce orders", "first");
        await logctl.LinesAsync("consume orders --group billing --count 1");
        await logctl.LinesAsync("consume orders --share-group jobs --count 1 --follow");
        using var admin = new AdminClient(
            new ClusterAccess(new CountingNetwork(), TimeProvider.System, "test", [new(broker.Host, broker.Port)], Wait.DefaultTimeout)
        );
        var downgrade = new UpdateFeaturesRequest { FeatureUpdates = [new() { Feature = "share.version", UpgradeType = 2 }] };
        (await (await admin.Cluster.AnyAsync()).SendAsync(downgrade)).Dispose();

        var groups = await Wait.ForAsync(() => logctl.RunAsync("groups describe"), result => result.ExitCode != 0);

        Assert.Contains("billing", groups.Failed(1, "jobs cannot be described").Output, StringComparison.Ordinal);
        var health = (await logctl.RunAsync("health --disk-full 100")).Succeeded();
        Assert.Contains("jobs cannot be described", health.Output, StringComparison.Ordinal);
    }
}
