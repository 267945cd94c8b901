namespace LogCluster.Interop.Nodes;

/// <summary>Both write paths of the journal, on a real node.</summary>
public sealed class JournalTests
{
    /// <summary>These commits fit into the first journal file. Once that is full, the node flushes the segment.</summary>
    private const int RecordCount = 200;

    [Theory]
    [InlineData(true)]
    [InlineData(false)]
    public async Task The_journal_restores_records_that_were_acknowledged_one_by_one(bool usesDirectIo)
    {
        await using var node = await BrokerProcess.StartAsync($"logcluster.journal.direct.io.enable={usesDirectIo}");
        string[] values = [.. Enumerable.Range(0, RecordCount).Select(number => $"{number}")];
        var config = new Confluent.Kafka.ProducerConfig { BootstrapServers = node.Bootstrap, LingerMs = 0 };
        using (var producer = new Confluent.Kafka.ProducerBuilder<string, string>(config).Build())
        {
            foreach (var value in values)
                await producer.ProduceAsync(new Confluent.Kafka.TopicPartition("t", 0), new() { Value = value });
        }

        var fileSystem = await new Tool("stat", "--file-system", "--format=%t", node.DataDirectory).OutputAsync();
        var mappings = await File.ReadAllTextAsync($"/proc/{node.ProcessId}/maps");
        Assert.Equal(usesDirectIo && fileSystem.Trim() is "ef53" or "58465342", mappings.Contains("[aio]", StringComparison.Ordinal));

        // A power failure may lose all of a segment that was never flushed.
        await node.KillAsync();
        await File.WriteAllBytesAsync(Path.Combine(node.DataDirectory, "t-0", "00000000000000000000.log"), []);
        await node.StartAgainAsync();

        Assert.Equal(values, StockClient.Values(node.Bootstrap, "t", RecordCount));
    }
}
