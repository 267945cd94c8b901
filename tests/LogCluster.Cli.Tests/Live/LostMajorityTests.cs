using LogCluster.Cli.Tests.Support;

namespace LogCluster.Cli.Tests.Live;

/// <summary>What docs/operate/disaster-recovery.md says for the case that most controllers are lost permanently.</summary>
public sealed class LostMajorityTests
{
    [Fact]
    public async Task One_controller_continues_the_cluster_and_the_others_follow_it()
    {
        await using var cluster = await BrokerCluster.StartAsync("controller.quorum.auto.join.enable=true");
        var logctl = new Logctl(cluster.Bootstrap);
        (await logctl.RunAsync("topics create orders --partitions 3")).Succeeded();
        (await logctl.RunAsync("produce orders", "a\nb\nc")).Succeeded();
        await Task.WhenAll(cluster.Nodes.Select(node => node.KillAsync()));

        var (last, kept) = (cluster.Nodes[0], cluster.Nodes[2]);
        Assert.Contains("Nothing was changed.", await last.RunOfflineAsync("recover-quorum"), StringComparison.Ordinal);
        Assert.Contains(
            "Node 1 is the only controller now.",
            await last.RunOfflineAsync("recover-quorum", "--execute"),
            StringComparison.Ordinal
        );
        await last.StartAgainAsync();
        Assert.Equal(
            1,
            (await new Logctl(last.Bootstrap).RunAsync("quorum describe -o jsonl")).Objects.Single().GetProperty("node").GetInt32()
        );

        // Node 2 has a new disk, and node 3 the old one without its metadata.
        await cluster.StartWipedAsync(2);
        Assert.Contains("Nothing was changed.", await kept.RunOfflineAsync("recover-quorum", "--follow"), StringComparison.Ordinal);
        string[] follow = ["recover-quorum", "--follow", "--execute"];
        Assert.Contains("-stray.", await kept.RunOfflineAsync(follow), StringComparison.Ordinal);
        Assert.Contains("has no metadata log", await kept.RunOfflineAsync(follow), StringComparison.Ordinal);
        await kept.StartAgainAsync();
        (await logctl.RunAsync("health --wait 60s --disk-full 100")).Succeeded();
        Assert.Equal(["a", "b", "c"], (await logctl.RunAsync("consume orders")).Succeeded().Lines.Order());

        // They become voters one after the other, when they have the metadata.
        await Wait.ForAsync(
            () => logctl.RunAsync("quorum describe -o jsonl"),
            quorum => quorum.Succeeded().Objects.Count(replica => replica.GetProperty("role").GetString() is "leader" or "voter") == 3
        );
    }

    [Fact]
    public async Task Health_names_the_brokers_that_partitions_wait_for_and_one_command_goes_on_without_them()
    {
        await using var cluster = await BrokerCluster.StartAsync("offsets.topic.num.partitions=1");
        var logctl = new Logctl(cluster.Bootstrap);
        (await logctl.RunAsync("topics create orders --partitions 1")).Succeeded();
        (await logctl.RunAsync("topics create __transaction_state --partitions 1")).Succeeded();
        (await logctl.RunAsync("offsets commit readers --offset orders:0=0 --execute")).Succeeded();
        var plan = (await logctl.RunAsync("topics delete __consumer_offsets")).Succeeded();
        Assert.Contains("deletes all committed offsets", plan.Errors, StringComparison.Ordinal);
        await Task.WhenAll(cluster.Nodes.Select(node => node.KillAsync()));

        // The second time, nodes 2 and 3 are mere brokers, which may come back.
        var last = cluster.Nodes[0];
        await last.RunOfflineAsync("recover-quorum", "--execute");
        await last.RunOfflineAsync("recover-quorum", "--execute");
        await last.StartAgainAsync();
        logctl = new Logctl(last.Bootstrap);
        // The advice comes when their sessions have expired.
        var advised = await Wait.ForAsync(
            () => logctl.RunAsync("health --disk-full 100 -o jsonl"),
            result => result.Lines.Any(line => line.Contains("--unclean", StringComparison.Ordinal))
        );
        var health = advised
            .EndedWith(1)
            .Objects.ToDictionary(check => check.GetProperty("area").GetString()!, check => check.GetProperty("details").ToString());
        const string GoOn = "partitions elect-leader --all --unclean --execute";
        Assert.Contains("3 of them wait for brokers 2, 3", health["leaders"], StringComparison.Ordinal);
        Assert.Contains($"logctl {GoOn}", health["leaders"], StringComparison.Ordinal);
        Assert.Contains("could not be checked: no leader for 1 of 1", health["groups"], StringComparison.Ordinal);
        Assert.Contains("could not be checked: no leader for 1 of 1", health["transactions"], StringComparison.Ordinal);

        // Right after its start, the controller may not know yet where the logs end.
        var election = await Wait.ForAsync(() => logctl.RunAsync($"{GoOn} -o jsonl"), result => !AsksToTryAgain(result));
        var elected = election.Succeeded().Objects;
        Assert.Equal(["elected", "elected", "elected"], elected.Select(row => row.GetProperty("result").GetString()));
    }

    [Fact]
    public async Task Health_advises_no_unclean_election_while_the_silent_brokers_have_a_session()
    {
        await using var cluster = await BrokerCluster.StartAsync("broker.session.timeout.ms=600000");
        var logctl = new Logctl(cluster.Nodes[0].Bootstrap);
        (await logctl.RunAsync("topics create orders --partitions 1")).Succeeded();
        await Wait.ForAsync(() => logctl.LinesAsync("topics list -o jsonl"), lines => lines.Length > 0);
        await Task.WhenAll(cluster.Nodes.Select(node => node.KillAsync()));
        var last = cluster.Nodes[0];
        await last.RunOfflineAsync("recover-quorum", "--execute");
        await last.RunOfflineAsync("recover-quorum", "--execute");
        await last.StartAgainAsync();
        var health = string.Join('\n', (await logctl.RunAsync("health -o jsonl")).EndedWith(1).Lines);
        Assert.Contains("waits for brokers 2, 3", health, StringComparison.Ordinal);
        Assert.DoesNotContain("--unclean", health, StringComparison.Ordinal);
    }

    private static bool AsksToTryAgain(CommandResult result) =>
        result.Lines.Any(line => line.Contains("Retry in a few seconds", StringComparison.Ordinal));
}
