using LogCluster.Core.Buffers;
using LogCluster.DeliveryEngine.Routing;
using LogCluster.DeliveryEngine.Shipping;
using LogCluster.DeliveryEngine.Store;
using LogCluster.Protocol;
using LogCluster.Rules;

namespace LogCluster.DeliveryEngine.Exchanges;

/// <summary>Queues the due messages of one exchange partition, in one <see cref="Outbox"/> per target. Not thread-safe.</summary>
internal sealed class Outboxes : IOutboxes
{
    private readonly ExchangeContext _exchange;
    private readonly ExchangeServices _services;
    private readonly SortedDictionary<string, Outbox> _byTopic = new(StringComparer.Ordinal);

    /// <summary>The cached targets of the last message, which the next message usually shares.</summary>
    private (string[] Topics, Outbox[] Outboxes, SortedTree[] Queues) _last = ([], [], []);

    public Outboxes(ExchangeContext exchange, TurnSteps steps, ExchangeServices services)
    {
        _exchange = exchange;
        _services = services;
        Steps = steps;
        Shipments = new(exchange.Memory);
        foreach (var stored in exchange.State.Outboxes)
            _byTopic[stored.Topic] = new(exchange, this, stored, services);
    }

    public TurnSteps Steps { get; }

    /// <summary>The memory of the shipments in flight.</summary>
    public MemoryCharge Shipments { get; }

    /// <summary>The memory limit in bytes for the next shipment. All outboxes combined use only a fraction of the free memory.</summary>
    public long ShipmentMemoryBytes => _exchange.Memory.FreeBytes / (8 + (2 * _byTopic.Count));

    /// <summary>The callback that routes a due message locally after another partition of the exchange has rejected it.</summary>
    public required Action<ExchangeMessage> RelayRefused { get; init; }

    /// <summary>The outboxes that hold messages.</summary>
    public List<Outbox> Busy => [.. _byTopic.Values.Where(outbox => !outbox.IsEmpty)];

    public void Add(ExchangeMessage message, params ReadOnlySpan<string> topics)
    {
        var encoded = _exchange.Store.Encode(message);
        if (!topics.SequenceEqual(_last.Topics))
        {
            var outboxes = Array.ConvertAll(topics.ToArray(), OutboxOf);
            _last = ([.. topics], outboxes, Array.ConvertAll(outboxes, outbox => outbox.Queue));
        }

        var key = new StoreKey(_exchange.State.NextSerial++, 0);
        if (_last.Queues is [var only])
            only.Put(key, encoded);
        else
            _exchange.Store.PutShared(_last.Queues, key, encoded);
        foreach (var outbox in _last.Outboxes)
            outbox.OnAdded();
    }

    /// <summary>Closes the outboxes and releases their shipment memory. Call after closing <c>Steps</c>.</summary>
    public void Close()
    {
        Shipments.Set(0);
        foreach (var outbox in _byTopic.Values)
            Steps.Watch(outbox.CloseAsync());
    }

    private Outbox OutboxOf(string topic) =>
        _byTopic.TryGetValue(topic, out var known) ? known : _byTopic[topic] = new(_exchange, this, new() { Topic = topic }, _services);

    /// <summary>Returns whether messages rejected by this topic can be sent to a dead-letter topic.</summary>
    public bool CanDeadLetter(string topic) => _exchange.Instructions.Settings.DeadLetterTopic is { } dead && dead != topic;

    public bool TryDeadLetter(ExchangeMessage message, string topic, string reason)
    {
        if (!CanDeadLetter(topic))
            return false;
        Add(
            message.With(_exchange.WallClockMs, (QueueHeaders.DeadTopic, topic), (QueueHeaders.DeadReason, reason)),
            _exchange.Instructions.Settings.DeadLetterTopic!
        );
        _exchange.Count(ExchangeOutcome.DeadLetter);
        return true;
    }
}
