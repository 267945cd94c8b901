using LogCluster.Core;
using LogCluster.Metadata.Controllers;
using LogCluster.StateMachines;

namespace LogCluster.Coordinators.ShareStates;

/// <summary>
/// Stores the states of the share partitions that belong to one partition of <c>__share_group_state</c>. A state is a snapshot and the
/// updates after it. A partition leader first reads it, which fences earlier leaders, and then writes changes. Those merge in any order
/// (<see cref="StateRanges"/>), so a write may be late or repeated. A reset raises the state epoch, which fences the current leader.
/// <para>The topic is not compacted: each round writes new snapshots, and the next round deletes the records before them.</para>
/// </summary>
internal sealed class ShareStateMachine(int shard, IShareContext context) : IStateMachine
{
    /// <summary>
    /// The leader epoch of a state that no leader has read yet. Any write must then come from a leader with an older state.
    /// </summary>
    private const int Unread = -1;

    private static int SnapshotBytesPerTurnMax => Knob.Of(256 << 10);

    private readonly Dictionary<ShareKey, StoredShareState> _states = [];
    private readonly int _updatesPerSnapshot = context.Config.ShareCoordinatorSnapshotUpdateRecordsPerSnapshot;
    private HostTimers _timers = null!;
    private long _nextOffset;

    public IReadOnlyDictionary<ShareKey, StoredShareState> States => _states;

    public void Apply(AppliedRecord record)
    {
        _nextOffset = record.Offset + 1;
        try
        {
            var (key, state, snapshotEpoch) = ShareStateRecords.Read(record);
            if (state is null)
                _states.Remove(key);
            else if (snapshotEpoch is { } epoch)
                _states[key] = new StoredShareState(state, epoch, record.Offset);
            else
                _states.GetValueOrDefault(key)?.Update(state);
        }
        catch (InvalidDataException e)
        {
            context.OnFailure(shard, new InvalidDataException($"The record at offset {record.Offset} was skipped: {e.Message}", e));
        }
    }

    public void OnApplied(long nextOffset) { }

    public void Reset() => _states.Clear();

    public Decision<NoReply> OnLeading(HostTimers timers)
    {
        _timers = timers;
        ScheduleRound();
        return default(NoReply);
    }

    public Decision<ErrorCode> Initialize(ShareKey key, int stateEpoch, long startOffset)
    {
        var known = _states.GetValueOrDefault(key);
        // A repeated request must not reset a state that is in use.
        if (
            known?.Summary is { } old
            && (startOffset == ShareState.NoOffset || (startOffset == 0 && old.StateEpoch == stateEpoch && old.Notes is not null))
        )
            return ErrorCode.None;
        if (known?.Summary.StateEpoch > stateEpoch)
            return ErrorCode.FencedStateEpoch;
        // A reset to the current start offset also preserves the state, because it may be a retry of a forward reset.
        var state =
            known is { Summary.StartOffset: >= 0 and var current } && startOffset >= current
                ? new ShareProgression(known.Whole).ResetTo(startOffset)
                : new(stateEpoch, Unread, startOffset, startOffset == ShareState.NoOffset ? -1 : 0);
        return Replace(key, stateEpoch, state);
    }

    public Decision<ErrorCode> Skip(ShareKey key, int stateEpoch, long offset)
    {
        if (_states.GetValueOrDefault(key) is not { Summary.StartOffset: >= 0 } known || offset == long.MaxValue)
            return ErrorCode.InvalidRequest;
        // Each change of a group has an epoch of its own, so the same one is a repeated request.
        if (known.Summary.StateEpoch >= stateEpoch)
            return known.Summary.StateEpoch == stateEpoch ? ErrorCode.None : ErrorCode.FencedStateEpoch;
        if (new ShareProgression(known.Whole).Skip(offset) is not { } state)
            return ErrorCode.InvalidRequest;
        return Replace(key, stateEpoch, state);
    }

