using System.Text;
using LogCluster.Amqp.Management;
using LogCluster.Core.Security;

namespace LogCluster.Broker.Tests.Amqp;

/// <summary>What the management API says while nodes are down.</summary>
public sealed class OutageTests
{
    [Theory]
    [InlineData(1)]
    [InlineData(2)]
    [InlineData(3)]
    public void A_call_outlasts_a_fail_over_and_names_the_loss_of_the_majority(int survivor)
    {
        using var cluster = AmqpNodes.Three();
        cluster.RunAmqp(survivor, channel => channel.DeclareAsync("jobs"));
        var (first, second) = ((survivor % 3) + 1, ((survivor + 1) % 3) + 1);
        cluster.Kill(first);
        for (var seconds = 0; seconds < 30; seconds++)
            Assert.Equal(200, CallLater().Status);

        cluster.Kill(second);
        cluster.Run(() => cluster.Delay(TimeSpan.FromSeconds(10)));
        var started = cluster.ClientTime.GetTimestamp();
        var response = CallLater();
        Assert.InRange(cluster.ClientTime.GetElapsedTime(started).TotalSeconds, 0, 15);
        Assert.Equal(503, response.Status);
        Assert.Contains("A majority of the nodes may be down", Encoding.UTF8.GetString(response.Body.Span), StringComparison.Ordinal);
        Assert.NotNull(cluster.Node(survivor).AmqpOutage());

        cluster.Start(second);
        cluster.Run(() => cluster.Delay(TimeSpan.FromSeconds(20)));
        Assert.Equal(200, CallLater().Status);

        ManagementResponse CallLater()
        {
            cluster.Run(() => cluster.Delay(TimeSpan.FromSeconds(1)));
            var request = new ManagementRequest(new(Principal.Anonymous, "10.0.0.1"), "GET", "bindings");
            var result = ManagementResponse.Missing;
            cluster.Run(() => cluster.Machine(survivor).Run(async () => result = await cluster.Node(survivor).ManageAmqpAsync(request)));
            return result;
        }
    }
}
