namespace LogCluster.Simulation.Amqp.Fates;

/// <summary>
/// Follows each message to its end. It is acknowledged, or forwarded exactly once for a true reason, or dropped for such a reason by a
/// queue without a dead-letter exchange. Clients do not see when a queue decides, so a reason counts if it can have been true.
/// </summary>
internal sealed class FateRules(QueueHistory history)
{
    private const string Rejected = "rejected";
    private const string Expired = "expired";
    private const string TooLong = "maxlen";
    private const string ReturnedTooOften = "delivery_limit";

    private static readonly string[] Reasons = [Rejected, Expired, TooLong, ReturnedTooOften];

    private QueueDeclaration Queue => history.Queue;

    private bool IsCalm => history.Weather == AmqpWeather.Calm;

    private bool Forwards => Queue.HasDeadLetterExchange || Queue.IsDelayedExchange;

    /// <summary>Applies all rules of this folder. The clients have had their time, and the archive is read.</summary>
    public static IEnumerable<string> Violations(QueueHistory history, long nowMs)
    {
        var (rules, archive) = (new FateRules(history), history.Archive.ToLookup(arrival => arrival.Number));
        var ofMessages =
            from message in history.Messages
            let text = rules.CheckNack(message)
                ?? rules.CheckArrivals(message, [.. archive[message.Number]])
                ?? (rules.IsOpen(message, nowMs) ? "is lost" : null)
            where text is not null
            select (message, text);
        return ofMessages
            .Concat(new DeliveryOrderRules(history).Violations())
            .Select(((MessageHistory Message, string Text) found) => $"message {found.Message.Number} of {history.Queue} {found.Text}");
    }

    /// <summary>True while a message has not come to an end that it must reach.</summary>
    public bool HasOpenMessage(long nowMs) => history.Messages.Exists(message => IsOpen(message, nowMs));

    private bool IsOpen(MessageHistory message, long nowMs)
    {
        if (message.Had(Outcome.Acknowledged) || message.Arrivals.Count > 0)
            return false;
        if (message.NackedMs is not null)
            return Forwards && Queue.Overflow == QueueDeclaration.RejectPublishDlx && IsCalm;
        return message.ConfirmedMs is not null && (Forwards || !Array.Exists(Reasons, reason => IsTrue(reason, message, nowMs)));
    }

    /// <summary>Under faults a nack may also mean that the node does not know the result.</summary>
    private string? CheckNack(MessageHistory message) =>
        message.NackedMs is not { } nackedMs || !IsCalm ? null
        : Queue.Overflow is null or QueueDeclaration.DropHead || !MayHaveBeenFull(message, nackedMs) ? "was refused although there was room"
        : message.Deliveries.Count > 0 ? "was refused, and delivered"
        : null;

    private string? CheckArrivals(MessageHistory message, List<Arrival> archived)
    {
        if (message.Arrivals.Concat(archived).FirstOrDefault() is not { } first)
            return null;
        if (!Forwards)
            return "became a dead letter without a dead-letter exchange";
        // The dead letter of a refused publish is written like that publish: only the nack says that all its queues have it.
        var isUnfinished = message is { ConfirmedMs: null, NackedMs: null } && Queue.Overflow == QueueDeclaration.RejectPublishDlx;
        if (archived.Count == 0 && !(isUnfinished && first.Reason == TooLong))
            return "has reached only one of two queues";
        if (history.Weather != AmqpWeather.Unflushed && FindRepetition(message, first, archived) is { } repetition)
            return repetition;
        if (Queue.IsDelayedExchange)
            return first.AtMs - message.SentMs is var ms && ms < message.DelayMs ? $"came after {ms} of {message.DelayMs} ms" : null;
        return message.Arrivals.Concat(archived).FirstOrDefault(arrival => !IsTrue(arrival.Reason, message, arrival.AtMs)) is { } wrong
            ? $"became a dead letter within {wrong.AtMs - message.SentMs} ms for the untrue reason {wrong.Reason}"
            : null;
    }

    /// <summary>Finds a second end of a message that was forwarded.</summary>
    private string? FindRepetition(MessageHistory message, Arrival first, List<Arrival> archived)
    {
        if (
            archived.Count > 1
            || archived.Exists(one => one.Reason != first.Reason)
            || message.Arrivals.Skip(1).Any(one => !one.IsRedelivered)
        )
            return "was forwarded twice";
        if (message.Deliveries.Exists(delivery => delivery.AskedMs > first.AtMs))
            return "was delivered after it had become a dead letter";
        // After a failover a message can die before its acknowledgement arrives, but not after that was stored.
        var diedAfterMs = message.SentMs + (first.Reason == Expired && history.ClocksAgree ? message.TtlMs : 0);
        return message.Deliveries.Exists(one => one.Outcome == Outcome.Acknowledged && (IsCalm || one.Channel.ClosedMs < diedAfterMs))
            ? $"was acknowledged, and became a dead letter for the reason {first.Reason}"
            : null;
    }

    private bool IsTrue(string? reason, MessageHistory message, long byMs) =>
        reason switch
        {
            Rejected => message.Deliveries.Exists(delivery => delivery.Outcome == Outcome.Rejected && delivery.SettledMs <= byMs),
            Expired => message.TtlMs is { } ttlMs && (message.SentMs + ttlMs <= byMs || !history.ClocksAgree),
            TooLong => (Queue.Overflow, message.ConfirmedMs) is (QueueDeclaration.DropHead, _) or (QueueDeclaration.RejectPublishDlx, null)
                && MayHaveBeenFull(message, byMs),
            ReturnedTooOften => CountPossibleReturns(message, byMs) > Queue.DeliveryLimit,
            _ => false,
        };

    /// <summary>A channel that broke may have had the message without its client's knowledge.</summary>
    private int CountPossibleReturns(MessageHistory message, long byMs) =>
        message.Deliveries.Count
        + history.Channels.Count(channel =>
            channel is { ClosedMs: null, IsInUse: false } && channel.OpenedMs <= byMs && !(IsCalm && EndOf(channel) < message.SentMs)
        );

    private long? EndOf(ChannelHistory channel) => history.Channels.Find(next => next.OpenedMs > channel.OpenedMs)?.OpenedMs;

    /// <summary>Whether as many others as the limit allows can have waited at one moment, between its publish and this time.</summary>
    private bool MayHaveBeenFull(MessageHistory message, long byMs)
    {
        // The head of a queue without priorities has only later messages behind it.
        var isOldest = Queue is { Overflow: QueueDeclaration.DropHead, PriorityMax: 0 };
        var stays = history
            .Messages.TakeWhile(other => other.SentMs <= byMs)
            .Where(other => other != message && !(isOldest && other.Number < message.Number && other.ConfirmedMs is not null))
            .Select(other => (FromMs: Math.Max(other.SentMs, message.SentMs), ToMs: GoneMs(other)))
            .Where(stay => stay.FromMs <= stay.ToMs)
            .ToList();
        return stays.Exists(last => stays.Count(stay => stay.FromMs <= last.FromMs && last.FromMs <= stay.ToMs) >= Queue.LengthMax);
    }

    /// <summary>From then on the message certainly waits no more.</summary>
    private long GoneMs(MessageHistory message)
    {
        if (history.Weather == AmqpWeather.Unflushed)
            return long.MaxValue;
        var settled = message.Deliveries.Where(one => one.IsFinal).Min(one => IsCalm ? one.SettledMs : one.Channel.ClosedMs);
        return new[] { settled, message.Arrivals.FirstOrDefault()?.AtMs, IsCalm ? message.NackedMs : null }.Min() ?? long.MaxValue;
    }
}
