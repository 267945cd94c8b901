using LogCluster.Protocol;
using static LogCluster.Broker.Tests.Backups.BackedUpCluster;

namespace LogCluster.Broker.Tests.Backups;

/// <summary>Restores a queue whose exchanges and policies have changed since the restore point.</summary>
public sealed class ChangedTopologyTests
{
    [Fact]
    public void A_restored_exchange_gets_its_alternate_and_a_changed_policy_is_a_difference()
    {
        using var cluster = WithBackup(1);
        cluster.Run(1, async connection =>
        {
            var client = new ModelClient(cluster, connection, "host", Size: 0);
            await client.ManageAsync("PUT", "vhosts/*");
            await client.ManageAsync("PUT", "policies/*/cap", "{'pattern':'jobs','definition':{'max-length':1000}}");
            var channel = await client.OpenAmqpAsync();
            await channel.DeclareExchangeAsync("first", "direct", new() { ["alternate-exchange"] = "second" });
            await channel.DeclareExchangeAsync("second", "fanout");
            await channel.BindAsync(await channel.DeclareAsync("jobs"), "first");
            await channel.BindAsync(await channel.DeclareAsync("unrouted"), "second");
            var request = new RestoreRequest
            {
                Scope = RestoreScope.Queue,
                Name = "jobs",
                VirtualHost = "host",
                AtMs = await cluster.BackUpAsync(),
            };
            foreach (var path in (string[])["queues/*/jobs", "exchanges/*/first", "exchanges/*/second"])
                await client.ManageAsync("DELETE", path);
            await client.ManageAsync("PUT", "policies/*/cap", "{'pattern':'jobs','definition':{'max-length':5}}");
            await cluster.Delay(TimeSpan.FromSeconds(3));

            var report = await cluster.RestoreAsync(request);

            Assert.StartsWith("The policy cap in host has changed", Assert.Single(report.Differences), StringComparison.Ordinal);
            await channel.PublishAsync("first", "unbound", "probe");
            Assert.Equal(["probe"], await channel.DrainAsync("unrouted"));
        });
    }
}
