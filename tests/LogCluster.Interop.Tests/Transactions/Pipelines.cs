namespace LogCluster.Interop.Transactions;

/// <summary>
/// Confluent.Kafka, kafkajs and, where it is installed, Kafka's own client copy a topic in transactions, while the test disturbs the
/// cluster. Every copy must be the exact image.
/// </summary>
internal sealed class Pipelines : IAsyncDisposable
{
    private const string Confluent = "confluent";
    private const string KafkaJs = "kafkajs";
    private const string Java = "java";

    private readonly CopiedTopic _topic;
    private readonly ConfluentCopier _confluent;
    private readonly MemberProcess _kafkajs;
    private readonly JavaCopier? _java;
    private bool _isStopped;

    private Pipelines(string bootstrap, CopiedTopic topic)
    {
        _topic = topic;
        _confluent = new ConfluentCopier(bootstrap, Confluent, CopiedTopic.Name, Confluent).Start();
        _kafkajs = new MemberProcess(
            _ => { },
            "node",
            Path.Combine(Repository.Clients, "kafkajs-copier.cjs"),
            bootstrap,
            CopiedTopic.Name,
            KafkaJs,
            KafkaJs
        );
        _java = KafkaTools.Missing is null ? new JavaCopier(bootstrap, Java, CopiedTopic.Name, Java, partition: 0) : null;
    }

    /// <summary>Completes when the first copies have arrived.</summary>
    public static async Task<Pipelines> StartAsync(string bootstrap)
    {
        var pipelines = new Pipelines(bootstrap, await CopiedTopic.StartAsync(bootstrap, [Confluent, KafkaJs, Java]));
        try
        {
            pipelines.Await(countMin: 1);
            return pipelines;
        }
        catch
        {
            await pipelines.DisposeAsync();
            throw;
        }
    }

    private void Await(int countMin)
    {
        _topic.Read(Confluent, countMin: countMin);
        _topic.Read(KafkaJs, countMin: countMin, otherwise: () => _kafkajs.Errors);
    }

    /// <summary>Ends the topic, lets the copiers copy the rest, and compares.</summary>
    public async Task CompleteAsync()
    {
        await _topic.StopSendingAsync();
        var original = _topic.Read(CopiedTopic.Name);
        Await(original.Sum(partition => partition.Count));
        if (_java is not null)
            _topic.Read(Java, partitions: 1, countMin: original[0].Count, () => _java.Errors);
        await StopAsync();
        AssertExactCopy(original, Confluent);
        AssertExactCopy(original, KafkaJs, _kafkajs.Errors);
        if (_java is not null)
            AssertExactCopy([original[0]], Java, _java.Errors);
    }

    private void AssertExactCopy(IReadOnlyList<IReadOnlyList<string>> original, string topic, string errors = "")
    {
        foreach (var (partition, (expected, copy)) in original.Zip(_topic.Read(topic, original.Count)).Index())
            Assert.True(
                copy.SequenceEqual(expected),
                $"{topic}-{partition} differs from record {expected.Zip(copy).TakeWhile(pair => pair.First == pair.Second).Count()} on. "
                    + $"Of {expected.Count} records, {expected.Except(copy).Count()} are missing, and the copy has {copy.Count}.\n{errors}"
            );
    }

    private async Task StopAsync()
    {
        if (_isStopped)
            return;
        _isStopped = true;
        await _confluent.DisposeAsync();
        await _kafkajs.DisposeAsync();
        if (_java is not null)
            await _java.DisposeAsync();
    }

    public async ValueTask DisposeAsync()
    {
        await StopAsync();
        await _topic.DisposeAsync();
    }
}
