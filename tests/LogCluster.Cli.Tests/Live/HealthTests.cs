using System.Diagnostics;
using System.Text.RegularExpressions;
using LogCluster.Cli.Tests.Support;

namespace LogCluster.Cli.Tests.Live;

/// <summary>One node, whose health changes with what the test does to it.</summary>
public sealed class HealthTests
{
    /// <summary>More than a pipe and the buffers of logctl hold, so that a member stops reading when its output is not read.</summary>
    private const int Records = 30_000;

    [Fact]
    public async Task Health_names_a_full_disk_and_a_group_that_is_stuck()
    {
        await using var node = await BrokerProcess.StartAsync("logcluster.diagnosis.window.ms=2000");
        var logctl = new Logctl(node.Bootstrap);
        (await logctl.RunAsync("topics create orders")).Succeeded();
        Assert.Contains(
            "Clients can read and write",
            (await logctl.RunAsync("health --wait 60s --disk-full 100")).Succeeded().Lines[1],
            StringComparison.Ordinal
        );
        (await logctl.RunAsync("health --disk-full 0")).Failed(1, "");
        Assert.Contains("% full", (await logctl.RunAsync("health --disk-full 0")).Output, StringComparison.Ordinal);
        (await logctl.RunAsync("health --wait soon")).Failed(2, "--wait soon");
        await WatchTwiceAsync(logctl);

        // Old records, though too young for retention, and a member that does not get on.
        var hourAgo = DateTimeOffset.UtcNow.AddHours(-1).ToUnixTimeMilliseconds();
        (
            await logctl.RunAsync(
                $"produce orders --timestamp {hourAgo}",
                string.Concat(Enumerable.Range(0, Records).Select(i => $"a line that fills the pipe {i}\n"))
            )
        ).Succeeded();
        await logctl.LinesAsync("offsets commit billing --offset orders:0=0 --execute");
        using var member = logctl.Start("consume orders --group billing --follow");
        try
        {
            var stuck = "";
            for (var clock = Stopwatch.StartNew(); clock.Elapsed < TimeSpan.FromSeconds(90) && stuck.Length == 0; )
            {
                var groups = (await logctl.RunAsync("health --disk-full 100 -o jsonl"))
                    .Succeeded()
                    .Objects.Single(check => check.GetProperty("area").GetString() == "groups");
                stuck = string.Concat(groups.GetProperty("warnings").EnumerateArray());
            }

            Assert.Contains("billing is stuck at offset ", stuck, StringComparison.Ordinal);
        }
        finally
        {
            member.Kill();
        }
    }

    /// <summary>The checks come again, until Ctrl-C ends them with the exit code of the last ones.</summary>
    private static async Task WatchTwiceAsync(Logctl logctl)
    {
        using var watching = logctl.Start("health --watch 1 --disk-full 100 -o jsonl");
        for (var seen = 0; seen < 2; )
            seen += (await watching.StandardOutput.ReadLineAsync().WaitAsync(TimeSpan.FromSeconds(60)))!.Contains(
                "Clients can read and write",
                StringComparison.Ordinal
            )
                ? 1
                : 0;
        Signals.Send(watching.Id, 2);
        await watching.WaitForExitAsync();
        Assert.Equal(0, watching.ExitCode);
    }

    [Fact]
    public async Task A_wrong_advertised_address_is_named_instead_of_a_lost_leader()
    {
        await using var node = await BrokerProcess.StartAsync("advertised.listeners=PLAINTEXT://broker.invalid:9092");
        var logctl = new Logctl(node.Bootstrap);
        Assert.Contains(
            "Clients cannot reach 1 of 1 broker at the advertised address",
            (await logctl.RunAsync("health --disk-full 100")).EndedWith(1).Output,
            StringComparison.Ordinal
        );
        (await logctl.RunAsync("topics create orders")).Succeeded();
        var wrong =
            $"Broker 1 responds at {node.Bootstrap}, but sends clients to broker.invalid:9092, which does not resolve. "
            + "Check advertised.listeners "
            + "(in a container: LOGCLUSTER_ADVERTISED_LISTENERS).";
        var health = (await logctl.RunAsync("health --disk-full 100 -o jsonl"))
            .EndedWith(1)
            .Objects.ToDictionary(check => check.GetProperty("area").GetString()!, check => check.GetProperty("details").ToString());
        Assert.Contains("Clients cannot write to 1 of 1 partition", health["clients"], StringComparison.Ordinal);
        Assert.Contains(wrong.TrimEnd('.'), health["brokers"], StringComparison.Ordinal);
        Assert.Contains("the only partition has a leader", health["leaders"], StringComparison.Ordinal);
        (await logctl.RunAsync("produce orders", "a")).Failed(1, wrong);
        (await logctl.RunAsync("consume orders")).Failed(1, wrong);
        (await logctl.RunAsync("groups describe billing")).Failed(1, wrong);
        Assert.NotEmpty((await logctl.RunAsync("topics describe orders")).Failed(1, wrong).Output);
    }

    [Fact]
    public async Task Health_without_a_broker_fails_and_a_wait_for_it_succeeds()
    {
        await using var node = BrokerProcess.Create();
        var logctl = new Logctl(node.Bootstrap);
        Assert.Contains("No broker responds", (await logctl.RunAsync("health")).EndedWith(1).Output, StringComparison.Ordinal);
        var waiting = logctl.RunAsync("health --wait 80s --disk-full 100");
        await node.StartAgainAsync();
        (await waiting).Succeeded();
    }

    [Fact]
    public async Task A_broker_that_only_this_client_cannot_reach_is_not_called_offline()
    {
        await using var cluster = await BrokerCluster.StartAsync(3, id => id == 3 ? ["advertised.listeners=PLAINTEXT://127.0.0.1:1"] : []);
        var logctl = new Logctl(cluster.Nodes[0].Bootstrap);
        await logctl.LinesAsync("topics create far --assignment 3 --config min.insync.replicas=1");
        await logctl.LinesAsync("partitions move far --to 2 --execute");
        var told = "";
        for (var attempt = 0; attempt < 5 && !told.Contains("broker 3 is running", StringComparison.Ordinal); attempt++)
            told = (await logctl.RunAsync("health --disk-full 100")).Output;
        Assert.Contains("broker 3 is running, but 127.0.0.1:1 cannot be reached from here", told, StringComparison.Ordinal);
        Assert.True(Regex.IsMatch(told, "(?s)leaders +ok.*replicas +ok.*moves +ok +1 partition being reassigned"), told);
        await logctl.LinesAsync("topics create lonely --assignment 1");
        Assert.Matches("warning +these topics have replication factor 1.*lonely", (await logctl.RunAsync("health --disk-full 100")).Output);
    }

    [Fact]
    public async Task A_log_that_the_start_truncated_is_a_warning()
    {
        await using var node = await BrokerProcess.StartAsync();
        var logctl = new Logctl(node.Bootstrap);
        await logctl.LinesAsync("topics create orders");
        await logctl.LinesAsync("produce orders", "first");
        await logctl.LinesAsync("produce orders", "second");
        await node.KillAsync();
        using (var segment = File.OpenHandle(Directory.GetFiles($"{node.DataDirectory}/orders-0", "*.log")[0], access: FileAccess.Write))
            await RandomAccess.WriteAsync(segment, "xx"u8.ToArray(), fileOffset: 68);
        await node.StartAgainAsync();
        Assert.Matches(
            "warning +broker 1 has 1 partition truncated .*orders-0",
            (await logctl.RunAsync("health --disk-full 100")).Succeeded().Output
        );
    }
}
