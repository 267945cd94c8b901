using Violation = (LogCluster.Simulation.Amqp.Fates.MessageHistory Message, string Text);

namespace LogCluster.Simulation.Amqp.Fates;

/// <summary>
/// Checks which messages a queue delivers, and in which order. A message that comes without the flag redelivered has waited ever since its
/// confirm. That shows whether others have overtaken it, and how long the queue was.
/// </summary>
internal sealed class DeliveryOrderRules(QueueHistory history)
{
    /// <summary>A queue has so long to notice a new message. That lets one with a TTL of 0 reach a consumer that waits.</summary>
    private const int ArrivalMs = 1_000;

    /// <summary>Delayed messages that are due within so long of each other may change places.</summary>
    private const int DelayPrecisionMs = 20;

    private QueueDeclaration Queue => history.Queue;

    private bool IsCalm => history.Weather == AmqpWeather.Calm;

    public IEnumerable<Violation> Violations() => [.. CheckDeliveries(), .. CheckOrder(), .. CheckLength(), .. CheckOrderOfDelays()];

    private IEnumerable<Violation> CheckDeliveries() =>
        from message in history.Messages
        from delivery in message.Deliveries.Index()
        let text = Check(delivery.Item, message.Deliveries[..delivery.Index])
        where text is not null
        select (message, text);

    private string? Check(Delivery delivery, List<Delivery> earlier)
    {
        if (earlier.Count > 0 && !delivery.IsRedelivered)
            return "came again without the flag redelivered";
        if (IsCalm && earlier.Exists(one => one.IsFinal || (one.Outcome == Outcome.Held && one.Channel == delivery.Channel)))
            return "came again without a requeue or a failover";
        if (history.Weather == AmqpWeather.Rough && earlier.Exists(one => one.IsFinal && one.Channel.ClosedMs <= delivery.Channel.OpenedMs))
            return "returned after the channel that settled it was closed";
        if (history.ClocksAgree && delivery.Message.ConfirmedMs + delivery.Message.TtlMs + ArrivalMs < delivery.AskedMs)
            return "was delivered after it had expired";
        if (delivery.ReturnCount > Queue.DeliveryLimit)
            return $"was delivered after {delivery.ReturnCount} returns";
        var failedCount = earlier.Count(HasFailed);
        return IsCalm && Queue.DeliveryLimit is not null && delivery.ReturnCount < failedCount
            ? $"has returned {failedCount} times, but counts {delivery.ReturnCount}"
            : null;
    }

    /// <summary>Whether a delivery that returned counts towards the limit. A lost channel fails only its oldest one.</summary>
    private bool HasFailed(Delivery returned) =>
        returned is not { Outcome: Outcome.Held, Channel.ClosedMs: null }
        || ReferenceEquals(returned, history.Deliveries.Find(one => one.Channel == returned.Channel && one.Outcome == Outcome.Held));

    private IEnumerable<Violation> CheckOrder()
    {
        foreach (var (index, delivery) in history.Deliveries.Index())
        {
            var message = delivery.Message;
            var before = message.Deliveries.TakeWhile(one => !ReferenceEquals(one, delivery)).LastOrDefault();
            // A requeued message returns to its old place.
            var waitsSinceMs =
                !delivery.IsRedelivered ? message.ConfirmedMs
                : IsCalm && before?.Outcome == Outcome.Requeued ? before.SettledMs
                : null;
            if (waitsSinceMs is null)
                continue;
            var overtaker = history
                .Deliveries.Take(index)
                .FirstOrDefault(other =>
                    other.Message.Priority == message.Priority
                        ? other.Message.Number > message.Number && (before is null || other.AskedMs > waitsSinceMs)
                        : other.Message.Priority < message.Priority && other.AskedMs > waitsSinceMs
                );
            if (overtaker?.Message is { } first)
                yield return (message, $"with priority {message.Priority} came after message {first.Number} with {first.Priority}");
        }
    }

    /// <summary>Counts the messages that waited at the end of each pause between two channels.</summary>
    private IEnumerable<Violation> CheckLength()
    {
        if (Queue.LengthMax is not { } lengthMax)
            yield break;
        var fresh = history.Deliveries.FindAll(delivery => !delivery.IsRedelivered);
        foreach (var (index, channel) in history.Channels.Index())
        {
            var dropsHead = Queue.Overflow == QueueDeclaration.DropHead;
            var atMs = channel.OpenedMs - (dropsHead ? ArrivalMs : 0);
            var pauseMs = index == 0 ? long.MinValue : history.Channels[index - 1].ClosedMs;
            var waiting = fresh.FindAll(one => one.Message.ConfirmedMs < atMs && one.Channel.OpenedMs >= channel.OpenedMs);
            // A queue that has just failed over offers its surplus to consumers first. Returns may exceed a limit that refuses.
            var wasApplied = dropsHead ? IsCalm && pauseMs < atMs : waiting.Exists(one => one.Message.SentMs > pauseMs);
            if (waiting.Count > lengthMax && wasApplied)
                yield return (waiting[^1].Message, $"has waited with {waiting.Count - 1} others");
        }
    }

    private IEnumerable<Violation> CheckOrderOfDelays()
    {
        if (!Queue.IsDelayedExchange)
            yield break;
        var latestDueMs = long.MinValue;
        foreach (var message in history.Archive.DistinctBy(arrival => arrival.Number).Select(arrival => history.Messages[arrival.Number]))
        {
            if (message.ConfirmedMs + message.DelayMs + DelayPrecisionMs < latestDueMs)
                yield return (message, "came after a message that was due later");
            latestDueMs = Math.Max(latestDueMs, message.SentMs + message.DelayMs);
        }
    }
}
