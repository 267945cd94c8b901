using System.Collections.Concurrent;
using Confluent.Kafka;

namespace LogCluster.Interop.Standbys;

/// <summary>
/// Consumers of four libraries, each with its own group, that read two partitions until disposal. Java and librdkafka use both group
/// protocols and manual assignment. They keep the default <c>auto.offset.reset=latest</c>, so an offset reset skips records.
/// </summary>
internal sealed class RunningConsumers : IAsyncDisposable
{
    private static readonly string[] Java = ["java-classic", "java-consumer", "java-assign"];
    private static readonly string[] Librdkafka = ["librdkafka-classic", "librdkafka-consumer", "librdkafka-assign"];

    private readonly ConcurrentQueue<(string Group, string Value)> _read = new();
    private readonly MemberProcess[] _processes;
    private readonly Task[] _threads;
    private volatile bool _isStopping;

    public RunningConsumers(string bootstrap, string topic)
    {
        var (java, arguments) = KafkaTools.Class(Path.Combine(Repository.Clients, "Readers.java"), [bootstrap, topic, .. Java]);
        _processes =
        [
            new(line => _read.Enqueue((line.Split(' ')[0], line.Split(' ')[^1])), java, arguments),
            Script("kafkajs", "node", "kafkajs-member.cjs"),
            Script("python", "/usr/bin/python3", "python-member.py"),
        ];
        _threads =
        [
            .. Librdkafka.Select(group => Task.Factory.StartNew(() => Read(bootstrap, topic, group), TaskCreationOptions.LongRunning)),
        ];

        MemberProcess Script(string group, string interpreter, string file) =>
            new(
                line => _read.Enqueue((group, line.Split(' ')[^1])),
                interpreter,
                Path.Combine(Repository.Clients, file),
                bootstrap,
                topic,
                group
            );
    }

    public static string[] Groups { get; } = [.. Java, .. Librdkafka, "kafkajs", "python"];

    /// <summary>Waits until every consumer has read all of these values.</summary>
    public Task UntilReadAsync(List<string> values)
    {
        var missing =
            from name in Groups
            let unread = values.Except(_read.Where(read => read.Group == name).Select(read => read.Value), StringComparer.Ordinal).ToList()
            where unread.Count > 0
            select $"{name} has not read {unread.Count} records: {string.Join(' ', unread)}";
        return Wait.UntilAsync(
            () => !missing.Any(),
            () => string.Join('\n', missing.Concat(_processes.Select(process => process.Errors))),
            Wait.LongTimeout
        );
    }

    public async ValueTask DisposeAsync()
    {
        _isStopping = true;
        foreach (var process in _processes)
            await process.DisposeAsync();
        await Task.WhenAll(_threads);
    }

    private void Read(string bootstrap, string topic, string group)
    {
        var config = new ConsumerConfig(StockClient.Reaching(bootstrap))
        {
            GroupId = group,
            GroupProtocol = group.EndsWith("consumer", StringComparison.Ordinal) ? GroupProtocol.Consumer : GroupProtocol.Classic,
            ReconnectBackoffMaxMs = 500,
        };
        using var consumer = new ConsumerBuilder<Ignore, string>(config).SetLogHandler((_, _) => { }).Build();
        if (group.EndsWith("assign", StringComparison.Ordinal))
            consumer.Assign([new TopicPartition(topic, 0), new TopicPartition(topic, 1)]);
        else
            consumer.Subscribe(topic);
        while (!_isStopping)
        {
            if (consumer.Consume(200) is { } read)
                _read.Enqueue((group, read.Message.Value));
        }
    }
}
