using LogCluster.Cli.Tests.Support;

namespace LogCluster.Cli.Tests.Live;

/// <summary>The files of a node, as a stop, a crash or a broken disk leaves them.</summary>
public sealed class DamagedLogTests
{
    [Fact]
    public async Task Records_before_a_damaged_batch_are_printed_and_the_way_behind_it_is_named()
    {
        await using var node = await BrokerProcess.StartAsync();
        var logctl = new Logctl(node.Bootstrap);
        (await logctl.RunAsync("topics create pay")).Succeeded();
        foreach (var batch in new[] { "a\nb", "damaged\nas well", "c" })
            (await logctl.RunAsync("produce pay", batch)).Succeeded();
        await node.TerminateAsync();
        var log = Path.Combine(node.DataDirectory, "pay-0", "00000000000000000000.log");
        var bytes = await File.ReadAllBytesAsync(log);
        bytes[bytes.AsSpan().IndexOf("damaged"u8)] ^= 1;
        await File.WriteAllBytesAsync(log, bytes);
        await node.StartAgainAsync();

        var name = $"pay-0 is damaged at offset 2 on broker 1, in {log}";
        var read = (await logctl.RunAsync("consume pay")).Failed(
            1,
            "pay-0: the batch at offset 2 is damaged: its checksum or its header is wrong. To read what follows: --partition 0 --from 4"
        );
        Assert.Equal(["a", "b"], read.Lines);
        Assert.Equal(["c"], (await logctl.RunAsync("consume pay --partition 0 --from 4")).Succeeded().Lines);
        Assert.Contains(name, (await logctl.RunAsync("health")).Output, StringComparison.Ordinal);
    }

    [Fact]
    public async Task A_killed_node_has_no_faults_and_a_running_one_is_noticed()
    {
        await using var node = await BrokerProcess.StartAsync();
        var logctl = new Logctl(node.Bootstrap);
        (await logctl.RunAsync("topics create pay")).Succeeded();
        (await logctl.RunAsync("produce pay", "a")).Succeeded();
        Assert.Contains(
            $"A running node uses {node.DataDirectory}",
            (await logctl.RunAsync($"log verify {node.DataDirectory}/pay-0")).Errors,
            StringComparison.Ordinal
        );
        await node.KillAsync();
        var verified = (await logctl.RunAsync($"log verify {node.DataDirectory} -o jsonl")).Succeeded();
        Assert.DoesNotContain("running", verified.Errors, StringComparison.Ordinal);
        Assert.All(verified.Objects, found => Assert.Equal("remark", found.GetProperty("kind").GetString()));
        Assert.Contains(verified.Objects, found =>
            found.GetProperty("file").GetString()!.EndsWith("pay-0/00000000000000000000.index", StringComparison.Ordinal)
        );
    }
}