    /// <summary>
    /// Returns the share state to a new partition leader. It always appends a record, because only a commit proves that this node is still
    /// the coordinator.
    /// </summary>
    public Decision<(ErrorCode, ShareState)> Read(ShareKey key, int leaderEpoch)
    {
        if (!_states.TryGetValue(key, out var stored))
            return (ErrorCode.InvalidRequest, ShareState.None);
        if (stored.Summary.LeaderEpoch > leaderEpoch)
            return (ErrorCode.FencedLeaderEpoch, ShareState.None);
        return new(
            [ShareStateRecords.Update(key, stored.SnapshotEpoch, stored.Summary with { LeaderEpoch = leaderEpoch, Notes = null })],
            (ErrorCode.None, stored.Whole)
        );
    }

    public Decision<ErrorCode> Write(ShareKey key, ShareState change)
    {
        if (!_states.TryGetValue(key, out var stored))
            return ErrorCode.InvalidRequest;
        var old = stored.Summary;
        if (old.LeaderEpoch > change.LeaderEpoch)
            return ErrorCode.FencedLeaderEpoch;
        if (old.StateEpoch != change.StateEpoch || old.LeaderEpoch == Unread)
            return ErrorCode.FencedStateEpoch;
        if (change is { StartOffset: ShareState.NoOffset, Ranges: [], Notes: null })
            return ErrorCode.None;
        // Only a snapshot can lower the start offset. A repeated write merges like any other.
        if (change.Notes is { Replaces: true } notes && notes.Serial > (old.Notes?.Serial ?? 0))
            return new([ShareStateRecords.Snapshot(key, stored.SnapshotEpoch + 1, change, _timers.WallClockMs)], ErrorCode.None);
        var newest = (change.StartOffset, change.DoneCount).CompareTo((old.StartOffset, old.DoneCount)) > 0 ? change : old;
        var update = ShareStateRecords.Update(
            key,
            stored.SnapshotEpoch + (stored.UpdateCount < _updatesPerSnapshot ? 0 : 1),
            change with
            {
                StartOffset = newest.StartOffset,
                DoneCount = newest.DoneCount,
            }
        );
        return new(stored.UpdateCount < _updatesPerSnapshot ? [update] : [SnapshotOf(key, stored), update], ErrorCode.None);
    }

    public Decision<(ErrorCode, ShareState)> Summarize(ShareKey key, bool wantsOutline) =>
        (
            ErrorCode.None,
            _states.GetValueOrDefault(key) is { Summary: var state } stored
                ? state with
                {
                    LeaderEpoch = Math.Max(state.LeaderEpoch, 0),
                    Notes = wantsOutline && state.StartOffset >= 0 ? new ShareProgression(stored.Whole).Outline() : state.Notes,
                }
                : ShareState.None
        );

    /// <summary>Lists the share partitions that have a start offset, but whose current leader has not loaded their state.</summary>
    public List<ShareKey> FindUnloaded() =>
        [
            .. from entry in _states
            let placed = context.Image.FindTopic(entry.Key.Partition.TopicId)?.Partitions.GetValueOrDefault(entry.Key.Partition.Partition)
            where entry.Value.Summary.StartOffset >= 0 && entry.Value.Summary.LeaderEpoch < placed?.LeaderEpoch.Value
            select entry.Key,
        ];

    public Decision<List<(ShareKey, ShareState)>?> List() => _states.Select(entry => (entry.Key, entry.Value.Whole)).ToList();

    public Decision<List<(ShareKey, long)>?> ListStartOffsets(IReadOnlySet<Uuid> topicIds) =>
        _states
            .Where(entry => topicIds.Contains(entry.Key.Partition.TopicId))
            .Select(entry => (entry.Key, entry.Value.Summary.StartOffset))
            .ToList();

    /// <summary>Restores a state from a backup. A state that a leader has already read is in use, and remains unchanged.</summary>
    public Decision<ErrorCode> Restore(ShareKey key, ShareState state) =>
        _states.GetValueOrDefault(key)?.Summary is var known && known is { LeaderEpoch: not Unread } && !IsStandbyCopy(key)
            ? ErrorCode.None
            : Replace(key, known?.StateEpoch ?? 0, state);

    /// <summary>Returns whether a state is left over from the time when this standby was the primary.</summary>
    private bool IsStandbyCopy(ShareKey key) =>
        context.Image.FindTopic(key.Partition.TopicId) is { } topic && context.Image.IsStandbyCopy(topic.Name);

