using LogCluster.Cli.Tests.Support;

namespace LogCluster.Cli.Tests.Live;

public sealed class ReplicationHealthTests
{
    [Fact]
    public async Task Health_reports_single_copies_with_a_command_that_replicates_them_and_spreads_their_leaders()
    {
        await using var cluster = await BrokerCluster.StartAsync();
        var logctl = new Logctl(cluster.Bootstrap);
        (await logctl.RunAsync("topics create orders.eu orders.us --assignment 1,1,1")).Succeeded();

        var warning = Assert.Single(await WarningsAsync(logctl, "replicas"));
        (await logctl.RunAsync(warning.Split("run: logctl ")[1].Replace("'", "", StringComparison.Ordinal))).Succeeded();

        var partitions = (await logctl.RunAsync("topics describe -o jsonl")).Succeeded().Objects;
        Assert.All(partitions, partition => Assert.Equal(3, partition.GetProperty("replicas").GetArrayLength()));
        Assert.Equal([2, 2, 2], partitions.CountBy(one => one.GetProperty("replicas")[0].GetInt32()).Select(count => count.Value));
        Assert.Empty(await WarningsAsync(logctl, "replicas"));

        (await logctl.RunAsync("topics alter orders.eu --replication-factor 4")).EndedWith(1);
        (await logctl.RunAsync("topics alter orders.eu --replication-factor 1")).Succeeded();
        Assert.Empty(await WarningsAsync(logctl, "replicas"));
        (await logctl.RunAsync("topics alter orders.eu --replication-factor 1 --execute")).Succeeded();
        await Wait.UntilAsync(async () => (await WarningsAsync(logctl, "replicas")).Count == 1);
    }

    [Fact]
    public async Task Health_reports_overridden_file_settings_and_differing_topic_defaults()
    {
        await using var cluster = await BrokerCluster.StartAsync(3, id => [$"log.segment.bytes={(id == 3 ? 2 : 1) << 20}"]);
        var logctl = new Logctl(cluster.Bootstrap);
        (await logctl.RunAsync("config alter broker --set min.insync.replicas=1")).Succeeded();
        await Wait.UntilAsync(async () =>
            (await WarningsAsync(logctl, "settings")) is [var overridden, _] && overridden.Contains("1, 2, 3", StringComparison.Ordinal)
        );

        var warnings = await WarningsAsync(logctl, "settings");
        Assert.Contains("sets min.insync.replicas=2, but the stored value min.insync.replicas=1", warnings[0], StringComparison.Ordinal);
        Assert.Contains("log.segment.bytes differs between brokers", warnings[1], StringComparison.Ordinal);
        (await logctl.RunAsync(warnings[0].Split("with: logctl ")[1])).Succeeded();
        await Wait.UntilAsync(async () => (await WarningsAsync(logctl, "settings")).Count == 1);
    }

    private static async Task<List<string>> WarningsAsync(Logctl logctl, string area) =>
        [
            .. (await logctl.RunAsync("health --disk-full 100 -o jsonl"))
                .Objects.Where(check => check.GetProperty("area").GetString() == area)
                .SelectMany(check => check.GetProperty("warnings").EnumerateArray())
                .Select(warning => warning.GetString()!),
        ];
}
