using LogCluster.Admin.Connections;
using LogCluster.Protocol;

namespace LogCluster.Admin.Groups;

/// <summary>
/// Fetches the additional group information that LogCluster coordinators store, such as status and offset changes. Results are null on
/// Apache Kafka.
/// </summary>
public sealed class NotesClient(Cluster cluster)
{
    public async Task<GroupNotes?> FetchAsync(string group, bool withStatus = false)
    {
        var (error, notes) = await cluster.Coordinators.CallAsync(group, async coordinator =>
            (await AskAsync(coordinator, [group], withStatus))[group]
        );
        if (error != ErrorCode.GroupIdNotFound)
            error.ThrowIfError($"Group {group}");
        return notes;
    }

    /// <summary>
    /// Fetches the notes and status of each group, in input order. A coordinator evaluates only a few thousand partitions per request, so
    /// requests repeat while they return new statuses.
    /// </summary>
    public async Task<List<GroupNotes?>> WithStatusesAsync(IReadOnlyList<GroupDescription> groups)
    {
        var found = new Dictionary<string, (ErrorCode Error, GroupNotes? Notes)>(StringComparer.Ordinal);
        var unjudged = groups.Select(group => group.Group).ToList();
        while (unjudged.Count > 0)
        {
            // A group that gets no result in this round, such as a single one, is asked for alone below.
            unjudged.ForEach(group => found.Remove(group));
            var results = await cluster.Coordinators.TryForEachAsync(unjudged, (coordinator, names) =>
                AskAsync(coordinator, names, withStatuses: true)
            );
            foreach (var (group, result) in results)
                found[group] = result;
            var judgedCount = unjudged.RemoveAll(group => found.GetValueOrDefault(group).Notes is { Status.Condition.Length: > 0 });
            if (judgedCount == 0)
                break;
        }

        var notes = new List<GroupNotes?>();
        foreach (var group in groups)
        {
            var isKnown = found.TryGetValue(group.Group, out var answer) && answer.Error == ErrorCode.None;
            notes.Add(isKnown || group.CopiedOffsets is not null ? answer.Notes : await FetchAsync(group.Group, withStatus: true));
        }

        return notes;
    }

    private static async Task<Dictionary<string, (ErrorCode Error, GroupNotes? Notes)>> AskAsync(
        BrokerConnection coordinator,
        List<string> groups,
        bool withStatuses
    )
    {
        if (coordinator.Negotiate(ApiKey.OffsetFetch) < OffsetFetchLayouts.BatchedVersion)
            return groups.ToDictionary(group => group, _ => (ErrorCode.None, (GroupNotes?)null), StringComparer.Ordinal);
        using var response = await coordinator.SendAsync(
            new OffsetFetchRequest
            {
                Topics = [],
                Groups = groups.ConvertAll(group => new OffsetFetchRequest.OffsetFetchRequestGroup { GroupId = group, Topics = [] }),
                WantsNotes = true,
                WantsStatuses = withStatuses,
            }
        );
        return response.Body.Groups.ToDictionary(
            group => group.GroupId,
            group => (group.ErrorCode, VersionPrefix.Decode<GroupNotes>(group.Notes.ToArray())),
            StringComparer.Ordinal
        );
    }
}
