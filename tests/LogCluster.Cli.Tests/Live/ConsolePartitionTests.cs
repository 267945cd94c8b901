using LogCluster.Cli.Tests.Support;

namespace LogCluster.Cli.Tests.Live;

public sealed class ConsolePartitionTests
{
    [Fact]
    [Trait("Category", "Long")]
    public async Task A_move_that_cannot_end_is_refused_or_cancelled_and_an_unclean_election_takes_only_confirmed_partitions()
    {
        await using var cluster = await AmqpNodes.StartAsync(3, "min.insync.replicas=1");
        var logctl = new Logctl(cluster.Nodes[0].Bootstrap);
        await logctl.LinesAsync("topics create orders --assignment 1");
        await logctl.LinesAsync("topics create pair --assignment 2:3,2:3");
        await cluster.Nodes[2].TerminateAsync();
        await logctl.UntilAsync("2", "topics list pair", "underReplicated");
        using var console = await ServedConsole.StartAsync(logctl);

        foreach (
            var (brokers, reason) in new[] { ("1,3", "out of service"), ("9", "not part"), ("1,1", "only one"), ("x", "not a broker id") }
        )
            Assert.Contains(
                reason,
                await console.RefusalAsync(HttpMethod.Post, $"topics/orders/move?brokers={brokers}"),
                StringComparison.Ordinal
            );
        await logctl.LinesAsync("partitions move orders --to 3 --execute");
        Assert.True((await console.GetAsync("topics/orders/move/cancellation")).GetProperty("isReady").GetBoolean());
        await console.CallAsync(HttpMethod.Delete, "topics/orders/move");
        Assert.Empty(await logctl.ColumnsAsync("partitions moves", "topic"));

        await cluster.Nodes[1].KillAsync();
        await cluster.Nodes[2].StartAgainAsync();
        await Wait.ForAsync(() => console.GetAsync("unclean-election"), preview => preview.GetProperty("changes").GetArrayLength() == 2);
        await console.CallAsync(HttpMethod.Post, "unclean-election", new { subjects = (string[])["pair-0"] });
        await logctl.UntilAsync("1", "topics list pair", "offline");
    }
}
