using Confluent.Kafka;

namespace LogCluster.Interop.Upgrades;

/// <summary>
/// Sends jobs to the workers of a <see cref="QueueApplication"/> until the test verifies them. The test creates the dead letters' topic.
/// </summary>
internal sealed class QueueLoad : IAsyncDisposable
{
    private const int PaceMs = 10;

    private readonly string _bootstrap;
    private readonly QueueApplication _queue;
    private readonly IProducer<string?, string> _producer;
    private readonly List<string> _jobs = [];
    private readonly Task _producing;
    private volatile bool _isOver;

    private QueueLoad(string bootstrap, QueueApplication queue)
    {
        _bootstrap = bootstrap;
        _queue = queue;
        _producer = StockClient.Producer(bootstrap, idempotent: true);
        _producing = Task.Run(ProduceAsync);
    }

    public static async Task<QueueLoad> StartAsync(string bootstrap) =>
        new(
            bootstrap,
            await QueueApplication.StartAsync(
                bootstrap,
                hasDeadLetters: false,
                $"errors.deadletterqueue.topic.name={QueueApplication.DeadLetters}",
                "errors.deadletterqueue.copy.record.enable=true",
                "share.record.lock.duration.ms=5000"
            )
        );

    /// <summary>Stops the load, and checks that each job was accepted or is one dead letter. Returns the number of jobs.</summary>
    public async Task<int> VerifyAsync()
    {
        _isOver = true;
        await _producing;
        var letters = await _queue.DrainAsync(_bootstrap, _jobs, Wait.LongTimeout);
        Assert.Empty(QueueApplication.Violations(_jobs, _queue.Seen, letters, isOrdered: false).Take(10));
        return _jobs.Count;
    }

    public async ValueTask DisposeAsync()
    {
        _isOver = true;
        await _producing.ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        _producer.Dispose();
        await _queue.DisposeAsync();
    }

    private async Task ProduceAsync()
    {
        while (!_isOver)
        {
            _jobs.Add((await _producer.ProduceAsync(QueueApplication.Topic, new() { Value = $"{_jobs.Count}" })).Value);
            await RealTime.PassAsync(PaceMs);
        }
    }
}
