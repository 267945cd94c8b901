using LogCluster.Protocol.GroupRecords;

namespace LogCluster.Coordinators.Groups.Offsets;

/// <summary>
/// Stores each group's recent offset resets and deletions. Every entry has a unique record key, so it survives compaction and the group's
/// deletion (docs/internals/coordinators.md#offset-history).
/// </summary>
internal sealed class ResetHistory
{
    private const int ChangesPerGroupMax = 10;

    /// <summary>The maximum size of a history record, well below the batch size limit.</summary>
    private const int RecordBytesMax = 400 << 10;

    private readonly SortedDictionary<string, SortedList<int, OffsetChangeValue>> _byGroup = new(StringComparer.Ordinal);

    public IEnumerable<string> GroupIds => _byGroup.Keys;

    /// <summary>Returns a group's history entries, oldest first. The caller must not modify them.</summary>
    public List<OffsetChangeValue> Of(string groupId) => [.. ChangesOf(groupId).Values];

    /// <summary>Returns the time of a group's latest history entry; 0 if it has none.</summary>
    public long LastChangeMsOf(string groupId) => _byGroup.TryGetValue(groupId, out var changes) ? changes.Values[^1].Timestamp : 0;

    public void Apply(OffsetChangeKey key, OffsetChangeValue? value)
    {
        var changes = _byGroup[key.Group] = ChangesOf(key.Group);
        if (value is null)
            changes.Remove(key.Serial);
        else
            changes[key.Serial] = value;
        if (changes.Count == 0)
            _byGroup.Remove(key.Group);
    }

    /// <summary>Describes one partition's offset change for the history.</summary>
    /// <param name="to">The new offset; -1 for a deletion.</param>
    public static OffsetChangeValue.Move MoveOf(string topic, int partition, CommittedOffset? from, long to) =>
        new()
        {
            Topic = topic,
            TopicId = from?.TopicId ?? default,
            Partition = partition,
            From = from?.Offset ?? -1,
            To = to,
            Metadata = from?.Metadata ?? "",
            LeaderEpoch = from?.LeaderEpoch.Value ?? -1,
        };

    /// <summary>
    /// Appends a history entry, and deletes the oldest entries beyond the limit. Does nothing if no offset changes or there is no
    /// requester.
    /// </summary>
    public void Write(string groupId, IEnumerable<OffsetChangeValue.Move> moves, GroupDecisionBuilder decision, bool isQueue = false)
    {
        if (decision.Requester is not { } requester || moves.Where(move => move.From != move.To).ToList() is not [_, ..] moved)
            return;
        var serials = ChangesOf(groupId).Keys;
        var key = KeyOf(groupId, serials.LastOrDefault() + 1);
        var change = new OffsetChangeValue
        {
            Timestamp = decision.WallClockMs,
            Caller = $"{requester}",
            IsQueue = isQueue,
            Moves = moved,
        };
        if (!Fits())
            moved.ForEach(move => (move.Metadata, move.LeaderEpoch) = ("", -1));
        if (!Fits())
            moved.Clear();
        decision.Write(GroupRecords.Of(key, change));
        foreach (var serial in serials.SkipLast(ChangesPerGroupMax - 1))
            decision.Write(GroupRecords.Of(KeyOf(groupId, serial), null));

        bool Fits() => GroupRecords.Of(key, change).SizeBytesMax <= RecordBytesMax;
    }

    public void Expire(string groupId, GroupDecisionBuilder decision)
    {
        var retentionMs = decision.Settings.OffsetsRetentionMs ?? GroupSettings.ProtectedMs;
        foreach (var (serial, _) in ChangesOf(groupId).Where(change => decision.WallClockMs - change.Value.Timestamp >= retentionMs))
            decision.Write(GroupRecords.Of(KeyOf(groupId, serial), null));
    }

    public void Clear() => _byGroup.Clear();

    private SortedList<int, OffsetChangeValue> ChangesOf(string groupId) => _byGroup.GetValueOrDefault(groupId) ?? [];

    private static OffsetChangeKey KeyOf(string groupId, int serial) => new() { Group = groupId, Serial = serial };
}
