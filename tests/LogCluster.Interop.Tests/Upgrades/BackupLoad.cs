using LogCluster.Interop.Nodes;

namespace LogCluster.Interop.Upgrades;

/// <summary>Runs a continuous backup, and exercises backups, restores and the schema registry on request. One call at a time.</summary>
internal sealed class BackupLoad : IDisposable
{
    private const string Topic = "orders";
    private const int RecordsPerCheck = 30;

    private readonly DirectoryInfo _directory = Directory.CreateTempSubdirectory("upgrade-backup");
    private readonly List<string> _subjects = [];
    private int _recordCount;

    private string RepositoryPath => Path.Combine(_directory.FullName, "repository");

    public async Task StartAsync(BrokerCluster cluster)
    {
        Directory.CreateDirectory(RepositoryPath);
        await LogctlAsync(cluster.Bootstrap, $"topics create {Topic} --partitions 3");
        await LogctlAsync(cluster.Bootstrap, $"backup start {RepositoryPath} --lag 10s");
        await RegisterSchemaAsync(cluster.Bootstrap);
    }

    /// <summary>Registers a schema through each node, backs up new records, and restores copies of a topic and of a queue.</summary>
    public async Task CheckAsync(BrokerCluster cluster)
    {
        var bootstrap = cluster.Bootstrap;
        foreach (var node in cluster.Nodes)
            await RegisterSchemaAsync(node.Bootstrap);
        var listed = await LogctlAsync(bootstrap, "schemas list");
        Assert.All(_subjects, subject => Assert.Contains(subject, listed, StringComparison.Ordinal));

        using var producer = StockClient.Producer(bootstrap, idempotent: true);
        for (var end = _recordCount + RecordsPerCheck; _recordCount < end; _recordCount++)
            await producer.ProduceAsync(new Confluent.Kafka.TopicPartition(Topic, _recordCount % 3), new() { Value = $"{_recordCount}" });
        await LogctlAsync(bootstrap, $"offsets commit billing --offset {Topic}:0=1 --execute");
        await LogctlAsync(bootstrap, "backup now");
        await LogctlAsync(bootstrap, $"backup verify {RepositoryPath}");

        var (topic, queue) = ($"{Topic}-{_recordCount}", $"{AmqpLoad.Held}-{_recordCount}");
        await LogctlAsync(bootstrap, $"restore topic {Topic} --as {topic} --execute");
        var values = (await LogctlAsync(bootstrap, $"consume {topic}")).Split('\n', StringSplitOptions.RemoveEmptyEntries);
        Assert.Equal(Enumerable.Range(0, _recordCount), values.Select(int.Parse).Order());
        await LogctlAsync(bootstrap, $"restore queue {AmqpLoad.Held} --as {queue} --execute");
        Assert.Contains(queue, await LogctlAsync(bootstrap, "queues list"), StringComparison.Ordinal);
        Assert.DoesNotContain("Kafka", await LogctlAsync(bootstrap, "exchanges list"), StringComparison.Ordinal);
    }

    public void Dispose() => _directory.Delete(recursive: true);

    private async Task RegisterSchemaAsync(string bootstrap)
    {
        var (name, file) = ($"s{_subjects.Count}", Path.Combine(_directory.FullName, "schema.avsc"));
        await File.WriteAllTextAsync(file, $$"""{"type":"record","name":"{{name}}","fields":[]}""");
        _subjects.Add($"{name}-value");
        await LogctlAsync(bootstrap, $"schemas register {_subjects[^1]} {file}");
    }

    private static Task<string> LogctlAsync(string bootstrap, string line) => QuorumText.Logctl(bootstrap, line.Split(' ')).OutputAsync();
}
