using LogCluster.Harness.Processes;

namespace LogCluster.Testing.Tests;

/// <summary>Unlike Confluent.Kafka, Kafka's own client has fetch sessions and share groups.</summary>
public sealed class JavaConsumerTests
{
    [KafkaToolsTheory]
    [Trait("Category", "Slow")]
    [InlineData("console-consumer")]
    [InlineData("console-share-consumer")]
    public async Task It_gets_the_record_that_is_sent_after_the_wait(string program)
    {
        await using var kafka = await TestCluster.StartAsync(new() { Timeout = TimeSpan.FromMinutes(2) });
        await kafka.CreateTopicAsync("t", partitions: 3);
        using var producer = kafka.Producer();
        await producer.SendAsync("t", "too early");
        var printed = KafkaTools
            .Run(program, "--bootstrap-server", kafka.BootstrapServers, "--topic", "t", "--group", "g", "--max-messages", "1")
            .OutputAsync();
        await kafka.WaitForConsumersAsync("g", "t");
        await producer.SendAsync("t", "in time");
        Assert.Contains("in time", await printed, StringComparison.Ordinal);
    }
}
