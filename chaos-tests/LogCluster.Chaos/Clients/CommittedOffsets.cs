using Confluent.Kafka;
using LogCluster.Chaos.Histories;

namespace LogCluster.Chaos.Clients;

/// <summary>Polls repeatedly for the committed offsets of a group, without being a member, until it is disposed.</summary>
internal sealed class CommittedOffsets : IAsyncDisposable
{
    private static readonly TimeSpan Pause = TimeSpan.FromMilliseconds(250);
    private static readonly TimeSpan RequestTimeout = TimeSpan.FromSeconds(5);

    private readonly CancellationTokenSource _stop = new();
    private readonly Task _run;

    public CommittedOffsets(string bootstrap, HistoryWriter history, string group, params TopicPartition[] partitions)
    {
        var config = new ConsumerConfig(StockClient.Reaching(bootstrap))
        {
            GroupId = group,
            EnableAutoCommit = false,
            ReconnectBackoffMs = 20,
            ReconnectBackoffMaxMs = 500,
        };
        _run = Task.Run(() => RunAsync(config, history, partitions));
    }

    private async Task RunAsync(ConsumerConfig config, HistoryWriter history, TopicPartition[] partitions)
    {
        var consumer = new ConsumerBuilder<Ignore, Ignore>(config).SetLogHandler((_, _) => { }).SetErrorHandler((_, _) => { }).Build();
        while (!_stop.IsCancellationRequested)
        {
            var startMs = HistoryWriter.NowMs;
            try
            {
                foreach (var committed in consumer.Committed(partitions, RequestTimeout))
                {
                    var offset = committed.Offset == Offset.Unset ? -1 : committed.Offset.Value;
                    history.Add(
                        new CommittedOffset(
                            config.GroupId,
                            RecordProducer.NameOf(committed.TopicPartition),
                            offset,
                            startMs,
                            HistoryWriter.NowMs
                        )
                    );
                }
            }
            catch (KafkaException)
            {
                // The coordinator is down.
            }

            await RealTime.PassAsync(Pause);
        }

        HungClient.Dispose(consumer.Dispose);
    }

    public async ValueTask DisposeAsync()
    {
        await _stop.CancelAsync();
        await _run;
        _stop.Dispose();
    }
}
