using LogCluster.Messaging.Routing;
using LogCluster.Protocol;
using LogCluster.Rules;

namespace LogCluster.Messaging.Exchanges;

/// <summary>
/// The messages of one partition of an exchange that are due, in one <see cref="Outbox"/> for each target. Not thread-safe.
/// </summary>
internal sealed class Outboxes : IOutboxes
{
    private readonly ExchangeContext _exchange;
    private readonly ExchangeServices _services;
    private readonly SortedDictionary<string, Outbox> _byTopic = new(StringComparer.Ordinal);

    public Outboxes(ExchangeContext exchange, TurnSteps steps, ExchangeServices services)
    {
        _exchange = exchange;
        _services = services;
        Steps = steps;
        foreach (var stored in exchange.State.Outboxes)
            _byTopic[stored.Topic] = new(exchange, this, stored, services);
    }

    public TurnSteps Steps { get; }

    /// <summary>Gets a due message that the exchange's other partition does not take, to route it from here.</summary>
    public required Action<ExchangeMessage> RelayRefused { get; init; }

    /// <summary>The outboxes that hold messages.</summary>
    public List<Outbox> Busy => [.. _byTopic.Values.Where(outbox => !outbox.IsEmpty)];

    public void Add(ExchangeMessage message, params ReadOnlySpan<string> topics)
    {
        var encoded = VersionPrefix.Encode(message);
        foreach (var topic in topics)
        {
            if (!_byTopic.TryGetValue(topic, out var outbox))
                _byTopic[topic] = outbox = new(_exchange, this, new() { Topic = topic }, _services);
            outbox.Add(encoded);
        }
    }

    /// <summary>Whether messages that this topic refuses have a dead-letter topic to go to.</summary>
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
