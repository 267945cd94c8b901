using Confluent.Kafka;
using LogCluster.Chaos.Histories;

namespace LogCluster.Chaos.Clients;

/// <summary>A producer and the workers of a queue with order by key, backoff and dead letters, which only LogCluster has.</summary>
internal sealed class QueueClients : IAsyncDisposable
{
    private readonly string _bootstrap;
    private readonly QueueApplication _queue;
    private readonly Task<List<string>> _producing;
    private volatile bool _isStopping;

    private QueueClients(string bootstrap, QueueApplication queue)
    {
        (_bootstrap, _queue) = (bootstrap, queue);
        _producing = Task.Run(ProduceAsync);
    }

    public static async Task<QueueClients> StartAsync(string bootstrap) =>
        new(
            bootstrap,
            await QueueApplication.StartAsync(
                bootstrap,
                hasDeadLetters: true,
                "share.ordering=key",
                "share.retry.backoff.ms=100",
                "share.record.lock.duration.ms=5000"
            )
        );

    public async Task StopAsync(HistoryWriter history, TimeSpan timeout)
    {
        _isStopping = true;
        var values = await _producing;
        var letters = await _queue.DrainAsync(_bootstrap, values, timeout);
        foreach (var (record, isConfirmed) in _queue.Seen)
            history.Add(new Delivered(record, isConfirmed));
        history.Add(new QueueDrained([.. values], letters));
    }

    public async ValueTask DisposeAsync()
    {
        _isStopping = true;
        await _producing;
        await _queue.DisposeAsync();
    }

    private async Task<List<string>> ProduceAsync()
    {
        using var producer = StockClient.Producer(_bootstrap, idempotent: true);
        var acknowledged = new List<string>();
        for (var number = 0; !_isStopping; number++)
        {
            try
            {
                await RealTime.PassAsync(50);
                acknowledged.Add(
                    (await producer.ProduceAsync(QueueApplication.Topic, new() { Key = $"{number % 3}", Value = $"{number}" })).Value
                );
            }
            catch (KafkaException)
            {
                // The queue owes nothing for this record.
            }
        }

        return acknowledged;
    }
}
