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

    [Theory]
    [InlineData(1, "_schemas has cleanup.policy=delete")]
    [InlineData(3, "_schemas has 3 partitions")]
    public async Task Health_reports_a_schemas_topic_that_the_registry_cannot_use(int partitions, string problem)
    {
        using var data = new TemporaryDirectory();
        await using (var plain = await BrokerProcess.StartAsync($"log.dirs={data.Path}"))
        {
            var logctl = new Logctl(plain.Bootstrap);
            (await logctl.RunAsync($"topics create _schemas --partitions {partitions}")).Succeeded();
            (await logctl.RunAsync("health --disk-full 100 --wait 60s")).Succeeded();
        }

        await using var node = await BrokerProcess.StartAsync($"log.dirs={data.Path}", "schema.registry.listener=127.0.0.1:0");
        await CureAsync(new Logctl(node.Bootstrap), problem, "schemas");
    }

    private static async Task CureAsync(Logctl logctl, string problem, string area = "internal")
    {
        var check = (await logctl.RunAsync("health --disk-full 100 -o jsonl"))
            .EndedWith(1)
            .Objects.Single(check => check.GetProperty("area").GetString() == area);
        var said = Assert.Single(check.GetProperty("details").EnumerateArray()).GetString()!;
        Assert.StartsWith(problem, said, StringComparison.Ordinal);
        (await logctl.RunAsync(said.Split(["Run: logctl ", "run: logctl "], StringSplitOptions.None)[1])).Succeeded();
        (await logctl.RunAsync("health --disk-full 100 --wait 60s")).Succeeded();
    }
}
