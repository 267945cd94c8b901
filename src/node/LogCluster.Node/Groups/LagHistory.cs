using LogCluster.Protocol;
using LogCluster.Rules;
using LogCluster.Rules.Diagnosis;

namespace LogCluster.Node.Groups;

/// <summary>
/// Stores each group's total lag for the last three hours. Older data is downsampled, so a group uses a few kilobytes. Thread-safe.
/// </summary>
internal sealed class LagHistory
{
    private const int GroupsMax = 1_000;
    private const int SamplesMax = 100;
    private const long KeptMs = 3 * 3_600_000;

    private readonly Dictionary<string, (HashSet<string> Topics, List<GroupNotes.Lag> Samples)> _byGroup = new(StringComparer.Ordinal);
    private HashSet<string> _selected = [with(StringComparer.Ordinal)];

    public void Add(GroupSample sample)
    {
        var lags = sample.Partitions.Select(partition => partition.Lag).Where(lag => lag.HasPosition).ToList();
        if (lags.Count == 0 || PartitionLag.TotalOf(lags) is not { } records)
            return;
        lock (_byGroup)
        {
            if (!_selected.Contains(sample.Group))
                return;
            var known = _byGroup.GetValueOrDefault(sample.Group);
            var topics = lags.Select(lag => lag.Partition.Topic).ToHashSet(StringComparer.Ordinal);
            // The history starts again when a topic leaves, because the old totals contain it.
            var samples = known.Topics?.IsSubsetOf(topics) == true ? known.Samples : [];
            _byGroup[sample.Group] = (topics, samples);

            samples.RemoveAll(old => old.AtMs < sample.AtMs - KeptMs || old.AtMs >= sample.AtMs);
            samples.Add(
                new()
                {
                    AtMs = sample.AtMs,
                    Records = records,
                    AgeMs = (long)(lags.Max(lag => lag.LagSeconds ?? 0) * 1000),
                }
            );
            // Drops the sample whose neighbours are closest together.
            if (samples.Count > SamplesMax)
                samples.RemoveAt(Enumerable.Range(1, SamplesMax - 1).MinBy(index => samples[index + 1].AtMs - samples[index - 1].AtMs));
        }
    }

    /// <summary>Returns the past totals of a group's lag. Empty unless the caller may see every topic in the totals.</summary>
    public List<GroupNotes.Lag> Of(string group, Func<string, bool> isVisible)
    {
        lock (_byGroup)
            return _byGroup.TryGetValue(group, out var known) && known.Topics.All(isVisible) ? [.. known.Samples] : [];
    }

    /// <summary>Selects the groups that have a history: the first of these, up to the limit.</summary>
    public void KeepOnly(IEnumerable<string> groups)
    {
        lock (_byGroup)
        {
            _selected = groups.Take(GroupsMax).ToHashSet(StringComparer.Ordinal);
            _byGroup.Keys.Except(_selected, StringComparer.Ordinal).ToList().ForEach(gone => _byGroup.Remove(gone));
        }
    }
}