    public Decision<ErrorCode> Delete(ShareKey key) =>
        new(_states.ContainsKey(key) ? [ShareStateRecords.Tombstone(key)] : [], ErrorCode.None);

    private Decision<ErrorCode> Replace(ShareKey key, int stateEpoch, ShareState state)
    {
        var snapshotEpoch = (_states.GetValueOrDefault(key)?.SnapshotEpoch ?? -1) + 1;
        var unread = state with { StateEpoch = stateEpoch, LeaderEpoch = Unread };
        return new([ShareStateRecords.Snapshot(key, snapshotEpoch, unread, _timers.WallClockMs)], ErrorCode.None);
    }

    private StateRecord SnapshotOf(ShareKey key, StoredShareState stored) =>
        ShareStateRecords.Snapshot(key, stored.SnapshotEpoch + 1, stored.Whole, _timers.WallClockMs);

    /// <summary>
    /// Schedules the next round of snapshots and log pruning. It deletes only records that were redundant a full round ago, so that their
    /// snapshots have reached disk.
    /// </summary>
    private void ScheduleRound()
    {
        var neededFrom = _states.Values.Select(stored => stored.SnapshotOffset).DefaultIfEmpty(_nextOffset).Min();
        _timers.Schedule(context.Config.ShareCoordinatorStateTopicPruneIntervalMs, () =>
        {
            var isIdle = _nextOffset - neededFrom <= _states.Count;
            var due = _states.Keys.Where(key => !isIdle || !Exists(key));
            return RewriteSnapshots(new(due)) with { Committed = () => context.DeleteBelow(shard, neededFrom) };
        });
    }

    private Decision<NoReply> RewriteSnapshots(Queue<ShareKey> due)
    {
        var records = new List<StateRecord>();
        for (var bytes = 0L; bytes < SnapshotBytesPerTurnMax && due.Count > 0; )
        {
            var key = due.Dequeue();
            if (!_states.TryGetValue(key, out var stored))
                continue;
            records.Add(Exists(key) ? SnapshotOf(key, stored) : ShareStateRecords.Tombstone(key));
            bytes += records[^1].SizeBytesMax;
        }
        if (records.Count > 0)
            _timers.Schedule(1, () => RewriteSnapshots(due));
        else
            ScheduleRound();
        return new(records, default);
    }

    private bool Exists(ShareKey key) => context.Image.TopicNamesById.ContainsKey(key.Partition.TopicId);
}

/// <summary>The last snapshot of a share partition, with the updates since.</summary>
internal sealed class StoredShareState
{
    private readonly StateRanges _ranges = new();

    public StoredShareState(ShareState snapshot, int snapshotEpoch, long snapshotOffset)
    {
        Summary = snapshot with { Ranges = [] };
        SnapshotEpoch = snapshotEpoch;
        SnapshotOffset = snapshotOffset;
        Merge(snapshot.Ranges);
    }

    /// <summary>The state without its ranges.</summary>
    public ShareState Summary { get; private set; }

    public ShareState Whole => Summary with { Ranges = [.. _ranges.All] };

    public int SnapshotEpoch { get; }

    public long SnapshotOffset { get; }

    public int UpdateCount { get; private set; }

    public void Update(ShareState change)
    {
        Summary = Summary with
        {
            LeaderEpoch = Math.Max(Summary.LeaderEpoch, change.LeaderEpoch),
            StartOffset = Math.Max(Summary.StartOffset, change.StartOffset),
            DoneCount = change.DoneCount,
            Notes = change.Notes?.Serial > (Summary.Notes?.Serial ?? 0) ? change.Notes : Summary.Notes,
        };
        Merge(change.Ranges);
        UpdateCount++;
    }

    private void Merge(IReadOnlyList<StateRange> ranges)
    {
        foreach (var range in ranges.Where(range => range.First >= 0 && range.Count > 0 && range.Last < long.MaxValue))
            _ranges.Merge(range);
        _ranges.RemoveBelow(Summary.StartOffset);
    }
}
