using LogCluster.Protocol;

namespace LogCluster.Simulation.Queues;

/// <summary>Checks the promises of a queue against the deliveries that its workers saw. Each record has a value of its own.</summary>
internal sealed class QueueLedger(SimulatedWorld world, bool ordersByKey, int backoffMs)
{
    public const int DeliveryLimit = 3;
    public const int LockMs = 2_000;

    private readonly List<Delivery> _deliveries = [];

    public bool OrdersByKey => ordersByKey;

    public int BackoffMs => backoffMs;

    public List<TextRecord> Produced { get; } = [];

    public int DeliveryCount => _deliveries.Count;

    public void Add(Delivery delivery) => _deliveries.Add(delivery);

    public void Check(List<TextRecord> deadLetters)
    {
        var (byValue, letters) = (
            _deliveries.ToLookup(one => one.Record.Value, StringComparer.Ordinal),
            deadLetters.ToLookup(letter => letter.Value, StringComparer.Ordinal)
        );
        foreach (var record in Produced)
        {
            var attempts = byValue[record.Value].OrderBy(one => one.Count).ToList();
            var fault = attempts
                .Zip(attempts.Skip(1), FaultOfRetry)
                .Append(FaultOfEnd(record, attempts, [.. letters[record.Value]]))
                .FirstOrDefault(found => found is not null);
            if (fault is not null)
                throw world.Fail($"record {record.Value} {fault}: {string.Join("; ", attempts)}");
        }

        foreach (
            var ofKey in _deliveries
                .Where(_ => ordersByKey)
                .OrderBy(one => (one.Record.Offset, one.Count))
                .GroupBy(one => (one.Record.Partition, one.Record.Key))
        )
        {
            foreach (var (earlier, later) in ofKey.Zip(ofKey.Skip(1)).Where(pair => pair.Second.ReceivedAt < pair.First.HeldUntil))
                throw world.Fail($"key {ofKey.Key} is out of order, or with two workers: {earlier}; {later}");
        }
    }

    private string? FaultOfRetry(Delivery first, Delivery next) =>
        first switch
        {
            _ when first.Count == next.Count => "has the same attempt twice",
            { IsConfirmed: true, Verdict: AcknowledgeType.Accept or AcknowledgeType.Reject } => "came again after its end",
            { IsConfirmed: true } when next.ReceivedAt < first.HeldUntil + TimeSpan.FromMilliseconds(backoffMs << (first.Count - 1)) =>
                "came again too early",
            _ => null,
        };

    private static string? FaultOfEnd(TextRecord record, List<Delivery> attempts, List<TextRecord> letters) =>
        (attempts.LastOrDefault(), letters) switch
        {
            ({ Count: > DeliveryLimit }, _) => "exceeds the limit of attempts",
            (_, [_, _, ..]) => "has two dead letters",
            ({ IsConfirmed: true, Verdict: AcknowledgeType.Accept }, [_]) => "is accepted and dead",
            (_, [var letter]) => letter.Key == record.Key && letter.Headers[0] == record.Headers[0] ? null : "has a wrong dead letter",
            ({ Verdict: AcknowledgeType.Accept }, _) => null,
            _ => "is lost",
        };
}

/// <summary>One attempt of a worker at a record.</summary>
internal sealed class Delivery(TextRecord record, int count, TimeSpan askedAt, TimeSpan receivedAt)
{
    public TextRecord Record => record;

    public int Count => count;

    public TimeSpan ReceivedAt => receivedAt;

    /// <summary>The worker could be sure of its lock until then. Clocks of nodes count whole milliseconds.</summary>
    public TimeSpan HeldUntil { get; private set; } = askedAt + TimeSpan.FromMilliseconds(QueueLedger.LockMs - 1);

    public AcknowledgeType? Verdict { get; private set; }

    public bool IsConfirmed { get; set; }

    public void Decide(AcknowledgeType verdict, TimeSpan now) => (Verdict, HeldUntil) = (verdict, now < HeldUntil ? now : HeldUntil);

    public override string ToString() =>
        $"{record.Partition}@{record.Offset} #{count} from {receivedAt} to {HeldUntil}, {Verdict}{(IsConfirmed ? " confirmed" : "")}";
}
