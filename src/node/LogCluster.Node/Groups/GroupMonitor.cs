using System.Collections.Concurrent;
using LogCluster.Coordinators.Groups;
using LogCluster.Core;
using LogCluster.Core.Waiting;
using LogCluster.Protocol;
using LogCluster.Rules.Diagnosis;

namespace LogCluster.Node.Groups;

/// <summary>
/// Monitors the groups that this node coordinates: samples them, tracks their progress and evaluates their status. A new coordinator starts
/// without history. Thread-safe.
/// </summary>
public sealed class GroupMonitor(GroupCoordinator groups, long windowMs, int statusesMax, TimeProvider time)
{
    /// <summary>
    /// The number of partitions, about 5 MB, after which a request receives no further group statuses. The client retries for the rest.
    /// </summary>
    private const int JudgedPartitionsMax = 5_000;

    private static int GroupsPerStep => Knob.Of(500);

    private readonly Lock _lock = new();
    private readonly Dictionary<string, GroupMemory> _memories = new(StringComparer.Ordinal);
    private readonly ConcurrentDictionary<string, bool> _checkingLosses = new(StringComparer.Ordinal);
    private readonly SamplingSchedule _turns = new();
    private readonly LagHistory _lags = new();
    private readonly WallClockWatch _wallClock = new(time);
    private readonly AsyncSignal _stop = new(time);

    /// <summary>The losses of the groups without members, as of their last samples. Belongs to the sampling loop.</summary>
    private readonly Dictionary<string, InactiveLoss> _losses = new(StringComparer.Ordinal);

    /// <summary>The ranks of those losses, replaced after each sampling round.</summary>
    private volatile Dictionary<string, int> _lossRanks = new(StringComparer.Ordinal);

    /// <summary>The source of group samples; null until the broker is running.</summary>
    private volatile GroupSampler? _sampler;

    /// <summary>The most urgent statuses of the latest sampling round.</summary>
    public IReadOnlyList<(string Group, Condition Condition)> Statuses { get; private set; } = [];

    private long WallClockMs => time.WallClockMs();

    public void OnJoined(string groupId, ClientIdentity client) =>
        Change(groupId, memory => memory.After(new ClientJoin(WallClockMs, MemberSample.ClientOf(client.ClientId, client.Host))));

    public void OnWaiting(GroupWait wait) =>
        Change(wait.GroupId, memory => memory with { Awaited = Excerpt.OfNames([.. wait.Missing.Select(Excerpt.Of)]) });

    public void OnRebalanced(string groupId) => Change(groupId, memory => memory with { RebalancingSinceMs = null, Awaited = "" });

    /// <summary>Sets the rank of each listed group that has no members and has lost records, and returns the response.</summary>
    public ListGroupsResponse WithLossRanks(ListGroupsResponse listed)
    {
        var ranks = _lossRanks;
        listed.Groups.ForEach(group => group.LossRank = ranks.GetValueOrDefault(group.GroupId));
        return listed;
    }

    /// <inheritdoc cref="GroupMemory.WithRememberedLosses"/>
    public GroupSample WithRememberedLosses(GroupSample sample) => MemoryOf(sample.Group).WithRememberedLosses(sample);

    /// <summary>Remembers the records that a group has missed. Its next commit may precede the next periodic sample.</summary>
    public async Task RecordLossesAsync(string groupId)
    {
        if (_sampler is not { } sampler || !_checkingLosses.TryAdd(groupId, true))
            return;
        try
        {
            foreach (var sample in await sampler.SampleAsync([groupId], needsRecord: (_, _) => false))
                Change(groupId, memory => memory.WithLossesOf(sample));
        }
        finally
        {
            _checkingLosses.TryRemove(groupId, out _);
        }
    }

    /// <summary>
    /// Returns diagnostics for distinct groups, in the order given. An entry is null if this node cannot currently serve the group.
    /// </summary>
    /// <param name="isVisible">Selects the topics that the caller may see. The status is based only on these topics.</param>
    public async Task<List<GroupNotes?>> NotesOfAsync(List<string> groupIds, bool withStatuses, Func<string, bool> isVisible)
    {
        var statuses =
            withStatuses && _sampler is { } sampler ? await JudgeNowAsync(groupIds, sampler, isVisible) : [with(StringComparer.Ordinal)];
        return await groupIds.Select(groupId => NotesOfAsync(groupId, statuses.GetValueOrDefault(groupId), isVisible)).InOrderAsync();
    }

    /// <summary>
    /// Evaluates group statuses from a fresh sample, so that a caller sees its own offset reset. Only periodic samples enter the history.
    /// </summary>
    private async Task<Dictionary<string, GroupStatus>> JudgeNowAsync(
        List<string> groupIds,
        GroupSampler sampler,
        Func<string, bool> isVisible
    )
    {
        // The memory must not be newer than the sample.
        var memories = groupIds.ToDictionary(groupId => groupId, MemoryOf, StringComparer.Ordinal);
        return (await sampler.SampleFirstAsync(groupIds, JudgedPartitionsMax))
            .Select(sample => sample with { Partitions = [.. sample.Partitions.Where(partition => isVisible(partition.Id.Topic))] })
            .ToDictionary(
                sample => sample.Group,
                sample => GroupEvaluator.Judge(sample, memories[sample.Group].After(sample)),
                StringComparer.Ordinal
            );
    }

