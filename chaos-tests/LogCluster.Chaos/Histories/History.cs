namespace LogCluster.Chaos.Histories;

/// <summary>Everything that happened in a trial, as its file says. Immutable.</summary>
internal sealed class History
{
    private readonly ILookup<Type, HistoryEvent> _events;
    private readonly Dictionary<string, ProducerStarted> _producers;
    private readonly Dictionary<string, Outcome> _transactions;

    /// <summary>By value.</summary>
    private readonly Dictionary<string, string> _keys;

    public History(IEnumerable<string> lines)
    {
        _events = lines.Select(HistoryEvent.Parse).ToLookup(happened => happened.GetType());
        _producers = Of<ProducerStarted>().ToDictionary(producer => producer.Client, StringComparer.Ordinal);
        _transactions = Of<TransactionEnded>()
            .ToDictionary(transaction => transaction.Transaction, transaction => transaction.Outcome, StringComparer.Ordinal);
        Trial = Of<Trial>().Single();
        Logs = Of<RecordStored>()
            .GroupBy(stored => stored.Partition, StringComparer.Ordinal)
            .ToDictionary(
                log => log.Key,
                log => new SortedList<long, string>(log.ToDictionary(stored => stored.Offset, stored => stored.Value)),
                StringComparer.Ordinal
            );
        _keys = Of<Produced>()
            .Where(produced => produced.Key is not null)
            .DistinctBy(produced => produced.Value)
            .ToDictionary(produced => produced.Value, produced => produced.Key!, StringComparer.Ordinal);
        Compacted = Of<Produced>()
            .Where(produced => produced.Key is not null)
            .Select(produced => produced.Partition)
            .ToHashSet(StringComparer.Ordinal);
        Places = Of<RecordStored>().ToLookup(stored => stored.Value, StringComparer.Ordinal);
    }

    public Trial Trial { get; }

    /// <summary>The partitions of compacted topics.</summary>
    public IReadOnlySet<string> Compacted { get; }

    /// <summary>True if the history says what the partitions have at the end. An interrupted trial does not get that far.</summary>
    public bool HasEnd => _events[typeof(ReplicaContent)].Any();

    /// <summary>The value at each offset that a partition has at the end.</summary>
    public IReadOnlyDictionary<string, SortedList<long, string>> Logs { get; }

    /// <summary>Where each value is at the end.</summary>
    public ILookup<string, RecordStored> Places { get; }

    public static History Load(string path) => new(File.ReadLines(path));

    public IEnumerable<T> Of<T>()
        where T : HistoryEvent => _events[typeof(T)].Cast<T>();

    public ProducerStarted ProducerOf(string client) => _producers[client];

    /// <summary>A compacted partition has a later record with the key of this one.</summary>
    public bool IsReplaced(Produced produced) =>
        produced.Key is { } key
        && Logs.TryGetValue(produced.Partition, out var log)
        && (produced.Offset ?? OffsetBetweenNeighbors(produced)) is { } offset
        && log.Any(stored => stored.Key > offset && _keys.GetValueOrDefault(stored.Value) == key);

    /// <summary>
    /// librdkafka acknowledges a record without an offset when a later batch of its idempotent producer has succeeded. A compacted topic
    /// has one producer, so the next records with offsets tell where it was. Null if they leave no room for it: then it is lost.
    /// </summary>
    private long? OffsetBetweenNeighbors(Produced produced)
    {
        var id = RecordId.Parse(produced.Value);
        var placed = Of<Produced>()
            .Where(other => other.Partition == produced.Partition && other.Offset is not null)
            .Select(other => (Id: RecordId.Parse(other.Value), Offset: other.Offset!.Value))
            .Where(other => (other.Id.Client, other.Id.Producer) == (id.Client, id.Producer))
            .ToLookup(other => other.Id.Number > id.Number, other => (other.Id.Number, other.Offset));
        if (!placed[true].Any())
            return null;
        var (before, after) = (placed[false].DefaultIfEmpty((Number: -1, Offset: -1)).Max(), placed[true].Min());
        return after.Offset - before.Offset >= after.Number - before.Number ? after.Offset - (after.Number - id.Number) : null;
    }

    /// <summary>A record of a transaction exists only if the transaction was committed.</summary>
    public Outcome OutcomeOf(Produced produced)
    {
        if (produced.Transaction is null || produced.Outcome == Outcome.Failed)
            return produced.Outcome;
        var end = _transactions.GetValueOrDefault(produced.Transaction, Outcome.Unknown);
        return end == Outcome.Ok ? produced.Outcome : end;
    }
}
