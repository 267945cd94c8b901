using LogCluster.Cli.Tests.Support;

namespace LogCluster.Cli.Tests.Live;

public sealed class InternalTopicHealthTests
{
    [Fact]
    public async Task Health_names_an_offsets_topic_with_too_few_replicas_and_its_cure_works()
    {
        await using var cluster = await BrokerCluster.StartAsync();
        var logctl = new Logctl(cluster.Bootstrap);
        (await logctl.RunAsync("topics create __consumer_offsets --partitions 2 --replicas 1")).Succeeded();
        await CureAsync(logctl, "__consumer_offsets has 1 replica, but offsets.topic.replication.factor is 3");
    }

    private static async Task CureAsync(Logctl logctl, string problem)
    {
        var check = (await logctl.RunAsync("health --disk-full 100 -o jsonl"))
            .EndedWith(1)
            .Objects.Single(check => check.GetProperty("area").GetString() == "internal");
        var said = Assert.Single(check.GetProperty("details").EnumerateArray()).GetString()!;
        Assert.StartsWith(problem, said, StringComparison.Ordinal);
        (await logctl.RunAsync(said.Split("Run: logctl ")[1])).Succeeded();
        (await logctl.RunAsync("health --disk-full 100 --wait 60s")).Succeeded();
    }
}
