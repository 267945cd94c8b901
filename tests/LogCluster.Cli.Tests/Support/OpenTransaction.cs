using Confluent.Kafka;
using TopicPartition = Confluent.Kafka.TopicPartition;

namespace LogCluster.Cli.Tests.Support;

/// <summary>
/// A producer whose transaction has a record at the end of partition 0 of a topic, and an offset of a group. Disposing leaves the
/// transaction open.
/// </summary>
internal sealed class OpenTransaction : IDisposable
{
    private readonly IProducer<Null, string> _producer;

    public OpenTransaction(string bootstrap, string id, string topic, string group, int timeoutMs = 600_000, TimeSpan recordAge = default)
    {
        _producer = new ProducerBuilder<Null, string>(
            new ProducerConfig
            {
                BootstrapServers = bootstrap,
                TransactionalId = id,
                TransactionTimeoutMs = timeoutMs,
            }
        ).SetLogHandler((_, _) => { }).Build();
        using var consumer = new ConsumerBuilder<Ignore, Ignore>(new ConsumerConfig { BootstrapServers = bootstrap, GroupId = group })
            .SetLogHandler((_, _) => { })
            .Build();
        _producer.InitTransactions(Wait.DefaultTimeout);
        _producer.BeginTransaction();
        _producer.Produce(
            new TopicPartition(topic, 0),
            new Message<Null, string> { Value = "in the transaction", Timestamp = new Timestamp(DateTime.UtcNow - recordAge) }
        );
        Assert.Equal(0, _producer.Flush(Wait.DefaultTimeout));
        _producer.SendOffsetsToTransaction([new TopicPartitionOffset(topic, 0, 0)], consumer.ConsumerGroupMetadata, Wait.DefaultTimeout);
    }

    public void Commit() => _producer.CommitTransaction(Wait.DefaultTimeout);

    public void Dispose() => _producer.Dispose();
}
