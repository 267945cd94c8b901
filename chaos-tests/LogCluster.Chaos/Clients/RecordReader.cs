using System.Diagnostics;
using System.Text;
using Confluent.Kafka;
using LogCluster.Chaos.Histories;

namespace LogCluster.Chaos.Clients;

/// <summary>Reads partitions from their start without a group, with librdkafka, until it is disposed.</summary>
internal sealed class RecordReader : IAsyncDisposable
{
    private static readonly TimeSpan Poll = TimeSpan.FromMilliseconds(200);

    private readonly CancellationTokenSource _stop = new();
    private readonly Task _run;

    public RecordReader(string bootstrap, HistoryWriter history, string name, params TopicPartition[] partitions)
    {
        history.Add(new ReaderStarted(name, [.. partitions.Select(RecordProducer.NameOf)]));
        _run = Task.Factory.StartNew(() => Run(bootstrap, history, name, partitions), TaskCreationOptions.LongRunning);
    }

    private void Run(string bootstrap, HistoryWriter history, string name, TopicPartition[] partitions)
    {
        var next = partitions.ToDictionary(partition => partition, _ => Offset.Beginning);
        while (!_stop.IsCancellationRequested)
        {
            var consumer = StockClient.Consumer(bootstrap, partitions[0].Topic);
            consumer.Assign(next.Select(position => new TopicPartitionOffset(position.Key, position.Value)));
            for (var silence = Stopwatch.StartNew(); !_stop.IsCancellationRequested && silence.Elapsed < HungClient.Silence; )
            {
                if (Read(consumer) is not { } read)
                    continue;
                silence.Restart();
                next[read.TopicPartition] = read.Offset + 1;
                history.Add(
                    new RecordRead(
                        name,
                        RecordProducer.NameOf(read.TopicPartition),
                        read.Offset,
                        Encoding.UTF8.GetString(read.Message.Value),
                        HistoryWriter.NowMs
                    )
                );
            }

            HungClient.Dispose(consumer.Dispose);
            if (!_stop.IsCancellationRequested)
                history.Add(new ClientReplaced(name, HistoryWriter.NowMs));
        }
    }

    private static ConsumeResult<byte[], byte[]>? Read(IConsumer<byte[], byte[]> consumer)
    {
        try
        {
            return consumer.Consume(Poll);
        }
        catch (ConsumeException)
        {
            // It continues by itself. If it does not, the checker notices that it waits for records.
            return null;
        }
    }

    public async ValueTask DisposeAsync()
    {
        await _stop.CancelAsync();
        await _run;
        _stop.Dispose();
    }
}
