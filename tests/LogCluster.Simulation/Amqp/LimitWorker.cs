using LogCluster.AmqpComparison.Wire;
using LogCluster.Simulation.Amqp.Fates;
using LogCluster.Simulation.Clusters;

namespace LogCluster.Simulation.Amqp;

/// <summary>
/// Declares a queue, and consumes or polls it on one channel after the other. It pauses between them, so that messages pile up and expire.
/// It acknowledges, rejects, requeues and holds messages, and sometimes dies.
/// </summary>
internal sealed class LimitWorker(ClusterWorkload workload, QueueHistory history) : AmqpActor(workload, $"{history.Queue.Name}-worker")
{
    private const string CountHeader = "x-delivery-count=l:";
    private const int PoisonEvery = 6;

    private readonly TaskCompletionSource _declared = new();
    private readonly TaskCompletionSource _drained = new();

    /// <summary>The queue is in memory, and ends with the connection.</summary>
    private bool _isExclusive;

    /// <summary>The queue has no consumer until the end.</summary>
    private bool _isAbsent;
    private bool _isDraining;
    private bool _isStopped;

    public Task Declared => _declared.Task;

    private string Queue => history.Queue.Name;

    /// <summary>
    /// From now on it acknowledges everything. But a queue with a TTL that never had a consumer must empty itself first. Completes when a
    /// channel has got nothing.
    /// </summary>
    public async Task DrainAsync()
    {
        if (_isAbsent && history is { Queue.TtlMs: not null, ClocksAgree: true })
        {
            // Counting the messages would wake the queue, so its dead letters have to come by themselves.
            for (var end = World.Now + ProgressMax; new FateRules(history).HasOpenMessage(WorldMs); await Delay(250))
            {
                if (World.Now > end)
                    throw World.Fail($"messages of {history.Queue} are lost, or do not expire without a consumer");
            }
        }

        _isDraining = true;
        await _drained.Task;
    }

    public void Stop() => _isStopped = true;

    protected override async Task RunAsync()
    {
        _isExclusive = history is { Weather: AmqpWeather.Calm, Queue.DeliveryLimit: null } && Random.Next(4) == 0;
        _isAbsent = Random.Next(6) == 0;
        World.Trace($"{Name}: exclusive {_isExclusive}, absent {_isAbsent}");
        while (!_isStopped)
            await TryAsync(WorkAsync);
    }

    private async Task WorkAsync(AmqpChannel control)
    {
        await control.DeclareAsync(Queue, new(history.Queue.ListArguments()), _isExclusive);
        _declared.TrySetResult();
        while (_isAbsent && !_isDraining)
            await Delay(250);
        for (var staysConnected = true; staysConnected && !_isStopped; )
        {
            await Delay(_isDraining ? 0 : Random.Next(3_000));
            // Order holds for one consumer, so the queue must have noticed the end of the former.
            while ((await control.CallAsync("queue.declare", Queue, true)).Number("consumers") > 0)
                await Delay(250);
            var channel = await control.Client.OpenAsync(confirms: false);
            var visit = history.Open(WorldMs);
            var dies = !_isExclusive && !_isDraining && Random.Next(6) == 0;
            await VisitAsync(channel, visit, dies);
            if (_isDraining && history.Deliveries.LastOrDefault()?.Channel != visit)
                _drained.TrySetResult();
            staysConnected = _isExclusive || (!dies && Random.Next(3) > 0);
        }
    }

    private async Task VisitAsync(AmqpChannel channel, ChannelHistory visit, bool dies)
    {
        var (polls, prefetch) = (Random.Next(4) == 0, Random.Next(1, 6));
        World.Trace($"{Name}: {(polls ? "polls" : $"consumes with prefetch {prefetch}")}");
        // For each delivery that may come, the time at which the consumer made room for it.
        var room = new Queue<long>(Enumerable.Repeat(WorldMs, prefetch));
        visit.IsInUse = true;
        try
        {
            if (!polls)
                await channel.ConsumeAsync(Queue, prefetch);
            for (var left = Random.Next(5, _isDraining ? 10 : 50); left > 0 && room.Count > 0 && !_isStopped; left--)
            {
                var askedMs = polls ? WorldMs : room.Peek();
                if (await (polls ? channel.GetAsync(Queue) : channel.NextAsync(TimeSpan.FromMilliseconds(300))) is not { } method)
                {
                    await Delay(polls ? 300 : 0);
                    continue;
                }

                room.Dequeue();
                if (await SettleAsync(channel, method, Note(method, visit, askedMs)))
                    room.Enqueue(WorldMs);
            }

            // The response to basic.qos shows that the node has read the settlements.
            await (dies ? channel.CallAsync("basic.qos", 0, prefetch) : channel.CloseAsync());
            visit.ClosedMs = dies ? null : WorldMs;
            World.Trace($"{Name}: {(dies ? "dies" : "closed")}");
        }
        finally
        {
            visit.IsInUse = false;
            if (channel.Pushes.Count > room.Count)
                World.Fail($"{Name} got more than its prefetch");
            foreach (var (unread, askedMs) in channel.Pushes.Zip(room))
                Note(unread, visit, askedMs);
        }
    }

    private Delivery Note(Method method, ChannelHistory visit, long askedMs)
    {
        World.Trace($"{Name}: {method}, asked for at {askedMs}");
        var returnCount = method["headers"].Split(CountHeader) is [_, var rest] ? int.Parse(rest.Split(',', '}')[0]) : 0;
        var message = history.Messages[LimitPublisher.Parse(method).Number];
        var delivery = new Delivery(message, visit, askedMs, method.Has("redelivered"), returnCount);
        history.Add(delivery);
        return delivery;
    }

    /// <summary>False if it holds the message until the channel ends.</summary>
    private async Task<bool> SettleAsync(AmqpChannel channel, Method method, Delivery delivery)
    {
        await Delay(_isDraining ? 0 : Random.Next(200));
        if (channel.End is { } end)
            throw end;
        delivery.Outcome = Random.Next(16) switch
        {
            _ when _isDraining => Outcome.Acknowledged,
            < 12 when delivery.Message.Number % PoisonEvery == 0 => Outcome.Requeued,
            0 => Outcome.Held,
            < 4 => Outcome.Rejected,
            _ => Outcome.Acknowledged,
        };
        World.Trace($"{Name}: {method["body"]} is {delivery.Outcome}");
        if (delivery.Outcome == Outcome.Held)
            return false;
        delivery.SettledMs = WorldMs;
        if (delivery.Outcome == Outcome.Acknowledged)
            channel.Ack(method);
        else
            channel.Reject(method, requeue: delivery.Outcome == Outcome.Requeued);
        return true;
    }
}
