using Confluent.Kafka;
using LogCluster.Chaos.Histories;

namespace LogCluster.Chaos.Clients;

/// <summary>
/// Writes numbered records to some partitions in turn, with librdkafka. An idempotent producer that reports an error is replaced, because
/// it may have given up the order. Disposing waits until every record has its outcome.
/// </summary>
internal sealed class RecordProducer : IAsyncDisposable
{
    /// <summary>librdkafka has five requests in flight for each partition, and uses a whole core while a sixth one waits.</summary>
    private const int UnansweredMaxPerPartition = 5;

    /// <summary>With bursts, the first records of each cycle are large enough to bypass the journal, and are sent together.</summary>
    private const int BurstRecords = 6,
        CycleRecords = 47;

    private static readonly byte[] Padding = new byte[200_000];

    private readonly string _bootstrap;
    private readonly HistoryWriter _history;
    private readonly ProducerStarted _self;
    private readonly TopicPartition[] _partitions;
    private readonly TimeSpan _pace;
    private readonly bool _hasBursts;
    private readonly SemaphoreSlim _room;
    private readonly CancellationTokenSource _stop = new();
    private readonly Task _run;

    public RecordProducer(
        string bootstrap,
        HistoryWriter history,
        string name,
        Acks acks,
        bool isIdempotent,
        TimeSpan pace,
        TopicPartition[] partitions,
        bool hasBursts = false
    )
    {
        (_bootstrap, _history, _partitions, _pace, _hasBursts) = (bootstrap, history, partitions, pace, hasBursts);
        _self = new ProducerStarted(name, (int)acks, isIdempotent);
        _room = new SemaphoreSlim(UnansweredMaxPerPartition * partitions.Length);
        history.Add(_self);
        _run = Task.Run(RunAsync);
    }

    private async Task RunAsync()
    {
        for (var producer = 1; !_stop.IsCancellationRequested; producer++)
            await RunAsync(producer);
    }

    private async Task RunAsync(int number)
    {
        using var producer = StockClient.Producer(_bootstrap, (Acks)_self.Acks, _self.IsIdempotent);
        var hasFailed = false;
        for (var record = 0; !_stop.IsCancellationRequested && !Volatile.Read(ref hasFailed); record++)
        {
            await _room.WaitAsync();
            var (value, startMs) = (new RecordId(_self.Client, number, record).ToString(), HistoryWriter.NowMs);
            var partition = _partitions[record % _partitions.Length];
            var key = partition.Topic == Workload.Compacted ? $"{record % Workload.Keys}" : null;
            var isLarge = _hasBursts && record % CycleRecords < BurstRecords;
            producer.Produce(
                partition,
                new()
                {
                    Key = key,
                    Value = value,
                    Headers = isLarge ? new() { { "padding", Padding } } : null,
                },
                report =>
                {
                    _room.Release();
                    _history.Add(
                        new Produced(
                            _self.Client,
                            NameOf(report.TopicPartition),
                            value,
                            startMs,
                            HistoryWriter.NowMs,
                            OutcomeOf(report),
                            report.Offset.IsSpecial ? null : report.Offset.Value,
                            Key: key
                        )
                    );
                    if (_self.IsIdempotent && report.Error.IsError)
                        Volatile.Write(ref hasFailed, true);
                }
            );
            if (!isLarge)
                await RealTime.PassAsync(_pace);
        }

        producer.Flush(Wait.DefaultTimeout);
    }

    public static string NameOf(TopicPartition partition) => $"{partition.Topic}-{partition.Partition.Value}";

    private static Outcome OutcomeOf(DeliveryReport<string?, string> report) =>
        !report.Error.IsError ? Outcome.Ok
        : report.Status == PersistenceStatus.NotPersisted ? Outcome.Failed
        : Outcome.Unknown;

    public async ValueTask DisposeAsync()
    {
        await _stop.CancelAsync();
        await _run;
        _stop.Dispose();
        _room.Dispose();
    }
}
