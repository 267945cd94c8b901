using LogCluster.Admin;
using LogCluster.Admin.Connections;
using LogCluster.Admin.Consumers;
using LogCluster.Admin.Operations;
using LogCluster.Admin.Queues;
using LogCluster.Cli.Tests.Support;
using LogCluster.Networking;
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

    [Fact]
    public async Task A_move_ends_no_message_that_its_target_does_not_keep()
    {
        await using var node = await StartAsync();
        var logctl = new Logctl(node.Brokers.Bootstrap);
        foreach (var queue in (string[])["from", "to", "short --config x-max-length=1", "small --config x-max-length-bytes=3"])
            await logctl.LinesAsync($"queues create {queue}");
        await logctl.LinesAsync("queues publish from", "aa\nbb");
        foreach (var target in (string[])["short", "small"])
            (await logctl.RunAsync($"queues move from {target} --execute")).Failed(1, "would exceed the length limit");

        using var admin = Connect(node);
        var survey = new QueueSurvey(admin, CancellationToken.None);
        foreach (var replaced in (string[])["to", "from"])
        {
            var move = new QueueEmptying(admin, await survey.RequireAsync("from"), await survey.RequireAsync("to"));
            var plan = await move.PlanAsync();
            await logctl.LinesAsync($"queues delete {replaced} --execute");
            await logctl.LinesAsync($"queues create {replaced}");
            await logctl.LinesAsync($"queues publish {replaced}", "aa\nbb");
            var refusal = await Assert.ThrowsAsync<AdminException>(() => move.ApplyAsync(plan, CancellationToken.None));
            Assert.Contains($"{replaced}-queue was deleted", refusal.Message, StringComparison.Ordinal);
            Assert.Equal(["aa", "bb"], await logctl.ColumnsAsync("queues peek from", "value"));
        }
    }

    [Fact]
    public async Task Logctl_and_the_console_point_the_redrive_of_a_queue_to_its_dead_letter_queue()
    {
        const string Advice = "are in the queue jobs.DLQ";
        await using var node = await StartAsync();
        var logctl = new Logctl(node.Brokers.Bootstrap);
        using var console = await ServedConsole.StartAsync(logctl);
        (await logctl.RunAsync("queues create jobs --config x-max-lenght=1")).Failed(2, "x-max-lenght is not a queue argument");
        await logctl.LinesAsync("queues create jobs --config x-queue-type=quorum --config x-auto-created=true");
        await logctl.LinesAsync("queues publish jobs", "poison");
        await logctl.LinesAsync("queues skip jobs --offset 0 --execute");
        await logctl.UntilAsync("1", "queues describe jobs.DLQ", "ready");

        // The queue is first empty, and then has a backlog.
        for (var i = 0; i < 2; i++)
        {
            (await logctl.RunAsync("queues redrive jobs --execute")).Failed(1, Advice);
            Assert.Contains(Advice, await console.RefusalAsync(HttpMethod.Get, "queue/redrive?name=jobs&vhost=%2F"));
            Assert.Contains(Advice, await console.RefusalAsync(HttpMethod.Post, "queue/redrive?name=jobs&vhost=%2F"));
            await logctl.LinesAsync("queues publish jobs", "waiting");
        }

        Assert.Contains("Sent 1 message", await console.CallAsync(HttpMethod.Post, "queue/redrive?name=jobs.DLQ&vhost=%2F"));
    }

    [Fact]
    public async Task A_redrive_omits_finished_letters_and_trusts_the_queues_that_lead_to_it()
    {
        await using var node = await StartAsync();
        var logctl = new Logctl(node.Brokers.Bootstrap);
        await logctl.LinesAsync("queues create parked --bind amq.fanout");
        await logctl.LinesAsync("queues create mails --config x-dead-letter-exchange=amq.fanout");
        await logctl.LinesAsync("queues create pay --config x-dead-letter-exchange=amq.direct");
        await logctl.LinesAsync("queues publish mails", "a\nb\nc");
        for (var offset = 0; offset < 3; offset++)
            await logctl.LinesAsync($"queues skip mails --offset {offset} --execute");
        await logctl.UntilAsync("3", "queues describe parked", "ready");
        await logctl.LinesAsync("queues skip parked --offset 1 --execute");
        Assert.Equal(["2"], await logctl.ColumnsAsync("deadletters redrive parked", "records"));
        Assert.Contains("writes to mails-queue with your permissions", (await logctl.RunAsync("queues redrive parked")).Succeeded().Errors);
        await logctl.LinesAsync("queues redrive parked --execute");
        Assert.Equal(["a", "c"], await logctl.ColumnsAsync("queues peek mails", "value"));
        await logctl.UntilAsync("0", "queues describe parked", "ready");

        await logctl.LinesAsync("queues publish parked --header __dlq.errors.topic=pay-queue", "forged");
        (await logctl.RunAsync("queues redrive parked --execute")).Failed(1, "may have forged");
    }

    [Fact]
    public async Task A_redrive_warns_of_an_origin_that_a_name_confirms_and_writes_to_no_other_than_it_has_shown()
    {
        await using var node = await StartAsync();
        var logctl = new Logctl(node.Brokers.Bootstrap);
        foreach (var topic in (string[])["bank.dlq", "bank"])
            await logctl.LinesAsync($"topics create {topic}");
        await logctl.LinesAsync("produce bank.dlq --header __dlq.errors.topic=bank", "forged");

        using var admin = Connect(node);
        using var redrive = new Redrive(admin, new("bank.dlq", new()), target: null);
        var plan = await redrive.PlanAsync(CancellationToken.None);
        Assert.Equal(["bank"], plan.Warnings.OfType<PlanWarning.OriginsFromHeaders>().Single().Origins);
        await logctl.LinesAsync("produce bank.dlq --header __dlq.errors.topic=other", "forged");
        var refusal = await Assert.ThrowsAsync<AdminException>(() => redrive.ApplyAsync(plan, _ => { }, CancellationToken.None));
        Assert.Contains("Meanwhile records of bank.dlq name other", refusal.Message, StringComparison.Ordinal);
    }

    [Fact]
    public async Task An_interrupted_move_has_ended_what_it_has_copied_and_goes_on_from_there()
    {
        await using var node = await StartAsync();
        var logctl = new Logctl(node.Brokers.Bootstrap);
        foreach (var queue in (string[])["from", "to"])
            await logctl.LinesAsync($"queues create {queue}");
        string[] values = [.. Enumerable.Range(0, 2_500).Select(number => $"{number}")];
        await logctl.LinesAsync("produce from-queue", string.Join('\n', values));
        await logctl.LinesAsync("queues skip from --offset 1500 --execute");

        using var admin = Connect(node);
        var survey = new QueueSurvey(admin, CancellationToken.None);
        var move = new QueueEmptying(admin, await survey.RequireAsync("from"), await survey.RequireAsync("to"));
        var plan = await move.PlanAsync();
        await Assert.ThrowsAsync<OperationCanceledException>(() => move.ApplyAsync(plan, new(canceled: true)));
        Assert.Equal(2_498, await move.ApplyAsync(plan, CancellationToken.None));
        Assert.Equal(values.Where(value => value != "1500"), await logctl.ColumnsAsync("queues peek to --count 5000", "value"));
    }

    [Fact]
    public async Task A_verdict_names_a_dead_letter_exchange_that_is_missing()
    {
        await using var node = await StartAsync();
        var logctl = new Logctl(node.Brokers.Bootstrap);
        await logctl.LinesAsync("queues create mails --config x-dead-letter-exchange=nope");
        Assert.Contains("the exchange nope does not exist", (await logctl.ColumnsAsync("queues describe mails", "sentence"))[0]);
    }

    private static AdminClient Connect(AmqpNodes node) =>
        new(
            new ClusterAccess(
                new CountingNetwork(),
                TimeProvider.System,
                "test",
                [new PeerAddress(node.Nodes[0].Host, node.Nodes[0].Port)],
                Wait.DefaultTimeout
            )
        );

    [Fact]
    public async Task The_consumer_list_shows_which_share_group_member_holds_records()
    {
        await using var node = await StartAsync();
        var logctl = new Logctl(node.Brokers.Bootstrap);
        await logctl.LinesAsync("queues create workers --topic jobs");
        await logctl.LinesAsync("produce jobs -p 0", "a\nb");
        using var admin = Connect(node);
        await using var stuck = new ShareConsumer(admin, "workers", ["jobs"]);
        await using var idle = new ShareConsumer(admin, "workers", ["jobs"]);
        await Wait.UntilAsync(async () => await stuck.PollAsync(10) is { Count: 2 });
        await idle.PollAsync(10);

        var consumers = (await new QueueSurvey(admin, CancellationToken.None).RequireAsync("workers")).Consumers;
        Assert.Equal([(0, false), (2, true)], consumers.Select(one => (one.Unacknowledged, one.OldestDeliverySeconds >= 0)).Order());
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
