using LogCluster.Simulation.Checks;

namespace LogCluster.Simulation.Transactions;

/// <summary>
/// The offsets that groups may have. Clients commit them in transactions and outside, and delete them, at the same time, and some expire.
/// The last record in the log counts, so an offset is lost if another one is there whose request had ended before.
/// </summary>
internal sealed class OffsetLedger(ClusterHistory history)
{
    public const long None = -1;

    /// <summary>Commits begin above all logs. A lower offset is the log start offset, which a group may get without a commit.</summary>
    private const long FirstOffset = 1_000_000;

    /// <summary>Producers name one of so many members that joined last.</summary>
    private const int RecentMembersMax = 3;

    private readonly List<OffsetWrite> _writes = [];
    private readonly List<GroupMembership> _members = [];

    /// <summary>A request that commits a unique offset is about to be sent.</summary>
    /// <param name="transaction">Null outside of transactions.</param>
    public OffsetWrite Begin(string group, TimeSpan now, SentTransaction? transaction, bool deletes = false)
    {
        var write = new OffsetWrite(group, deletes ? None : FirstOffset + _writes.Count, now, transaction);
        _writes.Add(write);
        return write;
    }

    /// <summary>A consumer that must not see open transactions got this offset.</summary>
    /// <param name="sentAt">When the request was sent.</param>
    public void OnRead(string group, long offset, TimeSpan sentAt)
    {
        offset = offset < FirstOffset ? None : offset;
        var writes = _writes.FindAll(write => write.Group == group);
        // An offset that expires leaves none, and is then replaced like any other.
        var sources = writes.FindAll(write => write.Offset == offset || (offset == None && write.Expires));
        if (offset == None)
            sources.Add(new OffsetWrite(group, None, TimeSpan.Zero, null) { EndedAt = TimeSpan.Zero });
        if (sources.Count == 0)
            throw history.Fail($"group {group} has offset {offset}, which no client committed");
        if (sources is [{ Transaction: { Outcome: TransactionOutcome.Open or TransactionOutcome.Aborted } transaction }])
            throw history.Fail($"G1a, aborted read: group {group} has offset {offset} of {transaction}, which was not committed");
        if (sources.TrueForAll(source => writes.Exists(write => write.MustBeSeen(sentAt) && write.SentAt > source.EndedAt)))
            throw history.Fail(
                $"lost write: group {group} has offset {offset}, but {writes.FindLast(write => write.MustBeSeen(sentAt))} came later"
            );
    }

    public void OnJoined(GroupMembership member) => _members.Add(member);

    /// <summary>One of the newest members of a group; null if it never had any.</summary>
    public GroupMembership? FindMember(string group, Random random)
    {
        var recent = _members.Where(member => member.Group == group).TakeLast(RecentMembersMax).ToList();
        return recent.Count == 0 ? null : recent[random.Next(recent.Count)];
    }

    /// <summary>True if the group has had a later generation, so that the coordinator must refuse this member.</summary>
    public bool IsReplaced(GroupMembership member) =>
        _members.Exists(later => later.Group == member.Group && later.Generation > member.Generation && later.JoinedAfter > member.KnownAt);
}

/// <summary>A commit of an offset, or its deletion.</summary>
internal sealed record OffsetWrite(string Group, long Offset, TimeSpan SentAt, SentTransaction? Transaction)
{
    /// <summary>When the client knew that the request had taken effect, and would not do so later; null if it never did.</summary>
    public TimeSpan? EndedAt { get; set; }

    public bool Expires { get; set; }

    /// <summary>True if a consumer that asks at this time must get this offset, or a later one.</summary>
    public bool MustBeSeen(TimeSpan at) =>
        Transaction is null ? EndedAt <= at : Transaction.Outcome == TransactionOutcome.Committed && Transaction.EndedAt <= at;

    public override string ToString() =>
        $"{(Offset == OffsetLedger.None ? "a deletion" : $"offset {Offset}")}{(Transaction is null ? "" : $" of {Transaction}")}";
}
