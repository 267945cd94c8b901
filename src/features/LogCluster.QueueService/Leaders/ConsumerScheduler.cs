namespace LogCluster.QueueService.Leaders;

/// <summary>
/// Selects the consumer for the next message, round-robin as in RabbitMQ. A consumer without credit at its turn leaves the rotation, and
/// rejoins at the end when it gets credit. Higher priorities come first. Not thread-safe.
/// </summary>
/// <param name="hasSingleActive">
/// Whether only one consumer receives messages until it leaves. The oldest consumer with the highest priority is chosen.
/// </param>
internal sealed class ConsumerScheduler(bool hasSingleActive)
{
    private readonly List<QueueConsumer> _byAge = [];
    private readonly LinkedList<QueueConsumer> _line = [];
    private QueueConsumer? _active;
    private long _turnCount;

    public int Count => _byAge.Count;

    /// <summary>The single active consumer; null if there is none, or all consumers are active.</summary>
    public QueueConsumer? SingleActive => hasSingleActive ? _active : null;

    public IReadOnlyList<QueueConsumer> All => _byAge;

    public bool HasLine => _line.Count > 0;

    /// <summary>The next consumer in the rotation that has credit, or null.</summary>
    public QueueConsumer? First => _line.FirstOrDefault(consumer => consumer.HasCredit);

    public void EndTurn(QueueConsumer consumer) => consumer.LastTurn = ++_turnCount;

    /// <summary>Adds a consumer. Returns false on a conflict over exclusive access.</summary>
    public bool TryAdd(QueueConsumer consumer)
    {
        if (_byAge is [{ IsExclusive: true }] || (consumer.IsExclusive && (hasSingleActive || Count > 0)))
            return false;
        _byAge.Add(consumer);
        _active ??= consumer;
        Line(consumer);
        return true;
    }

    public void Remove(QueueConsumer consumer)
    {
        _byAge.Remove(consumer);
        consumer.Turn.List?.Remove(consumer.Turn);
        if (!hasSingleActive || consumer != _active)
            return;
        _active = _byAge.MaxBy(other => other.Priority);
        if (_active is not null)
            Line(_active);
    }

    /// <summary>Adds an active consumer to the rotation, unless it is already there or has a cursor.</summary>
    public void Line(QueueConsumer consumer)
    {
        if (consumer.Turn.List is not null || consumer.Search is not null || (hasSingleActive && consumer != _active))
            return;
        var before = _line.Last;
        while (before?.Value.Priority < consumer.Priority)
            before = before.Previous;
        if (before is null)
            _line.AddFirst(consumer.Turn);
        else
            _line.AddAfter(before, consumer.Turn);
    }

    /// <summary>Clears the rotation, because a message is ready and no consumer has credit.</summary>
    public void PassAll() => _line.Clear();

    /// <summary>Returns the total credit of the consumers in the rotation, capped at these limits.</summary>
    public (int Count, long Bytes) Demand(int countMax, long bytesMax)
    {
        (long Count, long Bytes) sum = default;
        for (var turn = _line.First; turn is not null && sum.Count < countMax; turn = turn.Next)
        {
            if (turn.Value is { HasCredit: true } one)
                sum = (sum.Count + one.Limit.Count - one.Sent.Count, sum.Bytes + one.Limit.Bytes - one.Sent.Bytes);
        }

        return ((int)Math.Min(sum.Count, countMax), Math.Min(sum.Bytes, bytesMax));
    }

    /// <summary>Returns the number of free prefetch slots, capped at this limit.</summary>
    public long CountReserved(long countMax)
    {
        var count = 0L;
        for (var i = 0; i < _byAge.Count && count < countMax; i++)
        {
            if (!hasSingleActive || _byAge[i] == _active)
                count += Math.Max(0, _byAge[i].FreeSlotCount);
        }

        return Math.Min(count, countMax);
    }

    /// <summary>The consumers that may get messages: all, or the single active one.</summary>
    public IEnumerable<QueueConsumer> Active => hasSingleActive ? _byAge.Where(IsActive) : _byAge;

    public bool IsActive(QueueConsumer consumer) => !hasSingleActive || consumer == _active;

    /// <summary>Adjusts a consumer's used credit after a message had an unexpected size or could not be sent.</summary>
    public void Correct(QueueConsumer consumer, int count, long bytes)
    {
        consumer.Sent = (consumer.Sent.Count + count, consumer.Sent.Bytes + bytes);
        if (consumer.HasCredit)
            Line(consumer);
    }

    /// <summary>
    /// Selects the next consumer in the rotation, and charges the message to its credit. Returns null if no consumer has credit.
    /// </summary>
    public QueueConsumer? Next(int messageBytes)
    {
        while (_line.First is { Value: var consumer } turn)
        {
            _line.Remove(turn);
            if (!consumer.HasCredit)
                continue;
            Line(consumer);
            consumer.Sent = (consumer.Sent.Count + 1, consumer.Sent.Bytes + messageBytes);
            EndTurn(consumer);
            return consumer;
        }

        return null;
    }
}
