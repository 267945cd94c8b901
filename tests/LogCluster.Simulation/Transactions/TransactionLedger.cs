using LogCluster.Simulation.Checks;

namespace LogCluster.Simulation.Transactions;

/// <summary>
/// What producers know of their transactions, and what consumers may see because of it. Each record is a unique element at the end of its
/// partition's list, as in Elle's list-append test, so the lists show the order of the transactions.
/// </summary>
internal sealed class TransactionLedger(ClusterHistory history)
{
    private readonly List<SentTransaction> _transactions = [];

    // The order of these dictionaries has no effect.
    private readonly Dictionary<long, SentTransaction> _byElement = [];
    private readonly Dictionary<(long ProducerId, short Epoch), string> _producers = [];
    private readonly Dictionary<(int Partition, long Offset), long> _elementAt = [];
    private readonly Dictionary<long, (int Partition, long Offset)> _placeOf = [];

    public OffsetLedger Offsets { get; } = new(history);

    public SentTransaction Begin(string id, TimeSpan now)
    {
        var transaction = new SentTransaction(_transactions.Count, id, now);
        _transactions.Add(transaction);
        return transaction;
    }

    /// <summary>A producer got a producer id and an epoch. Returns true if the producer id is new.</summary>
    public bool OnProducer(string name, long producerId, short epoch)
    {
        if (epoch is < 0 or short.MaxValue)
            throw history.Fail($"{name} got producer id {producerId} with epoch {epoch}");
        if (_producers.TryGetValue((producerId, epoch), out var other) && other != name)
            throw history.Fail($"{name} got producer id {producerId} with epoch {epoch}, which belongs to {other}");
        var isNew = !_producers.Keys.Any(known => known.ProducerId == producerId);
        _producers[(producerId, epoch)] = name;
        return isNew;
    }

    public void OnSent(SentTransaction transaction, IReadOnlyCollection<long> elements)
    {
        foreach (var element in elements)
            _byElement[element] = transaction;
        transaction.ElementCount += elements.Count;
    }

    /// <summary>A read_committed consumer sees the element.</summary>
    public SentTransaction OnRead(PartitionHistory partition, long offset, long element)
    {
        history.RecordsRead++;
        var place = (partition.Index, offset);
        if (!_byElement.TryGetValue(element, out var transaction))
            throw history.Fail($"{partition}: offset {offset} has element {element}, which no producer sent");
        if (transaction.Outcome is TransactionOutcome.Aborted)
            throw history.Fail($"G1a, aborted read: {partition} has element {element} of {transaction} at {offset}");
        if (transaction.Outcome is TransactionOutcome.Open)
            throw history.Fail(
                "G1b, intermediate read: "
                    + $"{partition} has element {element} of {transaction} at {offset}, but its producer has not committed it"
            );
        if (_elementAt.TryGetValue(place, out var before) && before != element)
            throw history.Fail($"{partition}: offset {offset} has element {element}, but had {before}");
        if (_placeOf.TryGetValue(element, out var other) && other != place)
            throw history.Fail($"{partition}: element {element} is at {offset}, and also at {other}");
        (_elementAt[place], _placeOf[element]) = (element, place);
        return transaction;
    }

    /// <summary>
    /// Compares the lists that consumers see in the end with the transactions. From then on every outcome is known.
    /// </summary>
    /// <param name="lists">The elements of each partition, in their order.</param>
    public void Check(IReadOnlyList<IReadOnlyList<long>> lists, TimeSpan now)
    {
        if (lists.Sum(list => list.Count) != _elementAt.Count)
            throw history.Fail($"consumers once saw {_elementAt.Count} elements, but now {lists.Sum(list => list.Count)}");
        var seen = lists
            .SelectMany(list => list)
            .GroupBy(element => _byElement[element])
            .ToDictionary(found => found.Key, found => found.Count());
        foreach (var transaction in _transactions.Where(transaction => transaction.ElementCount > 0))
        {
            var count = seen.GetValueOrDefault(transaction);
            if (transaction.Outcome == TransactionOutcome.Committed && count < transaction.ElementCount)
                throw history.Fail($"lost write: {transaction} was committed, but has {count} of {transaction.ElementCount} elements");
            if (count > 0 && count < transaction.ElementCount)
                throw history.Fail($"torn transaction: {transaction} has {count} of {transaction.ElementCount} elements");
            transaction.Outcome = count > 0 ? TransactionOutcome.Committed : TransactionOutcome.Aborted;
            transaction.EndedAt ??= now;
        }

        var orders = lists.Select(list => list.Select(element => _byElement[element]).ToList()).ToList();
        if (DependencyCycle.Find(_transactions, orders) is { } cycle)
            throw history.Fail(cycle);
        foreach (var (list, order) in lists.Zip(orders))
            CheckOrder(list, order);
    }

    /// <summary>
    /// A transaction that began after another one had ended comes after it. The elements of one producer are in the order in which it sent
    /// them.
    /// </summary>
    private void CheckOrder(IReadOnlyList<long> list, IReadOnlyList<SentTransaction> order)
    {
        var last = new Dictionary<string, long>(StringComparer.Ordinal);
        SentTransaction? latest = null;
        for (var i = 0; i < list.Count; i++)
        {
            if (last.TryGetValue(order[i].Id, out var before) && before > list[i])
                throw history.Fail($"element {list[i]} of {order[i]} comes after its element {before}");
            if (latest?.BeganAt > order[i].EndedAt)
                throw history.Fail($"element {list[i]} of {order[i]} comes after {latest}, which began later");
            last[order[i].Id] = list[i];
            if (latest is null || order[i].BeganAt > latest.BeganAt)
                latest = order[i];
        }
    }
}

/// <summary>A transaction as its producer knows it.</summary>
/// <param name="id">The transactional id.</param>
internal sealed class SentTransaction(int ordinal, string id, TimeSpan beganAt)
{
    public int Ordinal => ordinal;

    public string Id => id;

    public TimeSpan BeganAt => beganAt;

    /// <summary>When its producer learned the outcome; null if it did not.</summary>
    public TimeSpan? EndedAt { get; set; }

    public TransactionOutcome Outcome { get; set; }

    public int ElementCount { get; set; }

    /// <summary>The transactions of which it read elements.</summary>
    public HashSet<SentTransaction> Read { get; } = [];

    public override string ToString() => $"transaction {ordinal} of {id}";
}

/// <summary>What a producer knows of the outcome of its transaction.</summary>
internal enum TransactionOutcome
{
    /// <summary>The producer has not asked for a commit.</summary>
    Open,
    Aborted,

    /// <summary>
    /// The producer has asked for a commit, and has no definite response. All of the transaction may be there, or none of it.
    /// </summary>
    Unknown,
    Committed,
}
