using LogCluster.Protocol;
using LogCluster.Rules;

namespace LogCluster.Simulation.Queues;

/// <summary>Checks the guarantees of a queue against the deliveries that its workers saw. Each record has a value of its own.</summary>
internal sealed class QueueLedger(SimulatedWorld world, bool ordersByKey, int backoffMs)
{
    public const int DeliveryLimit = 3;
    public const int LockMs = 2_000;

    private readonly List<Delivery> _deliveries = [];

    public bool OrdersByKey => ordersByKey;

    public int BackoffMs => backoffMs;

    /// <summary>The workers accept each record in time, and keep their connections. So no record may use up an attempt.</summary>
    public bool HasFlawlessWorkers { get; init; }

    public List<TextRecord> Produced { get; } = [];

    public int DeliveryCount => _deliveries.Count;

    public void Add(Delivery delivery)
    {
        // A new leader gives a record to its holder again, who then works on the new copy.
        _deliveries
            .FindLast(one => one.Worker == delivery.Worker && one.Record.Value == delivery.Record.Value)
            ?.EndHold(delivery.ReceivedAt);
        _deliveries.Add(delivery);
    }

    public bool WasDelivered(TextRecord record) => _deliveries.Exists(one => one.Record.Value == record.Value);

    public void Check(List<TextRecord> deadLetters)
    {
        var byValue = _deliveries.ToLookup(one => one.Record.Value, StringComparer.Ordinal);
        var letters = deadLetters.ToLookup(letter =>
            (letter[$"{QueueHeaders.DeadLetterPrefix}partition"], letter[$"{QueueHeaders.DeadLetterPrefix}offset"])
        );
        foreach (var record in Produced)
        {
            var attempts = InOrder(byValue[record.Value]).ToList();
            var fault = attempts
                .Zip(attempts.Skip(1), FaultOfRetry)
                .Append(FaultOfEnd(record, attempts, [.. letters[($"{record.Partition}", $"{record.Offset}")]]))
                .FirstOrDefault(found => found is not null);
            if (fault is not null)
                throw world.Fail($"record {record.Value} {fault}: {string.Join("; ", attempts)}");
        }

        foreach (
            var ofKey in InOrder(_deliveries.Where(one => ordersByKey && one.Record.Key.Length > 0))
                .GroupBy(one => (one.Record.Partition, one.Record.Key))
        )
        {
            foreach (var (earlier, later) in ofKey.Zip(ofKey.Skip(1)).Where(pair => pair.Second.ReceivedAt < pair.First.HeldUntil))
                throw world.Fail($"key {ofKey.Key} is out of order, or with two workers: {earlier}; {later}");
        }
    }

    /// <summary>A confirmed delivery is the last of its attempt. The time of arrival says nothing, because a broker may pause.</summary>
    private static IEnumerable<Delivery> InOrder(IEnumerable<Delivery> deliveries) =>
        deliveries.OrderBy(one => (one.Record.Offset, one.Count, one.IsConfirmed, one.HeldUntil));

    private string? FaultOfRetry(Delivery first, Delivery next) =>
        first switch
        {
            { IsConfirmed: true } when first.Count == next.Count => "has the same attempt twice",
            { IsConfirmed: true, Outcome: AcknowledgeType.Accept or AcknowledgeType.Reject } => "came again after its end",
            { IsConfirmed: true } when next.ReceivedAt < first.HeldUntil + TimeSpan.FromMilliseconds(backoffMs << (first.Count - 1)) =>
                "came again too early",
            _ => null,
        };

    private string? FaultOfEnd(TextRecord record, List<Delivery> attempts, List<TextRecord> letters) =>
        (attempts.LastOrDefault(), letters) switch
        {
            ({ Count: > DeliveryLimit }, _) => "exceeds the limit of attempts",
            ({ Count: > 1 }, _) or (_, [_, ..]) when HasFlawlessWorkers => "has used an attempt although no worker failed",
            (_, [_, _, ..]) => "has two dead letters",
            ({ IsConfirmed: true, Outcome: AcknowledgeType.Accept }, [_]) => "is accepted and dead",
            (_, [{ Value: "" }]) => RestlessOperator.MayBeTooLarge(record) ? null : "has lost its body",
            (_, [var letter]) => IsCopy(letter, record) ? null : "has a wrong dead letter",
            ({ Outcome: AcknowledgeType.Accept }, _) => null,
            _ => "is lost",
        };

    private static bool IsCopy(TextRecord letter, TextRecord record) =>
        (letter[QueueHeaders.DeadKeyless] is null ? letter.Key : "") == record.Key
        && letter.Value == record.Value
        && letter.Headers.Take(record.Headers.Length).SequenceEqual(record.Headers);
}

/// <summary>One attempt of a worker at a record.</summary>
internal sealed class Delivery(string worker, TextRecord record, int count, TimeSpan askedAt, TimeSpan receivedAt)
{
    public string Worker => worker;

    public TextRecord Record => record;

    public int Count => count;

    public TimeSpan ReceivedAt => receivedAt;

    /// <summary>The worker could be sure of its lock until then. Clocks of nodes count whole milliseconds.</summary>
    public TimeSpan HeldUntil { get; private set; } = askedAt + TimeSpan.FromMilliseconds(QueueLedger.LockMs - 1);

    public AcknowledgeType? Outcome { get; private set; }

    public bool IsConfirmed { get; set; }

    public void Decide(AcknowledgeType outcome, TimeSpan now)
    {
        Outcome = outcome;
        EndHold(now);
    }

    public void EndHold(TimeSpan now) => HeldUntil = now < HeldUntil ? now : HeldUntil;

    public override string ToString() =>
        $"{record.Partition}@{record.Offset} #{count} from {receivedAt} to {HeldUntil}, {Outcome}{(IsConfirmed ? " confirmed" : "")}";
}
