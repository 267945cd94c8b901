using System.Text.Json;
using LogCluster.Cli.Tests.Support;

namespace LogCluster.Cli.Tests.Live;

public sealed class TransactionsTests(LiveBroker live) : IClassFixture<LiveBroker>
{
    [Fact]
    public Task A_transaction_is_described_with_what_waits_for_it_and_aborted() =>
        TransactionScenarios.A_transaction_is_described_with_what_waits_for_it_and_aborted(
            live.Logctl,
            live.Broker.Bootstrap,
            live.NewName("copier")
        );

    [Fact]
    public async Task A_transaction_without_a_coordinator_is_found_and_aborted()
    {
        await using var node = await BrokerProcess.StartAsync();
        var logctl = new Logctl(node.Bootstrap);
        (await logctl.RunAsync("topics create orders --partitions 2")).Succeeded();
        using var transaction = new OpenTransaction(node.Bootstrap, "copier", "orders", "copiers");
        (await logctl.RunAsync("produce orders --partition 0", "behind it\n")).Succeeded();
        Assert.Empty((await logctl.RunAsync("txn find-hanging -o jsonl")).Succeeded().Objects);

        (await logctl.RunAsync("topics delete __transaction_state --execute")).Succeeded();
        var hanging = (await logctl.RunAsync("txn find-hanging -o jsonl"))
            .Succeeded()
            .Objects.First(row => row.GetProperty("topic").GetString() == "orders");
        Assert.Equal(2, hanging.GetProperty("waitingRecords").GetInt64());
        var abort = $"txn abort --topic orders --partition 0 --start-offset {hanging.GetProperty("startOffset").GetInt64()}";
        Assert.Contains("would abort", (await logctl.RunAsync(abort)).Succeeded().Output, StringComparison.Ordinal);
        Assert.Empty((await logctl.RunAsync("consume orders --committed")).Succeeded().Lines);
        (await logctl.RunAsync($"{abort} --execute")).Succeeded();
        Assert.Equal(["behind it"], (await logctl.RunAsync("consume orders --committed")).Succeeded().Lines);
    }

    [Fact]
    public async Task A_young_transaction_with_old_records_does_not_hang()
    {
        var name = live.NewName("backfill");
        (await live.Logctl.RunAsync($"topics create {name} --partitions 1")).Succeeded();
        using var transaction = new OpenTransaction(live.Broker.Bootstrap, name, name, name, recordAge: TimeSpan.FromHours(1));
        Assert.Empty((await live.Logctl.RunAsync($"txn find-hanging --topic {name} -o jsonl")).Succeeded().Objects);
        Assert.Single(
            (await live.Logctl.RunAsync($"txn find-hanging --topic {name} --max-transaction-timeout 0 -o jsonl")).Succeeded().Objects
        );
    }

    [Fact]
    public async Task A_search_on_an_unknown_broker_fails() =>
        (await live.Logctl.RunAsync("txn find-hanging --broker-id 9")).Failed(1, "no active broker 9");

    [Fact]
    public async Task Transactions_on_dead_nodes_do_not_look_absent_or_harmless()
    {
        await using var cluster = await BrokerCluster.StartAsync(
            "transaction.state.log.num.partitions=3",
            "offsets.topic.num.partitions=1"
        );
        var logctl = new Logctl(cluster.Bootstrap);
        (await logctl.RunAsync("topics create orders --assignment 2:3")).Succeeded();
        // The hash codes of these ids follow each other, so each node coordinates one.
        for (var i = 0; i < 3; i++)
            new OpenTransaction(cluster.Bootstrap, $"copier-{i}", "orders", "copiers").Dispose();
        var lost = (await logctl.RunAsync("txn list -o jsonl"))
            .Succeeded()
            .Objects.First(row => row.GetProperty("coordinator").GetInt32() != 1)
            .GetProperty("transactionalId")
            .GetString();
        await Task.WhenAll(cluster.Nodes[1].KillAsync(), cluster.Nodes[2].KillAsync());

        (await logctl.RunAsync($"txn describe {lost}")).Failed(1, $"Transaction {lost} has no coordinator");
        var kept = (await logctl.RunAsync("txn list -o jsonl")).Failed(1, "do not respond").Objects[0];
        Assert.Equal(JsonValueKind.Null, kept.GetProperty("waitingRecords").ValueKind);
    }

    [Fact, Trait("Category", "Long")]
    public async Task Health_names_a_transaction_that_blocks_consumers_after_its_timeout()
    {
        await using var node = await BrokerProcess.StartAsync("transaction.abort.timed.out.transaction.cleanup.interval.ms=3600000");
        var logctl = new Logctl(node.Bootstrap);
        (await logctl.RunAsync("topics create orders")).Succeeded();
        using var transaction = new OpenTransaction(node.Bootstrap, "copier", "orders", "copiers", timeoutMs: 1_000);
        (await logctl.RunAsync("health --disk-full 100")).Succeeded();
        var health = await Wait.ForAsync(() => logctl.RunAsync("health --disk-full 100"), result => result.ExitCode != 0, Wait.LongTimeout);
        Assert.Contains("copier has been open for", health.EndedWith(1).Output, StringComparison.Ordinal);
    }
}
