using LogCluster.Simulation.Checks;

namespace LogCluster.Simulation.Groups;

/// <summary>
/// Checks the responses that the members of a group and other clients got. A partition has one owner in a generation. An acknowledged
/// commit is not lost and does not go back, and every offset that is read was committed. Replaced members are refused, and non-members
/// cannot change a group that has members.
/// </summary>
internal sealed class GroupHistory(string name, int partitionCount, ClusterHistory cluster, bool commitsAreDurable)
{
    private readonly SortedDictionary<(int Generation, int Partition), string> _owners = [];
    private readonly SortedDictionary<string, TimeSpan> _contacts = new(StringComparer.Ordinal);
    private readonly long?[] _committed = new long?[partitionCount];
    private readonly long[] _attempted = new long[partitionCount];
    private int _powerLossCount;
    private int _deletionCount;
    private bool _isUncertain;

    public string Name { get; } = name;

    public int PartitionCount { get; } = partitionCount;

    public long AcknowledgedCommits { get; private set; }

    public int AssignmentCount { get; private set; }

    /// <summary>A power loss may take unflushed records, so earlier generations and commits prove nothing after it.</summary>
    private void ForgetAfterPowerLoss()
    {
        if (commitsAreDurable || _powerLossCount == cluster.PowerLossCount)
            return;
        _powerLossCount = cluster.PowerLossCount;
        Forget();
    }

    private void Forget()
    {
        _owners.Clear();
        Array.Clear(_committed);
    }

    /// <summary>
    /// Checks the owners. It needs a commit first: an empty group without offsets may disappear and start with its first generation again.
    /// </summary>
    /// <param name="powerLosses">The power losses of the cluster when the request was sent. The response may have been on its way during a
    /// power loss.</param>
    public void OnAssigned(string member, int generation, IReadOnlyList<int> partitions, int powerLosses)
    {
        ForgetAfterPowerLoss();
        AssignmentCount++;
        if (_isUncertain || MayBeLost(powerLosses) || Array.TrueForAll(_committed, committed => committed is null))
            return;
        foreach (var partition in partitions)
        {
            if (!_owners.TryAdd((generation, partition), member) && _owners[(generation, partition)] != member)
                throw cluster.Fail(
                    $"partition {partition} of group {Name} has two owners in generation {generation}: "
                        + $"{_owners[(generation, partition)]} and {member}"
                );
        }
    }

    private bool MayBeLost(int powerLossesBefore) => !commitsAreDurable && powerLossesBefore != cluster.PowerLossCount;

    /// <summary>A position that no member has committed before. The positions of a partition only grow.</summary>
    public long NextPosition(int partition) => ++_attempted[partition];

    /// <param name="powerLosses">The power losses of the cluster when the request was sent.</param>
    public void OnCommitAcknowledged(int partition, long offset, int powerLosses)
    {
        ForgetAfterPowerLoss();
        AcknowledgedCommits++;
        if (MayBeLost(powerLosses))
            return;
        if (_committed[partition] is null || _committed[partition] < offset)
            _committed[partition] = offset;
    }

    /// <summary>The offsets that the response to a request must have, if it is sent now.</summary>
    /// <param name="mayBeOutdated">
    /// True if the broker may not know yet that another one is the coordinator. Then it may return older offsets.
    /// </param>
    public ExpectedCommits Expect(bool mayBeOutdated)
    {
        ForgetAfterPowerLoss();
        return new ExpectedCommits(
            [.. _committed.Select(committed => mayBeOutdated || _isUncertain ? null : committed)],
            cluster.PowerLossCount,
            _deletionCount
        );
    }

    public void OnFetched(string member, int partition, long offset, ExpectedCommits expected)
    {
        if (offset > _attempted[partition])
            throw cluster.Fail(
                $"{member} read the committed offset {offset} of partition {partition} of group {Name}, but no client committed it"
            );
        var isExcused = _isUncertain || expected.Deletions != _deletionCount || MayBeLost(expected.PowerLosses);
        if (!isExcused && expected.Floors[partition] is { } least && offset < least)
            throw cluster.Fail(
                $"{member} read the committed offset {offset} of partition {partition} of group {Name}, but {least} was acknowledged before"
            );
    }

    /// <summary>A member that was replaced, or whose generation has ended, got the response of a current member.</summary>
    /// <param name="powerLosses">The number of power losses when it learned that it was replaced. A later one may undo that.</param>
    public void OnPastMembershipAccepted(string member, PastMembership past, int powerLosses)
    {
        if (!MayBeLost(powerLosses))
            throw cluster.Fail(
                $"group {Name} accepted a request of {member} as {past.MemberId} in generation {past.Generation}, "
                    + "although a later membership had begun"
            );
    }

    /// <summary>The coordinator knows the member, and renewed its session at <paramref name="sentAt"/> or later.</summary>
    public void OnContact(string member, TimeSpan sentAt) => _contacts[member] = sentAt;

    /// <summary>The member leaves or crashes, so the coordinator may remove it at any time.</summary>
    public void OnMayHaveLeft(string member) => _contacts.Remove(member);

    /// <summary>Members whose sessions have not expired at <paramref name="at"/>.</summary>
    public IReadOnlyDictionary<string, TimeSpan> LiveMembers(TimeSpan at) =>
        _contacts.Where(contact => at < contact.Value + TimeSpan.FromMilliseconds(GroupMember.SessionTimeoutMs)).ToDictionary();

    /// <summary>The coordinator allowed an operation that needs an empty group.</summary>
    /// <param name="liveBefore">The live members when the request was sent.</param>
    public void OnEmptyGroupOperation(string what, IReadOnlyDictionary<string, TimeSpan> liveBefore, TimeSpan at)
    {
        if (!commitsAreDurable && cluster.PowerLossCount > 0)
            return;
        var live = LiveMembers(at);
        if (
            liveBefore
                .FirstOrDefault(before =>
                    live.ContainsKey(before.Key) && at < before.Value + TimeSpan.FromMilliseconds(GroupMember.SessionTimeoutMs)
                )
                .Key is
            { } member
        )
            throw cluster.Fail($"the coordinator allowed {what} of group {Name} while {member} was a member");
    }

    /// <summary>A client deleted offsets, so the group may start from the beginning.</summary>
    public void OnDeleted()
    {
        _deletionCount++;
        Forget();
    }

    /// <summary>It is unknown whether, or when, the coordinator carries out a deletion.</summary>
    public void OnDeletionUnknown() => _isUncertain = true;
}

/// <summary>The offsets that an offset fetch must return at least. Take it before you send the request.</summary>
/// <param name="Floors">The lowest allowed offset of each partition; null if any is allowed.</param>
/// <param name="PowerLosses">The power losses of the cluster so far.</param>
/// <param name="Deletions">The deletions of offsets of the group so far.</param>
internal sealed record ExpectedCommits(IReadOnlyList<long?> Floors, int PowerLosses, int Deletions);

/// <summary>An earlier membership of a group member. The coordinator must refuse late requests of it.</summary>
/// <param name="HasCrashed">True if that member crashed. A static successor may then have the same generation (KIP-345).</param>
internal sealed record PastMembership(string MemberId, int Generation, IReadOnlyList<int> Owned, bool HasCrashed);
