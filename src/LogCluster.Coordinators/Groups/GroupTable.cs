using LogCluster.Core.Wire;
using LogCluster.Protocol.GroupRecords;
using LogCluster.StateMachines;

namespace LogCluster.Coordinators.Groups;

/// <summary>
/// All groups of one partition of <c>__consumer_offsets</c>, as its records describe them. Logged state changes nowhere else.
/// </summary>
internal sealed class GroupTable
{
    private readonly SortedDictionary<string, GroupEntry> _groups = new(StringComparer.Ordinal);

    public PendingOffsets Pending { get; } = new();

    /// <summary>In the order of their ids.</summary>
    public IEnumerable<GroupEntry> All => _groups.Values;

    /// <summary>The offset after the last record that removed a group. A reply that a group does not exist depends on it.</summary>
    public long RemovalEndOffset { get; private set; }

    public GroupEntry? Find(string groupId) => _groups.GetValueOrDefault(groupId);

    /// <summary>Adds a group that has no record yet. Its first generation or its first offsets make it durable.</summary>
    public ClassicGroup AddClassic(string groupId) => GetOrAdd(groupId).Classic ??= new ClassicGroup(groupId);

    /// <summary>Undoes <see cref="AddClassic"/> if no member joined.</summary>
    public void RemoveIfUnused(string groupId)
    {
        if (
            Find(groupId) is
            { Modern: null, Offsets.IsEmpty: true, Classic: { State: ClassicGroupState.Empty, GroupEndOffset: 0, PendingMemberCount: 0 } }
        )
            _groups.Remove(groupId);
    }

    public void Clear()
    {
        _groups.Clear();
        Pending.Clear();
        RemovalEndOffset = 0;
    }

    /// <summary>
    /// Throws <see cref="InvalidDataException"/>, and changes nothing, for a record of an unknown version or with invalid content.
    /// </summary>
    public void Apply(AppliedRecord record)
    {
        if (record.Key is not { } keyBytes)
            throw new InvalidDataException("The record has no key.");
        if (GroupRecordFrame.ReadKey(keyBytes, out var keyError) is not { } key)
            throw new InvalidDataException($"The key cannot be read: {keyError}.");
        IGroupRecordValue? value = null;
        if (record.Value is { } bytes)
        {
            value = GroupRecordFrame.ReadValue(key.RecordType, bytes, out _, out var error);
            if (error != WireError.None)
                throw new InvalidDataException($"The value cannot be read: {error}.");
        }

        switch (key)
        {
            case OffsetCommitKey offset:
                ApplyOffset(new OffsetKey(offset.Group, offset.Topic, offset.Partition), (OffsetCommitValue?)value, record);
                break;
            case LegacyOffsetCommitKey offset:
                ApplyOffset(new OffsetKey(offset.Group, offset.Topic, offset.Partition), Upgrade((LegacyOffsetCommitValue?)value), record);
                break;
            case GroupMetadataKey group:
                ApplyGroup(group.Group, (GroupMetadataValue?)value, record);
                break;
            default:
                ApplyModern(key, value is not null, record.Offset);
                break;
        }
    }

    /// <summary>
    /// If an offset was committed both inside and outside of the transaction, the later record counts. Compaction may have removed the
    /// other one.
    /// </summary>
    public void ApplyMarker(AppliedMarker end)
    {
        foreach (var (key, offset) in Pending.Remove(end.ProducerId))
        {
            var entry = GetOrAdd(key.GroupId);
            if (end.IsCommit && (entry.Offsets.Find(key.Topic, key.Partition)?.RecordOffset ?? -1) < offset.RecordOffset)
                entry.Offsets.Set(key.Topic, key.Partition, offset);
            entry.CommitsEndOffset = end.Offset + 1;
            RemoveIfEmpty(entry);
        }
    }

    private static OffsetCommitValue? Upgrade(LegacyOffsetCommitValue? value) =>
        value is null
            ? null
            : new OffsetCommitValue
            {
                Offset = value.Offset,
                Metadata = value.Metadata,
                CommitTimestamp = value.CommitTimestamp,
            };

