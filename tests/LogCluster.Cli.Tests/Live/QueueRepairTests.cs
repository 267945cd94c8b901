using LogCluster.Cli.Tests.Support;
using LogCluster.Rules;

namespace LogCluster.Cli.Tests.Live;

/// <summary>A skip, a move and a redrive lose no message, repeat none, and take none to a stranger.</summary>
public sealed class QueueRepairTests
{
    [Fact]
    public async Task The_name_of_a_queue_confirms_no_origin()
    {
        await using var node = await StartAsync();
        var logctl = new Logctl(node.Brokers.Bootstrap);
        await logctl.LinesAsync("queues create pay --vhost bank");
        await logctl.LinesAsync("queues create dlq.bank.pay");
        await logctl.LinesAsync("queues publish dlq.bank.pay --header __dlq.errors.topic=bank.pay-queue", "forged");
        (await logctl.RunAsync("queues redrive dlq.bank.pay --execute")).Failed(1, "may have forged");
    }

    [Fact]
    public async Task The_name_of_a_target_leads_into_no_other_virtual_host()
    {
        await using var node = await StartAsync();
        var logctl = new Logctl(node.Brokers.Bootstrap);
        foreach (var queue in (string[])["pay --vhost bank", "parked --vhost shop", "workers --topic jobs"])
            await logctl.LinesAsync($"queues create {queue}");
        await logctl.LinesAsync("queues publish pay", "secret");
        string[] commands =
        [
            "queues skip pay --vhost bank --dead-letter parked",
            "offsets skip pay pay:0 --dead-letter parked",
            "deadletters redrive pay --target parked",
            "queues move workers parked",
        ];
        foreach (var command in commands)
            (await logctl.RunAsync($"{command} --execute")).Failed(1, "is in another virtual host, 'shop'");
        await logctl.LinesAsync("queues skip pay --dead-letter shop.parked-queue --execute");
    }

    private static Task<AmqpNodes> StartAsync() =>
        AmqpNodes.StartAsync(
            1,
            "offsets.topic.num.partitions=1",
            "share.coordinator.state.topic.num.partitions=1",
            "amqp.virtual.hosts=/,bank,shop",
            $"authorizer.class.name={AccessPolicy.ClassName}",
            "super.users=User:ANONYMOUS"
        );
}
