using LogCluster.Chaos.Histories;

namespace LogCluster.Chaos.Clients;

/// <summary>A connection of the <see cref="Crowd"/>. It acknowledges each delivery, and writes runs of them to the history.</summary>
internal sealed class CrowdConnection(int id, AmqpSocket socket, HistoryWriter history) : IDisposable
{
    private const int BodyBytes = 32;
    private const int Prefetch = 10_000;

    private readonly Dictionary<string, CrowdQueue> _consumed = new(StringComparer.Ordinal);
    private AmqpDelivery _runStart;
    private int _runCount;

    public AmqpSocket Socket => socket;

    /// <summary>Completes when the messages are confirmed.</summary>
    public async Task PublishAsync(CrowdQueue queue, int count)
    {
        var (first, startMs, message) = (queue.NextNumber, HistoryWriter.NowMs, AmqpSocket.Template(queue.Name, BodyBytes));
        for (var i = 0; i < count; i++)
            socket.Publish(message, queue.NextNumber++);
        await socket.UntilAsync(() => socket.ConfirmedCount == socket.PublishedCount);
        history.Add(new AmqpConfirmed(queue.Name, first, count, HistoryWriter.NowMs - startMs));
    }

    /// <summary>Waits until the queue has noticed the end of its former consumer, because order holds only for one.</summary>
    public async Task ConsumeAsync(CrowdQueue queue)
    {
        await Wait.UntilAsync(
            async () => (await socket.DeclareAsync(queue.Name, CrowdQueue.Type)).Consumers == 0,
            timeout: Wait.LongTimeout
        );
        _consumed.Add(queue.Name, queue);
        socket.OnDelivery = Receive;
        await socket.ConsumeAsync(queue.Name, Prefetch);
    }

    /// <summary>Publishes one more message to a queue that it consumes, and reads up to that.</summary>
    public async Task DrainAsync(CrowdQueue queue)
    {
        await PublishAsync(queue, 1);
        await socket.UntilAsync(() => queue.ReadBelow == queue.NextNumber);
    }

    public void Dispose() => EndRun();

    private void Receive(AmqpDelivery delivery)
    {
        if (delivery != _runStart with { Tag = delivery.Tag, Number = _runStart.Number + _runCount })
        {
            EndRun();
            _runStart = delivery;
        }

        _runCount++;
        var queue = _consumed[delivery.Queue];
        queue.ReadBelow = Math.Max(queue.ReadBelow, (int)delivery.Number + 1);
        socket.Acknowledge(delivery);
    }

    private void EndRun()
    {
        if (_runCount > 0)
            history.Add(new AmqpReceived(_runStart.Queue, id, (int)_runStart.Number, _runCount, _runStart.IsRedelivered, IsSettled: true));
        _runCount = 0;
    }
}

/// <summary>A durable queue, as its one client knows it.</summary>
internal sealed class CrowdQueue(string name)
{
    public const string Type = "quorum";

    public string Name => name;

    public int NextNumber { get; set; }

    public int ReadBelow { get; set; }
}