    private void ApplyOffset(OffsetKey key, OffsetCommitValue? value, AppliedRecord record)
    {
        var entry = GetOrAdd(key.GroupId);
        entry.CommitsEndOffset = record.Offset + 1;
        if (value is null)
        {
            entry.Offsets.Remove(key.Topic, key.Partition);
            Pending.Remove(key);
            RemoveIfEmpty(entry);
            return;
        }

        // A commit by a non-member creates a simple group, which only has offsets.
        if (!entry.Exists)
            entry.Classic = new ClassicGroup(key.GroupId);
        var offset = CommittedOffset.From(value, record.Offset);
        if (record.IsPending)
            Pending.Add(record.TransactionalProducerId, key, offset);
        else
            entry.Offsets.Set(key.Topic, key.Partition, offset);
    }

    private void ApplyGroup(string groupId, GroupMetadataValue? value, AppliedRecord record)
    {
        if (value is not null)
            ClassicGroup.Check(value);
        var entry = GetOrAdd(groupId);
        entry.GroupEndOffset = record.Offset + 1;
        if (value is not null)
        {
            entry.Classic ??= new ClassicGroup(groupId);
            entry.Classic.Apply(value);
            entry.Classic.GroupEndOffset = record.Offset + 1;
            return;
        }

        if (entry.Classic is { State: not ClassicGroupState.Dead } group)
            group.Delete(record.TimestampMs);
        entry.Classic = null;
        RemovalEndOffset = record.Offset + 1;
        RemoveIfEmpty(entry);
    }

    private void ApplyModern(IGroupRecordKey key, bool exists, long recordOffset)
    {
        var (groupId, type, memberId) = key switch
        {
            ConsumerGroupMetadataKey group => (group.GroupId, ModernGroup.Consumer, null),
            ConsumerGroupMemberMetadataKey member => (member.GroupId, ModernGroup.Consumer, member.MemberId),
            ShareGroupMetadataKey group => (group.GroupId, ModernGroup.Share, null),
            ShareGroupMemberMetadataKey member => (member.GroupId, ModernGroup.Share, member.MemberId),
            StreamsGroupMetadataKey group => (group.GroupId, ModernGroup.Streams, null),
            StreamsGroupMemberMetadataKey member => (member.GroupId, ModernGroup.Streams, member.MemberId),
            _ => default((string GroupId, string Type, string? MemberId)),
        };
        if (groupId is null)
            return;
        var entry = GetOrAdd(groupId);
        entry.GroupEndOffset = recordOffset + 1;
        if (memberId is null && !exists)
        {
            entry.Modern = null;
            RemovalEndOffset = recordOffset + 1;
        }
        else if (exists)
        {
            // Earlier offset records may have created a simple group.
            entry.Classic = null;
            entry.Modern ??= new ModernGroup(type);
        }

        if (memberId is not null)
            entry.Modern?.SetMember(memberId, exists);
        RemoveIfEmpty(entry);
    }

    private GroupEntry GetOrAdd(string groupId)
    {
        if (!_groups.TryGetValue(groupId, out var entry))
            _groups.Add(groupId, entry = new GroupEntry(groupId));
        return entry;
    }

    private void RemoveIfEmpty(GroupEntry entry)
    {
        if (!entry.Exists && entry.Offsets.IsEmpty)
            _groups.Remove(entry.Id);
    }
}

/// <summary>Everything that a shard stores for one group id: the group, of either protocol, and its committed offsets.</summary>
internal sealed class GroupEntry(string id)
{
    public string Id { get; } = id;

    public ClassicGroup? Classic { get; set; }

    public ModernGroup? Modern { get; set; }

    public OffsetTable Offsets { get; } = new();

    /// <summary>The offset after the last record of the group. Replies about the group depend on it.</summary>
    public long GroupEndOffset { get; set; }

    /// <summary>The offset after the last record of its committed offsets.</summary>
    public long CommitsEndOffset { get; set; }

    public bool Exists => Classic is not null || Modern is not null;
}

/// <summary>
/// A group of another protocol than the classic one (KIP-848, KIP-932, KIP-1071). The coordinator keeps its offsets but does not serve its
/// members.
/// </summary>
internal sealed class ModernGroup(string type)
{
    public const string Consumer = "consumer";
    public const string Share = "share";
    public const string Streams = "streams";

    private readonly SortedSet<string> _members = new(StringComparer.Ordinal);

    /// <summary>The type in ListGroups.</summary>
    public string Type { get; } = type;

    /// <summary>Each of these types has one protocol type with the same name.</summary>
    public string ProtocolType => Type;

    public string State => _members.Count == 0 ? "Empty" : "Stable";

    public void SetMember(string memberId, bool exists)
    {
        if (exists)
            _members.Add(memberId);
        else
            _members.Remove(memberId);
    }
}
