using LogCluster.Cli.Tests.Support;
using LogCluster.Rules;

namespace LogCluster.Cli.Tests.Live;

/// <summary>What the tools and the node's pages make of standing work when permissions change, and of forged dead letters.</summary>
[Trait("Category", "Slow")]
public sealed class OwnersTests
{
    private static readonly string[] Secured = [$"authorizer.class.name={AccessPolicy.ClassName}", "allow.everyone.if.no.acl.found=true"];

    [Fact]
    public async Task Health_names_work_without_an_owner_or_a_right_and_no_page_names_it_after_a_revocation()
    {
        // The node moves on to the next variable, which deletes its data.
        var open = await BrokerProcess.StartAsync();
        var logctl = new Logctl(open.Bootstrap);
        try
        {
            await logctl.LinesAsync("topics create secret-out");
            await logctl.LinesAsync("exchanges create secret-in --bind secret-out");
            await logctl.LinesAsync("produce secret-in --header x-message-id=1 --header x-cron=@every_second", "tick");
        }
        finally
        {
            await open.TerminateAsync();
        }

        var address = $"127.0.0.1:{Ports.Free()}";
        await using var secured = open.With([.. Secured, $"logcluster.http.listener={address}"]);
        await secured.StartAgainAsync();
        logctl = new(secured.Bootstrap);
        await UntilHealthSaysAsync("uses secret-out without an owner", "1 cron message without an owner");
        await logctl.LinesAsync("produce secret-in", "goes on");
        await Wait.UntilAsync(async () => (await logctl.LinesAsync("consume secret-out")).Contains("goes on"));

        await logctl.LinesAsync("exchanges bind secret-in secret-out");
        await logctl.LinesAsync("acls add alice all topic/secret-out");
        await UntilHealthSaysAsync(
            "no longer has a required permission: User:ANONYMOUS may not write topic/secret-out",
            "target secret-out gets nothing"
        );

        using var http = new HttpClient { BaseAddress = new Uri($"http://{address}") };
        Assert.Contains("exchange=\"secret-in", await http.GetStringAsync("/metrics"), StringComparison.Ordinal);
        await logctl.LinesAsync("acls add alice all topic/secret-in");
        foreach (var page in new[] { "/metrics", "/groups", "/log", "/health/ready", "/health/safe-to-stop" })
        {
            using var response = await http.GetAsync(page);
            Assert.DoesNotContain("secret-", await response.Content.ReadAsStringAsync(), StringComparison.Ordinal);
        }

        Task UntilHealthSaysAsync(params string[] parts) =>
            Wait.UntilAsync(async () => parts.All((await logctl.RunAsync("health")).Output.Contains));
    }

    [Fact]
    public async Task A_binding_lends_a_redrive_no_right_that_its_owner_lacks()
    {
        await using var broker = await BrokerProcess.StartAsync(Secured);
        var logctl = new Logctl(broker.Bootstrap);
        foreach (var topic in new[] { "payments", "mine", "dead" })
            await logctl.LinesAsync($"topics create {topic}");
        await logctl.LinesAsync("produce payments", "secret");
        await logctl.LinesAsync("exchanges create in --bind payments --config exchange.deadletter.topic=dead");
        await logctl.LinesAsync(
            "produce dead --header __dlq.errors.topic=payments --header __dlq.errors.partition=0 --header __dlq.errors.offset=0",
            "secret"
        );
        (await logctl.RunAsync("deadletters redrive dead --target mine --execute")).Failed(1, "may have forged");

        await logctl.LinesAsync("acls add ANONYMOUS read topic/payments");
        (await logctl.RunAsync("deadletters redrive dead")).Failed(1, "may have forged");
    }

    [Fact]
    public async Task A_header_of_a_producer_does_not_steer_a_redrive()
    {
        const string Forged = "--header __dlq.errors.topic=payments";
        await using var broker = await BrokerProcess.StartAsync(Secured);
        var logctl = new Logctl(broker.Bootstrap);
        foreach (var topic in new[] { "payments", "orders", "dead" })
            await logctl.LinesAsync($"topics create {topic}");
        await logctl.LinesAsync("produce payments", "secret");
        await logctl.LinesAsync("exchanges create in --config exchange.deadletter.topic=dead");
        await logctl.LinesAsync($"produce in {Forged} --header x-dead-letter-topic=payments", "unroutable");
        await logctl.UntilAsync("in", "deadletters list dead", "origin");
        await logctl.LinesAsync("exchanges bind in orders");
        await logctl.LinesAsync("deadletters redrive dead --execute");
        Assert.Equal(["unroutable"], await logctl.LinesAsync("consume orders --follow --count 1"));

        await logctl.LinesAsync($"produce dead {Forged} --header __dlq.errors.partition=0 --header __dlq.errors.offset=0", "secret");
        (await logctl.RunAsync("deadletters redrive dead --execute")).Failed(1, "may have forged");
        (await logctl.RunAsync("deadletters redrive dead --target orders --execute")).Failed(1, "may have forged");
        await logctl.LinesAsync("exchanges bind in payments");
        (await logctl.RunAsync("deadletters redrive dead --target orders --execute")).Failed(1, "may have forged");
        Assert.Single(await logctl.LinesAsync("consume payments"));
        await logctl.LinesAsync("deadletters redrive dead --origin payments --execute");
        Assert.Equal(["secret", "secret"], await logctl.LinesAsync("consume payments"));
    }
}
