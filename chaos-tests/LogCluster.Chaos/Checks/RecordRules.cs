using LogCluster.Chaos.Histories;

namespace LogCluster.Chaos.Checks;

/// <summary>Compares the records that producers sent with those that the partitions have at the end.</summary>
internal static class RecordRules
{
    private const int AcksAll = -1;

    /// <summary>A record that was acknowledged with acks=all is at its offset, unless compaction has removed it.</summary>
    public static IEnumerable<string> LostWrites(History history) =>
        from produced in history.Of<Produced>()
        where history.ProducerOf(produced.Client).Acks == AcksAll && history.OutcomeOf(produced) == Outcome.Ok
        where
            !history
                .Places[produced.Value]
                .Any(place => place.Partition == produced.Partition && (produced.Offset ?? place.Offset) == place.Offset)
            && !history.IsReplaced(produced)
        select $"{produced.Value} was acknowledged at offset {produced.Offset} of {produced.Partition}, {Found(history, produced.Value)}";

    private static string Found(History history, string value) =>
        history.Places[value].FirstOrDefault() is { } place ? $"but is at offset {place.Offset} of {place.Partition}" : "but is gone";

    /// <summary>A partition has each record of an idempotent producer once.</summary>
    public static IEnumerable<string> Duplicates(History history) =>
        from places in history.Places
        where places.Skip(1).Any() && history.ProducerOf(RecordId.Parse(places.Key).Client).IsIdempotent
        select $"{places.Key} is at the offsets {string.Join(", ", places.Select(place => place.Offset))} of {places.First().Partition}";

    /// <summary>A partition has the records of an idempotent producer in the order in which it sent them.</summary>
    public static IEnumerable<string> Reordering(History history)
    {
        foreach (var (partition, log) in history.Logs)
        {
            var last = new Dictionary<(string, int), RecordId>();
            foreach (var (offset, value) in log)
            {
                var id = RecordId.Parse(value);
                if (!history.ProducerOf(id.Client).IsIdempotent)
                    continue;
                if (last.TryGetValue((id.Client, id.Producer), out var before) && id.Number < before.Number)
                    yield return $"{partition} has {id} at offset {offset}, after {before}";
                last[(id.Client, id.Producer)] = id;
            }
        }
    }

    /// <summary>A record that certainly failed, alone or with its transaction, is never seen.</summary>
    public static IEnumerable<string> AbortedReads(History history)
    {
        var read = history.Of<RecordRead>().Select(record => record.Value).ToHashSet(StringComparer.Ordinal);
        return from produced in history.Of<Produced>()
            where
                history.OutcomeOf(produced) == Outcome.Failed && (read.Contains(produced.Value) || history.Places.Contains(produced.Value))
            select $"{produced.Value} failed or was aborted, but consumers of {produced.Partition} can read it";
    }

    /// <summary>All records of a transaction exist, or none.</summary>
    public static IEnumerable<string> TornTransactions(History history) =>
        from transaction in history
            .Of<Produced>()
            .Where(produced => produced.Transaction is not null && produced.Outcome == Outcome.Ok)
            .GroupBy(produced => produced.Transaction, StringComparer.Ordinal)
        let stored = transaction.Count(produced => history.Places.Contains(produced.Value))
        where stored > 0 && stored < transaction.Count()
        select $"{stored} of the {transaction.Count()} records of transaction {transaction.Key} exist";
}
