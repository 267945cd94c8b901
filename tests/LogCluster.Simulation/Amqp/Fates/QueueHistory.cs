namespace LogCluster.Simulation.Amqp.Fates;

/// <summary>
/// All that clients have seen of one queue, or of one delayed exchange. It has one publisher, which numbers its messages and repeats none,
/// and one consumer at a time. Times are those of the clients. The chaos tests compile this folder too. Not thread-safe.
/// </summary>
internal sealed class QueueHistory(QueueDeclaration queue, AmqpWeather weather)
{
    public QueueDeclaration Queue => queue;

    public AmqpWeather Weather => weather;

    /// <summary>False if the clocks of nodes jump, so that a message may expire at any time.</summary>
    public bool ClocksAgree { get; init; } = true;

    /// <summary>By their numbers.</summary>
    public List<MessageHistory> Messages { get; } = [];

    /// <summary>In the order in which they were opened.</summary>
    public List<ChannelHistory> Channels { get; } = [];

    /// <summary>In the order in which they came.</summary>
    public List<Delivery> Deliveries { get; } = [];

    /// <summary>
    /// Dead letters and due messages go to two queues. One has a consumer, which tells when they come. The other, this archive, is read
    /// once after all faults, so a message that is there twice has not merely been redelivered.
    /// </summary>
    public List<Arrival> Archive { get; } = [];

    public MessageHistory Publish(long nowMs, int priority, int? ttlMs, int delayMs)
    {
        Messages.Add(new(Messages.Count, nowMs, Math.Min(priority, queue.PriorityMax), new[] { ttlMs, queue.TtlMs }.Min(), delayMs));
        return Messages[^1];
    }

    public ChannelHistory Open(long nowMs)
    {
        Channels.Add(new(nowMs));
        return Channels[^1];
    }

    public void Add(Delivery delivery)
    {
        Deliveries.Add(delivery);
        delivery.Message.Deliveries.Add(delivery);
    }
}

/// <summary>The arguments of a queue. Null stands for no limit.</summary>
internal sealed record QueueDeclaration(string Name)
{
    public const string DropHead = "drop-head";
    public const string RejectPublish = "reject-publish";
    public const string RejectPublishDlx = "reject-publish-dlx";

    /// <summary>Routes dead letters to the two queues of <see cref="QueueHistory.Archive"/>.</summary>
    public const string DeadLetterExchange = "amq.fanout";

    /// <summary>All bodies have this size, so that a limit of bytes is also one of messages.</summary>
    public const int BodyBytes = 16;

    /// <summary>It is no queue, but an exchange of the type x-delayed-message.</summary>
    public bool IsDelayedExchange { get; init; }

    public bool HasDeadLetterExchange { get; init; }

    public int? TtlMs { get; init; }

    public int? LengthMax { get; init; }

    public bool LimitsBytes { get; init; }

    /// <summary>Null without <see cref="LengthMax"/>.</summary>
    public string? Overflow { get; init; }

    /// <summary>Makes it a quorum queue, which has no priorities.</summary>
    public int? DeliveryLimit { get; init; }

    public int PriorityMax { get; init; }

    public IEnumerable<KeyValuePair<string, object>> ListArguments()
    {
        (string Key, object? Value)[] all =
        [
            ("x-delayed-type", IsDelayedExchange ? "fanout" : null),
            ("x-dead-letter-exchange", HasDeadLetterExchange ? DeadLetterExchange : null),
            ("x-message-ttl", TtlMs),
            LimitsBytes ? ("x-max-length-bytes", LengthMax * BodyBytes) : ("x-max-length", LengthMax),
            ("x-overflow", Overflow),
            ("x-queue-type", DeliveryLimit is null ? null : "quorum"),
            ("x-delivery-limit", DeliveryLimit),
            ("x-max-priority", PriorityMax > 0 ? PriorityMax : null),
        ];
        return all.Where(one => one.Value is not null).Select(one => KeyValuePair.Create(one.Key, one.Value!));
    }

    public override string ToString() => $"{Name} {string.Concat(ListArguments())}";
}

/// <summary>One published message. Its priority and its TTL are those that count in its queue.</summary>
internal sealed class MessageHistory(int number, long sentMs, int priority, int? ttlMs, int delayMs)
{
    public int Number => number;

    public long SentMs => sentMs;

    public int Priority => priority;

    public int? TtlMs => ttlMs;

    public int DelayMs => delayMs;

    /// <summary>Null after a nack, and if the connection ended first.</summary>
    public long? ConfirmedMs { get; set; }

    public long? NackedMs { get; set; }

    public List<Delivery> Deliveries { get; } = [];

    /// <summary>Each time that it was delivered as a dead letter, or after its delay.</summary>
    public List<Arrival> Arrivals { get; } = [];

    public bool Had(Outcome outcome) => Deliveries.Exists(delivery => delivery.Outcome == outcome);
}

/// <summary>A channel of the consumer. It opens when the queue has no other consumer.</summary>
internal sealed class ChannelHistory(long openedMs)
{
    public long OpenedMs => openedMs;

    /// <summary>When the node confirmed its close. Null if it broke, so that deliveries and settlements may have been lost.</summary>
    public long? ClosedMs { get; set; }

    public bool IsInUse { get; set; }
}

/// <summary>A message that the consumer of its queue got.</summary>
/// <param name="AskedMs">The queue gave it out no earlier: the consumer then asked for it, or made room for it.</param>
/// <param name="ReturnCount">The header x-delivery-count.</param>
internal sealed record Delivery(MessageHistory Message, ChannelHistory Channel, long AskedMs, bool IsRedelivered, int ReturnCount)
{
    public Outcome Outcome { get; set; }

    public long? SettledMs { get; set; }

    public bool IsFinal => Outcome is Outcome.Acknowledged or Outcome.Rejected;
}

/// <summary>What the consumer has sent for a delivery.</summary>
internal enum Outcome
{
    Held,
    Requeued,
    Acknowledged,
    Rejected,
}

/// <summary>A message in a queue behind the dead-letter exchange, or behind the delayed exchange.</summary>
/// <param name="Reason">That of x-death; null if it has none.</param>
internal sealed record Arrival(int Number, long AtMs, string? Reason, bool IsRedelivered);

/// <summary>The conditions of a run, which decide when an acknowledged message may return.</summary>
internal enum AmqpWeather
{
    /// <summary>Only clocks and clients fail.</summary>
    Calm,

    /// <summary>All faults and moves happen, under the default settings.</summary>
    Rough,

    /// <summary>The same with flush.policy=async on the nodes, with which a loss of power may take acknowledgements.</summary>
    Unflushed,
}
