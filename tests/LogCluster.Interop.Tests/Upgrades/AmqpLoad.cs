using System.Collections.Concurrent;
using System.Text;
using LogCluster.Interop.Amqp;
using RabbitMQ.Client;
using RabbitMQ.Client.Events;

namespace LogCluster.Interop.Upgrades;

/// <summary>
/// Keeps AMQP messages in every state: waiting, held, delayed, expiring and rejected, also in a queue with priorities. Each client takes
/// the next node when its connection ends. One call at a time.
/// </summary>
internal sealed class AmqpLoad(string[] uris) : IAsyncDisposable
{
    /// <summary>The topic of the queue <see cref="Far"/>. The test creates it.</summary>
    public const string FarTopic = "far-letters";

    /// <summary>A queue whose consumer holds unacknowledged messages.</summary>
    public const string Held = "held";

    private const string Working = "working";
    private const string Waiting = "waiting";
    private const string Urgent = "urgent";
    private const string Expiring = "expiring";
    private const string Rejecting = "rejecting";

    /// <summary>The delayed exchange and the dead-letter exchange. Both send each message to <see cref="Near"/> and to Far.</summary>
    private const string Later = "later";
    private const string Dying = "dying";
    private const string Near = "near";
    private const string Far = "far";

    private const int PaceMs = 100;
    private const int TtlMs = 3_000;
    private const int PriorityMax = 3;

    /// <summary>The longest outlasts the restart of a node.</summary>
    private static readonly int[] DelaysMs = [1, 500, 3_000, 30_000];

    private readonly List<string> _queues = [];
    private readonly List<string> _flowing = [Working, Urgent, Rejecting];
    private readonly List<Task> _publishers = [];
    private readonly List<Task> _consumers = [];
    private readonly ConcurrentDictionary<string, string> _lastErrors = new();
    private volatile bool _isDraining;
    private volatile bool _isOver;

    public AmqpLedger Ledger { get; } = new();

    /// <summary>Declares everything but the queue of <see cref="FarTopic"/>.</summary>
    public async Task DeclareAsync()
    {
        await using var client = await AmqpClient.ConnectAsync(uris[0]);
        await client.Channel.ExchangeDeclareAsync(Dying, ExchangeType.Fanout, durable: true);
        await client.Channel.ExchangeDeclareAsync(
            Later,
            "x-delayed-message",
            durable: true,
            arguments: new Dictionary<string, object?> { ["x-delayed-type"] = ExchangeType.Fanout }
        );
        await AddTargetAsync(client, Near, []);
        await AddQueueAsync(client, Working, []);
        await AddQueueAsync(client, Waiting, []);
        await AddQueueAsync(client, Held, []);
        await AddQueueAsync(client, Rejecting, new() { ["x-dead-letter-exchange"] = Dying });
        await AddQueueAsync(client, Urgent, new() { ["x-dead-letter-exchange"] = Dying, ["x-max-priority"] = PriorityMax });
        await AddQueueAsync(client, Expiring, new() { ["x-dead-letter-exchange"] = Dying, ["x-message-ttl"] = TtlMs });
        // The internal topics must exist before a fourth node could get their replicas.
        await client.PublishAsync(Working, "first");
        await Wait.ForAsync(() => client.GetAsync(Working), text => text is not null);
    }

    /// <summary>Adds the queue of <see cref="FarTopic"/>, and starts all publishers and consumers.</summary>
    public async Task StartAsync()
    {
        await using var client = await AmqpClient.ConnectAsync(uris[0]);
        await AddTargetAsync(client, Far, new() { ["x-topic"] = FarTopic });
        foreach (var (node, source) in new[] { Working, Waiting, Held, Rejecting, Urgent, Expiring, Later }.Index())
            _publishers.Add(PublishAsync(source, node));
        foreach (var (node, queue) in _queues.Except([Waiting, Expiring]).Index())
            _consumers.Add(ConsumeAsync(queue, node));
    }

    /// <summary>Declares a queue through one node, and consumes it there. Its publisher begins at another node.</summary>
    public async Task AddFlowAsync(string queue, int node, int publisherNode)
    {
        await using var client = await AmqpClient.ConnectAsync(uris[node]);
        await AddQueueAsync(client, queue, []);
        _flowing.Add(queue);
        _publishers.Add(PublishAsync(queue, publisherNode));
        _consumers.Add(ConsumeAsync(queue, node));
    }

    /// <summary>Completes when each queue with a steady consumer has passed on new messages.</summary>
    /// <param name="withTargets">Also waits for the targets of dead letters and delayed messages.</param>
    public async Task WaitForProgressAsync(bool withTargets)
    {
        string[] queues = withTargets ? [.. _flowing, Near, Far] : [.. _flowing];
        foreach (var (queue, before) in queues.ToDictionary(queue => queue, Ledger.SettledCountOf))
            await Wait.UntilAsync(() => Ledger.SettledCountOf(queue) > before + 10, Describe, Wait.LongTimeout, $"messages of {queue}");
    }

    /// <summary>Completes when both targets have got all that they are owed now.</summary>
    public Task WaitForTargetsAsync()
    {
        var owed = Ledger.MissingIn(Near, Far);
        return Wait.UntilAsync(() => Rest() is [], () => $"{string.Join('\n', Rest().Take(10))}\n{Describe()}", Wait.LongTimeout);

        string[] Rest() => [.. Ledger.Missing.Intersect(owed)];
    }

