namespace LogCluster.Interop.Upgrades;

/// <summary>
/// Knows which queues owe which messages, and what their consumers have got. No publisher repeats a message, so only a node can double it.
/// Thread-safe.
/// </summary>
internal sealed class AmqpLedger
{
    private readonly Lock _lock = new();
    private readonly HashSet<(string Queue, string Id)> _owed = [];
    private readonly HashSet<(string Queue, string Id)> _delivered = [];
    private readonly HashSet<(string Queue, string Id)> _settled = [];
    private readonly List<(string Queue, string Id)> _doubled = [];
    private int _redeliveryCount;

    /// <summary>The messages that a queue owes, and that its consumer has neither acknowledged nor rejected.</summary>
    public string[] Missing => Read(() => Describe(_owed.Except(_settled)));

    /// <summary>The messages that have come again without the flag <c>redelivered</c>.</summary>
    public string[] Doubled => Read(() => Describe(_doubled));

    public string[] MissingIn(params string[] queues) =>
        Read(() => Describe(_owed.Except(_settled).Where(message => queues.Contains(message.Queue))));

    public int SettledCountOf(string queue) => Read(() => _settled.Count(message => message.Queue == queue));

    public void Owe(string queue, string id)
    {
        lock (_lock)
            _owed.Add((queue, id));
    }

    public void OnDelivered(string queue, string id, bool isRedelivered)
    {
        lock (_lock)
        {
            if (_delivered.Add((queue, id)))
                return;
            if (isRedelivered)
                _redeliveryCount++;
            else
                _doubled.Add((queue, id));
        }
    }

    public void OnSettled(string queue, string id)
    {
        lock (_lock)
            _settled.Add((queue, id));
    }

    public override string ToString() =>
        Read(() =>
            $"{_owed.Count} owed, {Missing.Length} missing, {Doubled.Length} doubled, {_redeliveryCount} repeated with the flag; "
            + string.Join(", ", _owed.CountBy(message => message.Queue).Select(queue => $"{queue.Key} {queue.Value}"))
        );

    private static string[] Describe(IEnumerable<(string Queue, string Id)> messages) =>
        [.. messages.Select(message => $"{message.Id} in {message.Queue}")];

    private T Read<T>(Func<T> read)
    {
        lock (_lock)
            return read();
    }
}
