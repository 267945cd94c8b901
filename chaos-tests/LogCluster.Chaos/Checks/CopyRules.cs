using LogCluster.Chaos.Histories;

namespace LogCluster.Chaos.Checks;

/// <summary>What a transactional copier leaves: the copy is exactly the image of its originals.</summary>
internal static class CopyRules
{
    /// <summary>Each record that the copier has passed has one copy.</summary>
    public static IEnumerable<string> Violations(History history)
    {
        var copies = history
            .Of<Produced>()
            .Where(produced => produced.Source is not null && history.Places.Contains(produced.Value))
            .CountBy(copy => copy.Source!)
            .ToDictionary(StringComparer.Ordinal);
        foreach (
            var log in copies
                .Keys.SelectMany(source => history.Places[source])
                .GroupBy(original => original.Partition, StringComparer.Ordinal)
        )
        {
            var last = log.Max(original => original.Offset);
            foreach (
                var (offset, value) in history
                    .Logs[log.Key]
                    .Where(original => original.Key <= last && copies.GetValueOrDefault(original.Value) != 1)
            )
                yield return $"{value} at offset {offset} of {log.Key} has {copies.GetValueOrDefault(value)} copies";
        }
    }
}