    private async Task<GroupNotes?> NotesOfAsync(string groupId, GroupStatus? status, Func<string, bool> isVisible)
    {
        var summary = await groups.SummarizeAsync(groupId);
        if (await groups.ChangesOfAsync(groupId) is not { } changes)
            return null;
        return new()
        {
            WallClockMs = status?.Sample.AtMs ?? WallClockMs,
            WindowMs = windowMs,
            IsHeld = summary is { IsHeld: true },
            IsHoldEffective = summary is { IsHoldEffective: true },
            ExpectedDelayMs = summary?.ExpectedDelayMs ?? 0,
            Lags = _lags.Of(groupId, isVisible),
            Status = status?.ToNote() ?? new(),
            Changes = changes.ConvertAll(change => new GroupNotes.Change
            {
                Value = VersionPrefix.Encode(
                    change.Moves.TrueForAll(move => isVisible(move.Topic)) ? change : new() { Timestamp = change.Timestamp }
                ),
            }),
        };
    }

    /// <summary>Samples and evaluates the groups periodically until <see cref="Stop"/> is called.</summary>
    public async Task RunAsync(GroupSampler sampler)
    {
        _sampler = sampler;
        while (await _stop.DelayAsync(TimeSpan.FromMilliseconds(windowMs / GroupMemory.SamplesPerWindow)) != WaitOutcome.Closed)
        {
            if (await groups.ListGroupsAsync(GroupRanking.Request()) is { ErrorCode: ErrorCode.None } listed)
                await JudgeAsync(listed, sampler);
        }
    }

    public void Stop() => _stop.Close();

    private async Task JudgeAsync(ListGroupsResponse listed, GroupSampler sampler)
    {
        var byId = listed.Groups.ToDictionary(group => group.GroupId, StringComparer.Ordinal);
        var groupIds = byId.Keys;
        lock (_lock)
            _memories.Keys.Except(groupIds, StringComparer.Ordinal).ToList().ForEach(gone => _memories.Remove(gone));
        _losses.Keys.Except(groupIds, StringComparer.Ordinal).ToList().ForEach(gone => _losses.Remove(gone));
        _lags.KeepOnly(GroupRanking.Rank(WithLossRanks(listed)).Select(group => group.GroupId));
        sampler.KeepOnly(groupIds);
        var (sampled, resting) = _turns.Next(listed.Groups.Select(group => (group.GroupId, HasMembers: group.HasMembers())));
        var statuses = resting.ToDictionary(groupId => groupId, _turns.ConditionOf, StringComparer.Ordinal);
        foreach (var some in sampled.Chunk(GroupsPerStep))
        {
            foreach (var sample in await sampler.SampleAsync(some, NeedsRecord))
            {
                _lags.Add(sample);
                var status = GroupEvaluator.Judge(sample, Change(sample.Group, memory => memory.After(sample)));
                _turns.OnJudged(sample.Group, status.Condition);
                statuses[sample.Group] = status.Condition;
                if (status is { Condition: Condition.LostRecords, Partitions: [var worst, ..] } && !byId[sample.Group].HasMembers())
                    _losses[sample.Group] = new(sample.Group, worst.Sample.Id.Topic, sample.FirstReadAtMs, byId[sample.Group].UsedAtMs);
                else
                    _losses.Remove(sample.Group);
            }
        }

        if (_turns.IsWindowOver)
            sampler.ForgetUnused();
        _lossRanks = InactiveGroups.RankLosses(_losses.Values);
        Statuses = GroupRanking.SelectStatuses(GroupRanking.Rank(WithLossRanks(listed)), statuses, statusesMax);
    }

    /// <summary>
    /// Returns whether the first unread record must be looked up. A group that has passed the end offset of its previous sample is healthy,
    /// so busy groups cause no reads.
    /// </summary>
    private bool NeedsRecord(string groupId, PartitionSample partition) =>
        MemoryOf(groupId).Tracks.GetValueOrDefault(partition.Id) is not { Marks: [.., var last] } || partition.Position < last.EndOffset;

    private GroupMemory MemoryOf(string groupId)
    {
        lock (_lock)
        {
            // The history contains wall-clock times, which statuses display. After a clock step, a healthy group would look stuck for
            // hours.
            if (_wallClock.TakeStep())
                _memories.Clear();
            return _memories.GetValueOrDefault(groupId) ?? new(windowMs);
        }
    }

    private GroupMemory Change(string groupId, Func<GroupMemory, GroupMemory> change)
    {
        lock (_lock)
            return _memories[groupId] = change(MemoryOf(groupId));
    }
}