    /// <summary>Stops the publishers, and completes when the consumers have emptied all queues or have had their time.</summary>
    public async Task DrainAsync()
    {
        _isDraining = true;
        await Task.WhenAll(_publishers);
        _consumers.Add(ConsumeAsync(Waiting, firstNode: 0));
        await Wait.IsReachedAsync(() => Task.FromResult(Ledger.Missing is []), 2 * Wait.DefaultTimeout);
        await using var client = await AmqpClient.ConnectAsync(uris[0]);
        foreach (var queue in _queues)
            await Wait.UntilAsync(async () => await client.Channel.MessageCountAsync(queue) == 0, Describe, goal: $"the end of {queue}");
        await DisposeAsync();
    }

    public async ValueTask DisposeAsync()
    {
        (_isDraining, _isOver) = (true, true);
        await Task.WhenAll([.. _publishers, .. _consumers]);
    }

    private static int NumberOf(string id) => int.Parse(id[(id.LastIndexOf('-') + 1)..]);

    private static bool IsRejected(string queue, string id) => queue == Rejecting || (queue == Urgent && NumberOf(id) % 5 == 0);

    /// <summary>Later messages overtake the held ones of the queue with priorities, so its state has gaps.</summary>
    private static bool IsHeld(string queue, string id) => queue == Held || (queue == Urgent && NumberOf(id) % 5 == 1);

    private static string[] QueuesOf(string source, string id) =>
        source is Later or Expiring ? [Near, Far]
        : IsRejected(source, id) ? [source, Near, Far]
        : [source];

    private string Describe() => string.Join('\n', [$"{Ledger}", .. _lastErrors.Select(error => $"{error.Key}: {error.Value}")]);

    private async Task AddQueueAsync(AmqpClient client, string queue, Dictionary<string, object?> arguments)
    {
        await client.DeclareAsync(queue, arguments);
        _queues.Add(queue);
    }

    private async Task AddTargetAsync(AmqpClient client, string queue, Dictionary<string, object?> arguments)
    {
        await AddQueueAsync(client, queue, arguments);
        await client.Channel.QueueBindAsync(queue, Dying, "");
        await client.Channel.QueueBindAsync(queue, Later, "");
    }

    private Task PublishAsync(string source, int firstNode)
    {
        var number = 0;
        return RepeatAsync(
            $"publisher of {source}",
            firstNode,
            () => _isDraining,
            async client =>
            {
                for (; !_isDraining; await RealTime.PassAsync(PaceMs))
                {
                    var id = $"{source}-{++number}";
                    var properties = new BasicProperties { Persistent = true, Priority = (byte)(number % (PriorityMax + 1)) };
                    if (source == Later)
                        properties.Headers = new Dictionary<string, object?> { ["x-delay"] = DelaysMs[number % DelaysMs.Length] };
                    await client.PublishAsync(source, id, exchange: source == Later ? Later : "", properties);
                    foreach (var queue in QueuesOf(source, id))
                        Ledger.Owe(queue, id);
                }
            }
        );
    }

    private Task ConsumeAsync(string queue, int firstNode) =>
        RepeatAsync(
            $"consumer of {queue}",
            firstNode,
            () => _isOver,
            async client =>
            {
                var inbox = new ConcurrentQueue<(ulong Tag, string Id, bool IsRedelivered)>();
                var consumer = new AsyncEventingBasicConsumer(client.Channel);
                var isCancelled = false;
                consumer.UnregisteredAsync += (_, _) => Task.FromResult(isCancelled = true);
                consumer.ReceivedAsync += (_, got) =>
                {
                    inbox.Enqueue((got.DeliveryTag, Encoding.UTF8.GetString(got.Body.Span), got.Redelivered));
                    return Task.CompletedTask;
                };
                var drains = _isDraining;
                await client.Channel.BasicConsumeAsync(queue, autoAck: false, consumer);
                // A drain takes a new connection, so the held messages count only if the queue still has them.
                for (; drains == _isDraining && client.Channel.IsOpen && !isCancelled && !_isOver; await RealTime.PassAsync(PaceMs))
                {
                    // Not in the handler, where a late delivery of a broken connection could follow its own repetition.
                    while (inbox.TryDequeue(out var got))
                    {
                        Ledger.OnDelivered(queue, got.Id, got.IsRedelivered);
                        if (drains || !IsHeld(queue, got.Id))
                            await SettleAsync(client.Channel, queue, got.Tag, got.Id);
                    }
                }
            }
        );

    private async Task SettleAsync(IChannel channel, string queue, ulong tag, string id)
    {
        // First, because the node may get the method although the call fails.
        Ledger.OnSettled(queue, id);
        if (IsRejected(queue, id))
            await channel.BasicRejectAsync(tag, requeue: false);
        else
            await channel.BasicAckAsync(tag, multiple: false);
    }

    private async Task RepeatAsync(string name, int firstNode, Func<bool> isDone, Func<AmqpClient, Task> work)
    {
        for (var node = firstNode; !isDone(); node++)
        {
            try
            {
                await using var client = await AmqpClient.ConnectAsync(uris[node % uris.Length]);
                await work(client);
            }
            catch (Exception e)
            {
                // The type of the exception depends on the moment at which the connection breaks.
                _lastErrors[name] = e.Message;
                await RealTime.PassAsync(PaceMs);
            }
        }
    }
}
