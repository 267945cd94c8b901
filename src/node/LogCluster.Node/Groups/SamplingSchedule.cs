using LogCluster.Rules.Diagnosis;

namespace LogCluster.Node.Groups;

/// <summary>
/// Chooses the groups that a round samples. A node may have thousands of abandoned groups. These take turns, so that each
/// is sampled once in a diagnosis window. All others are sampled in every round. Belongs to the monitor's loop.
/// </summary>
internal sealed class SamplingSchedule
{
    /// <summary>The minimum number of unused groups sampled per round. Sampling this many is too cheap to defer.</summary>
    private const int UnusedPerRoundMin = 500;

    /// <summary>The groups whose last status was Stopped or LostRecords, with that status and its round.</summary>
    private readonly Dictionary<string, (long Round, Condition Condition)> _stopped = new(StringComparer.Ordinal);

    private long _round;

    /// <summary>Whether this is the last round of a diagnosis window, by which every group has been sampled.</summary>
    public bool IsWindowOver => _round % GroupMemory.SamplesPerWindow == 0;

    /// <summary>Starts a round, and returns the groups to sample and the groups to skip. Skipped groups retain their status.</summary>
    public (List<string> Sampled, List<string> Resting) Next(IEnumerable<(string Id, bool HasMembers)> groups)
    {
        _round++;
        var byUse = groups.ToLookup(group => group.HasMembers || !_stopped.ContainsKey(group.Id), group => group.Id);
        var unused = byUse[false].OrderBy(id => _stopped[id].Round).ToList();
        if (unused.Count < _stopped.Count)
            _stopped.Keys.Except(unused, StringComparer.Ordinal).ToList().ForEach(id => _stopped.Remove(id));
        var turnCount = Math.Max(UnusedPerRoundMin, (unused.Count / GroupMemory.SamplesPerWindow) + 1);
        return ([.. byUse[true], .. unused.Take(turnCount)], [.. unused.Skip(turnCount)]);
    }

    /// <summary>Returns the status of a group that this round skips.</summary>
    public Condition ConditionOf(string groupId) => _stopped[groupId].Condition;

    public void OnJudged(string groupId, Condition condition)
    {
        if (condition is Condition.Stopped or Condition.LostRecords)
            _stopped[groupId] = (_round, condition);
        else
            _stopped.Remove(groupId);
    }
}
