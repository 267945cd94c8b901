using System.Text;
using Confluent.Kafka;
using Confluent.Kafka.Admin;

namespace Recipes;

/// <summary>The calls of Confluent.Kafka that all recipes share. Nothing here is specific to exchanges.</summary>
internal sealed class Cluster(string bootstrap) : IDisposable
{
    private readonly IProducer<string, string> _producer = new ProducerBuilder<string, string>(
        new ProducerConfig
        {
            BootstrapServers = bootstrap,
            EnableIdempotence = true,
            Partitioner = Partitioner.Murmur2Random,
        }
    ).Build();

    public string Bootstrap => bootstrap;

    public async Task CreateTopicAsync(string name, params (string Key, string Value)[] settings)
    {
        using var admin = new DependentAdminClientBuilder(_producer.Handle).Build();
        var topic = new TopicSpecification
        {
            Name = name,
            NumPartitions = 1,
            Configs = settings.ToDictionary(StringComparer.Ordinal),
        };
        await admin.CreateTopicsAsync([topic]);
    }

    /// <summary>Completes when the cluster has acknowledged the record.</summary>
    public Task SendAsync(string topic, string key, string value, params (string Name, string Value)[] headers)
    {
        var message = new Message<string, string>
        {
            Key = key,
            Value = value,
            Headers = [],
        };
        foreach (var header in headers)
            message.Headers.Add(header.Name, Encoding.UTF8.GetBytes(header.Value));
        return _producer.ProduceAsync(topic, message);
    }

    /// <summary>Never ends. Commits a message when the caller asks for the next one, so a crash loses none.</summary>
    public IEnumerable<Message<string, string>> Receive(string topic, string group)
    {
        var config = new ConsumerConfig
        {
            BootstrapServers = bootstrap,
            GroupId = group,
            AutoOffsetReset = AutoOffsetReset.Earliest,
            EnableAutoCommit = false,
        };
        using var consumer = new ConsumerBuilder<string, string>(config).Build();
        consumer.Subscribe(topic);
        try
        {
            while (true)
            {
                var record = consumer.Consume();
                yield return record.Message;
                consumer.Commit(record);
            }
        }
        finally
        {
            consumer.Close();
        }
    }

    /// <summary>Waits for the first messages of a topic, and prints them.</summary>
    public void Print(string topic, int count)
    {
        foreach (var message in Receive(topic, group: $"{topic}-printer").Take(count))
            Console.WriteLine($"{topic}: {message.Key} {message.Value}");
    }

    public void Dispose() => _producer.Dispose();
}
