using System.Text;
using LogCluster.Admin;
using LogCluster.Admin.Connections;
using LogCluster.Admin.Diagnosis;
using LogCluster.Cli.Tests.Support;
using LogCluster.Networking;
using LogCluster.Protocol;
using LogCluster.Rules;

namespace LogCluster.Cli.Tests.Live;

/// <summary>The coordinator sends its verdict on a group.</summary>
public sealed class VerdictTests
{
    [Fact]
    public async Task The_page_of_a_group_costs_four_requests_and_hides_denied_topics()
    {
        await using var node = await BrokerProcess.StartAsync(
            $"authorizer.class.name={AccessPolicy.ClassName}",
            "allow.everyone.if.no.acl.found=true",
            "offsets.topic.num.partitions=1"
        );
        var logctl = new Logctl(node.Bootstrap);
        await logctl.LinesAsync("topics create orders salaries --partitions 1");
        await logctl.LinesAsync("produce orders", "1\n2\n3");
        await logctl.LinesAsync("produce salaries", "1\n2");
        await logctl.LinesAsync("offsets commit billing --offset orders:0=1 --offset salaries:0=0 --execute");
        var network = new CountingNetwork();
        var address = new Uri($"kafka://{node.Bootstrap}");
        using var admin = new AdminClient(
            new ClusterAccess(network, TimeProvider.System, "test", [new PeerAddress(address.Host, address.Port)], TimeSpan.FromMinutes(1))
        );
        // This opens the connections.
        await DiagnoseAsync();

        var before = network.RequestCount;
        var diagnosed = await DiagnoseAsync();

        Assert.InRange(network.RequestCount - before, 1, 4);
        Assert.Equal(["orders-0 2", "salaries-0 2"], diagnosed.Lags.Select(lag => $"{lag.Partition} {lag.Records}"));

        await logctl.LinesAsync("acls add alice describe topic/salaries");
        await logctl.UntilAsync("orders 2", "groups diagnose billing --partitions", "topic", "lag");
        var sent = VersionPrefix.Encode(await admin.Notes.FetchAsync("billing", withVerdict: true));
        Assert.Contains("orders", Encoding.Latin1.GetString(sent), StringComparison.Ordinal);
        Assert.DoesNotContain("salaries", Encoding.Latin1.GetString(sent), StringComparison.Ordinal);

        async Task<DiagnosedGroup> DiagnoseAsync()
        {
            var groups = await admin.Groups.DescribeManyAsync(["billing"], CancellationToken.None);
            return Assert.Single(await new GroupDiagnosis(admin, CancellationToken.None).RunAsync(groups, observation: null));
        }
    }
}
