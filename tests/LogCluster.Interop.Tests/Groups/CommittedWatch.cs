using Confluent.Kafka;

namespace LogCluster.Interop.Groups;

/// <summary>
/// Reads the committed offsets of a group again and again, on its own thread and without being a member. No offset may go back, whichever
/// node is the coordinator, and however often that changes. Disposing stops it.
/// </summary>
internal sealed class CommittedWatch : IAsyncDisposable
{
    private static readonly TimeSpan Pause = TimeSpan.FromMilliseconds(100);
    private static readonly TimeSpan RequestTimeout = TimeSpan.FromSeconds(5);

    private readonly CancellationTokenSource _stop = new();
    private readonly Lock _lock = new();
    private readonly SortedDictionary<int, long> _offsets = [];
    private readonly List<(int Partition, long Before, long After, DateTime Time)> _setbacks = [];
    private readonly Task _run;
    private int _answers;

    public CommittedWatch(string bootstrap, string topic, int partitions, string group)
    {
        var config = new ConsumerConfig
        {
            BootstrapServers = bootstrap,
            GroupId = group,
            EnableAutoCommit = false,
            ReconnectBackoffMs = 20,
            ReconnectBackoffMaxMs = 500,
        };
        _run = Task.Run(() =>
            RunAsync(config, [.. Enumerable.Range(0, partitions).Select(partition => new TopicPartition(topic, partition))])
        );
    }

    /// <summary>The sum of the committed offsets.</summary>
    public long Sum
    {
        get
        {
            lock (_lock)
                return _offsets.Values.Sum();
        }
    }

    /// <param name="describe">Describes the commits of a partition between two offsets, for the failure message.</param>
    public void CheckOnlyGrew(Func<int, long, long, string> describe)
    {
        lock (_lock)
        {
            if (_setbacks is [var (partition, before, after, time), ..])
                Assert.Fail(
                    $"The committed offset of partition {partition} decreased from {before} to {after} at {time:O}. "
                        + describe(partition, after, before)
                );
            Assert.True(_answers > 20, $"only {_answers} responses arrived");
        }
    }

    private async Task RunAsync(ConsumerConfig config, TopicPartition[] partitions)
    {
        using var consumer = new ConsumerBuilder<Ignore, Ignore>(config)
            .SetLogHandler((_, _) => { })
            .SetErrorHandler((_, _) => { })
            .Build();
        while (!_stop.IsCancellationRequested)
        {
            try
            {
                OnAnswer(consumer.Committed(partitions, RequestTimeout));
            }
            catch (KafkaException)
            {
                // The coordinator is down.
            }

            await RealTime.PassAsync(Pause);
        }
    }

    private void OnAnswer(List<TopicPartitionOffset> response)
    {
        lock (_lock)
        {
            _answers++;
            foreach (
                var (partition, offset) in response.Select(one => (one.Partition.Value, one.Offset == Offset.Unset ? 0 : one.Offset.Value))
            )
            {
                if (offset < _offsets.GetValueOrDefault(partition))
                    _setbacks.Add((partition, _offsets[partition], offset, DateTime.UtcNow));
                _offsets[partition] = offset;
            }
        }
    }

    public async ValueTask DisposeAsync()
    {
        await _stop.CancelAsync();
        await _run;
        _stop.Dispose();
    }
}
