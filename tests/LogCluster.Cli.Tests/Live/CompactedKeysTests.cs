using Confluent.Kafka;
using LogCluster.Cli.Tests.Support;

namespace LogCluster.Cli.Tests.Live;

/// <summary>A record that a tool writes into a compacted topic reaches the partition in which an application keeps its key.</summary>
public sealed class CompactedKeysTests(LiveBroker live) : IClassFixture<LiveBroker>
{
    private static readonly string[] Keys = [.. Enumerable.Range(0, 12).Select(number => $"customer-{number}")];

    private Logctl Logctl => live.Logctl;

    [Fact]
    public async Task Tombstones_values_and_dead_letters_follow_the_keys_of_librdkafka()
    {
        var (topic, dead) = (await NewTopicAsync(), await live.NewTopicAsync());
        await WriteWithLibrdkafkaAsync(topic, Keys[..6]);
        using (var console = await ServedConsole.StartAsync(Logctl))
        {
            foreach (var key in Keys[..3].Select(System.Text.Encoding.UTF8.GetBytes))
            {
                var tombstone = new
                {
                    key,
                    value = (byte[]?)null,
                    headers = Array.Empty<object>(),
                };
                await console.CallAsync(HttpMethod.Post, $"topics/{topic}/records", tombstone);
            }
        }

        var lines = string.Join('\n', Keys.Select(key => $"{key}:new"));
        await Logctl.LinesAsync($"produce {topic} -K :", lines);
        await Logctl.LinesAsync($"produce {topic} -K : --partitioner crc32", lines);
        await Logctl.LinesAsync($"produce {dead} -K :", lines);
        await Logctl.LinesAsync($"deadletters redrive {dead} --target {topic} --execute");
        await WriteWithLibrdkafkaAsync(topic, Keys);

        var places = await Logctl.ColumnsAsync($"consume {topic}", "key", "partition");
        Assert.Equal((9 + (4 * Keys.Length), Keys.Length), (places.Length, places.Distinct(StringComparer.Ordinal).Count()));
    }

    [Fact]
    public async Task A_key_without_a_known_partition_is_refused()
    {
        var topic = await NewTopicAsync();
        await Logctl.LinesAsync($"produce {topic} -K : -p 5", string.Join('\n', Keys.Select(key => $"{key}:old")));
        await Logctl.LinesAsync($"produce {topic} -K : -p 6", $"{Keys[1]}:stray");

        (await Logctl.RunAsync($"produce {topic} -K : --null -", $"{Keys[0]}:-\n{Keys[1]}:-")).Failed(
            1,
            "this key is in the partitions 5 and 6. The 1 record before it was written. Specify the partition"
        );
        (await Logctl.RunAsync($"produce {topic} -K :", "new:value")).Failed(1, "match no known partitioner");
        Assert.Equal(Keys.Length + 1, (await Logctl.ColumnsAsync($"consume {topic} -p 5", "key")).Length);
    }

    private async Task<string> NewTopicAsync()
    {
        var topic = live.NewName("compacted");
        await Logctl.LinesAsync($"topics create {topic} --partitions 12 --config cleanup.policy=compact");
        return topic;
    }

    private async Task WriteWithLibrdkafkaAsync(string topic, string[] keys)
    {
        using var producer = new ProducerBuilder<string, string>([new("bootstrap.servers", live.Broker.Bootstrap)]).Build();
        await Task.WhenAll(keys.Select(key => producer.ProduceAsync(topic, new() { Key = key, Value = "data" })));
    }
}
