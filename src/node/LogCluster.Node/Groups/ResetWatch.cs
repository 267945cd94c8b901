using LogCluster.Coordinators.Groups;
using LogCluster.Core;
using LogCluster.Protocol;
using LogCluster.Rules;
using LogCluster.Rules.Diagnosis;

namespace LogCluster.Node.Groups;

/// <summary>
/// Finds where the members of groups went when they applied <c>auto.offset.reset</c>. It matches the <see cref="ResetLookups"/> of each
/// partition with the client id and host of the partition's owner. That gives the position of a member that has not committed yet, and the
/// records that a member skipped after retention overtook it. Thread-safe.
/// </summary>
/// <param name="onSkipped">Called once for each jump, with the group id.</param>
internal sealed class ResetWatch(Action<string, TopicPartition, SkippedRecords> onSkipped)
{
    private readonly Dictionary<string, Watched> _byGroup = new(StringComparer.Ordinal);

    /// <summary>Returns the assigned partitions without a commit whose owner's position is not known yet.</summary>
    public List<TopicPartition> UnplacedOf(string groupId, GroupSummary group)
    {
        lock (_byGroup)
        {
            var starts = _byGroup.GetValueOrDefault(groupId)?.Starts;
            return
            [
                .. from member in @group.Members
                from id in member.Partitions
                where
                    !@group.Offsets.ContainsKey(id)
                    && !(starts?.GetValueOrDefault(id) is { IsFinal: true } start && start.Member == member.Id)
                select id,
            ];
        }
    }

    /// <summary>Evaluates a sample of a group, and returns what is known about its partitions beside the commits.</summary>
    /// <param name="rememberedMs">How long a jump is reported.</param>
    public Dictionary<TopicPartition, (long? Assumed, SkippedRecords? Skipped)> Update(
        string groupId,
        GroupSummary group,
        IReadOnlyDictionary<TopicPartition, ReadableOffsets> logs,
        long wallClockMs,
        long rememberedMs
    )
    {
        var found = new Dictionary<TopicPartition, (long? Assumed, SkippedRecords? Skipped)>();
        // OffsetFetch sends the next owner of such a partition to this position, or to the log start offset if it has missed records.
        foreach (var (id, then) in group.Uncommitted)
        {
            if (logs.GetValueOrDefault(id) is { } log && (then.IsEmpty || log.Start >= then.End))
                found[id] = (then.End, null);
        }

        lock (_byGroup)
        {
            if (!_byGroup.TryGetValue(groupId, out var watched) && group.Members.Count == 0)
                return found;
            _byGroup[groupId] = watched ??= new();
            var owners = new Dictionary<TopicPartition, string>();
            foreach (var member in group.Members)
            {
                foreach (var id in member.Partitions)
                {
                    owners[id] = member.Id;
                    if (logs.GetValueOrDefault(id) is { Resets: [_, ..] lookups })
                        Observe(groupId, watched, group, member, id, lookups, wallClockMs);
                }
            }

            watched.Offsets = group.Members.Count > 0 ? group.Offsets : null;
            foreach (var id in watched.Starts.Keys.Where(group.Offsets.ContainsKey).ToList())
                watched.Starts.Remove(id);
            foreach (var (id, start) in watched.Starts)
            {
                var isOfOwner = start.Member == owners.GetValueOrDefault(id);
                if (isOfOwner && start.IsFinal)
                    found[id] = (start.Offset, null);
                // The next owner repeats a reset to the start, but not one to the end. An older lookup proves no missed records.
                else if (isOfOwner || start.IsLogStart)
                    found.TryAdd(id, (Math.Max(start.Offset, logs.GetValueOrDefault(id)?.Start ?? 0), null));
            }

            foreach (var (id, jump) in watched.Jumps.Where(one => !one.Value.IsOver))
            {
                var (skipped, committed) = (jump.Skipped, group.Offsets.GetValueOrDefault(id, -1));
                var from = Math.Max(skipped.FromOffset, logs.GetValueOrDefault(id)?.Start ?? 0);
                // Below the end of the jump, the group has been rewound, or has a new owner that starts at the log start offset.
                var rereads =
                    committed < skipped.EndOffset && (committed >= skipped.FromOffset || owners.GetValueOrDefault(id) != jump.Member);
                jump.IsOver = rereads || from >= skipped.EndOffset || group.ResetAtMs > jump.AtMs || wallClockMs - jump.AtMs > rememberedMs;
                if (!jump.IsOver)
                    found[id] = (found.GetValueOrDefault(id).Assumed, new(from, skipped.EndOffset));
            }
        }

        return found;
    }

    public void KeepOnly(IEnumerable<string> groupIds)
    {
        lock (_byGroup)
            _byGroup.Keys.Except(groupIds, StringComparer.Ordinal).ToList().ForEach(gone => _byGroup.Remove(gone));
    }

    private void Observe(
        string groupId,
        Watched watched,
        GroupSummary group,
        MemberSummary member,
        TopicPartition id,
        List<ListOffsetsResponse.ResetLookup> lookups,
        long wallClockMs
    )
    {
        var client = MemberSample.ClientOf(member.Client.ClientId, member.Client.Host);
        var own = lookups.FindAll(lookup => lookup.Client == client);
        // Another application may use the same client id on the same host. The member's lookup is the first after its OffsetFetch.
        var first = own.Find(lookup => !lookup.IsJump && FollowsFetch(lookup));
        if (!group.Offsets.ContainsKey(id) && (first ?? own.FindLast(lookup => !lookup.IsJump)) is { } start)
        {
            if (watched.Starts.GetValueOrDefault(id) is not { IsFinal: true } known || known.Member != member.Id)
                watched.Starts[id] = new(member.Id, start.Offset, start.Offset <= start.LogStartOffset, IsFinal: first is not null);
        }

        if (own.FindLast(lookup => lookup.IsJump) is not { } jump || watched.Jumps.GetValueOrDefault(id)?.Skipped.EndOffset == jump.Offset)
            return;
        // The jump happened after the previous sample, so this group's commit was then below the log too.
        if (watched.Offsets?.TryGetValue(id, out var before) == true ? before >= jump.LogStartOffset : !FollowsFetch(jump))
            return;
        watched.Jumps[id] = new(member.Id, new(jump.LogStartOffset, jump.Offset), wallClockMs - jump.AgeMs);
        onSkipped(groupId, id, watched.Jumps[id].Skipped);

        bool FollowsFetch(ListOffsetsResponse.ResetLookup lookup) =>
            wallClockMs - lookup.AgeMs + ResetLookups.ClockSlackMs >= group.FetchedAtMs;
    }

    private sealed class Watched
    {
        /// <summary>The committed offsets of the previous sample; null if the group had no members then.</summary>
        public IReadOnlyDictionary<TopicPartition, long>? Offsets { get; set; }

        public Dictionary<TopicPartition, Start> Starts { get; } = [];

        /// <summary>The latest jump in each partition. It remains when it is over, so that the same lookup is not reported again.</summary>
        public Dictionary<TopicPartition, Jump> Jumps { get; } = [];
    }

    /// <summary>The offset at which a member started in a partition without a commit.</summary>
    /// <param name="IsFinal">False if it comes from an older lookup, and the member's own may still follow.</param>
    private sealed record Start(string Member, long Offset, bool IsLogStart, bool IsFinal);

    private sealed record Jump(string Member, SkippedRecords Skipped, long AtMs)
    {
        public bool IsOver { get; set; }
    }
}
