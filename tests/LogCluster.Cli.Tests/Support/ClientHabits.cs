using System.Collections.Concurrent;
using System.Text;
using Confluent.Kafka;
using LogCluster.Harness.Clients;
using ErrorCode = Confluent.Kafka.ErrorCode;
using TopicPartition = Confluent.Kafka.TopicPartition;

namespace LogCluster.Cli.Tests.Support;

/// <summary>The same small applications in three client libraries at their defaults; Habits.java describes them.</summary>
internal sealed class ClientHabits(string bootstrap, string topic)
{
    public const string Java = "java";
    public const string Librdkafka = "librdkafka";
    public const string KafkaJs = "kafkajs";

    /// <summary>A member prints it after each commit.</summary>
    public const string Committed = "committed";

    public async Task ProduceAsync(string library, IEnumerable<string> lines)
    {
        if (library != Librdkafka)
        {
            var (file, arguments) = Command(library, "produce");
            await new Tool(file, arguments).RunAsync(input => input.WriteAsync(Encoding.UTF8.GetBytes(string.Join('\n', lines))).AsTask());
            return;
        }

        using var producer = new ProducerBuilder<string, string>(StockClient.Reaching(bootstrap)).Build();
        await Task.WhenAll(
            from line in lines
            let words = line.Split(' ')
            let headers = StockClient.HeadersOf(words[2..].Select(word => (word.Split('=')[0], word.Split('=')[1])))
            select producer.ProduceAsync(
                topic,
                new()
                {
                    Key = words[0],
                    Value = words[1],
                    Headers = headers,
                }
            )
        );
    }

    public IAsyncDisposable StartMember(string library, ConcurrentQueue<string> printed)
    {
        if (library != Librdkafka)
            return Start(library, "member", printed);
        var offsets = new Dictionary<TopicPartition, TopicPartitionOffset>();
        return new RunningMember(bootstrap, topic, topic, (consumer, read) =>
        {
            if (read is not null)
            {
                printed.Enqueue(read.Message.Value);
                if (read.Message.Value.StartsWith("sleep", StringComparison.Ordinal))
                    RealTime.Pass(int.Parse(read.Message.Value["sleep".Length..]));
                offsets[read.TopicPartition] = new(read.TopicPartition, read.Offset + 1);
            }

            try
            {
                consumer.Commit(offsets.Values);
                printed.Enqueue(Committed);
            }
            catch (KafkaException e)
                when (e.Error.Code is ErrorCode.Local_NoOffset or ErrorCode.RebalanceInProgress or ErrorCode.IllegalGeneration)
            {
                // It has read nothing yet, or the next poll ends the rebalance.
            }
        });
    }

    public IAsyncDisposable StartWorker(string library, ConcurrentQueue<string> printed) =>
        library == Java
            ? Start(library, "worker", printed)
            : new ShareWorker(
                StockClient.Reaching(bootstrap),
                topic,
                topic,
                job =>
                {
                    printed.Enqueue(job.Value);
                    return job.Value switch
                    {
                        "poison" => Acknowledgement.Reject,
                        "busy" => Acknowledgement.Release,
                        _ => Acknowledgement.Accept,
                    };
                },
                (_, _) => { }
            );

    public Task ResetWithKafkaJsAsync(long offset)
    {
        var (file, arguments) = Command(KafkaJs, "reset");
        return new Tool(file, [.. arguments, $"{offset}"]).RunAsync();
    }

    private MemberProcess Start(string library, string habit, ConcurrentQueue<string> printed)
    {
        var (file, arguments) = Command(library, habit);
        return new(printed.Enqueue, file, arguments);
    }

    private (string File, string[] Arguments) Command(string library, string habit) =>
        library == Java
            ? KafkaTools.Class(Path.Combine(Repository.Clients, "Habits.java"), habit, bootstrap, topic)
            : ("node", [Path.Combine(Repository.Clients, "kafkajs-habits.cjs"), habit, bootstrap, topic]);
}
