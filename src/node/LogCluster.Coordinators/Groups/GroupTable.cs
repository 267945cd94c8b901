using System.Collections.Immutable;
using LogCluster.Coordinators.Groups.Classic;
using LogCluster.Coordinators.Groups.Consumer;
using LogCluster.Coordinators.Groups.Modern;
using LogCluster.Coordinators.Groups.Offsets;
using LogCluster.Coordinators.Groups.Share;
using LogCluster.Coordinators.Groups.Streams;
using LogCluster.Coordinators.Shards;
using LogCluster.Core;
using LogCluster.Core.Buffers;
using LogCluster.Core.Wire;
using LogCluster.Metadata.Images;
using LogCluster.Protocol.GroupRecords;
using LogCluster.StateMachines;

namespace LogCluster.Coordinators.Groups;

/// <summary>
/// All groups of one <c>__consumer_offsets</c> partition, built from its records. Persistent group state changes only here.
/// </summary>
internal sealed class GroupTable
{
    private readonly SortedDictionary<string, GroupEntry> _groups = new(StringComparer.Ordinal);

    /// <summary>Creates an empty group table.</summary>
    /// <param name="memory">The pool to which groups are charged; null disables memory accounting.</param>
    public GroupTable(MemoryBudget? memory) => (Pending, Charges) = (new(CountPending), memory is null ? null : new(memory));

    public GroupCharges? Charges { get; }

    public TenantCounts GroupCounts { get; } = new();

    /// <summary>The number of committed and pending offsets per tenant.</summary>
    public TenantCounts OffsetCounts { get; } = new();

    public PendingOffsets Pending { get; }

    public UnflushedOffsets Unflushed { get; } = new();

    public ResetHistory Resets { get; } = new();

    public OffsetListingCache Listings { get; } = new();

    /// <summary>The groups, in the order of their ids.</summary>
    public IEnumerable<GroupEntry> All => _groups.Values;

    /// <summary>The offset after the last record that removed a group. A reply that a group does not exist depends on it.</summary>
    public long RemovalEndOffset { get; private set; }

    /// <summary>The offset after the last transaction marker that ended pending offsets.</summary>
    public long MarkerEndOffset { get; private set; }

    public GroupEntry? Find(string groupId) => _groups.GetValueOrDefault(groupId);

    /// <summary>Adds a group that has no record yet. Its first generation or its first offsets make it durable.</summary>
    public ClassicGroup AddClassic(string groupId) => (ClassicGroup)(GetOrAdd(groupId).Group ??= new ClassicGroup(groupId));

    /// <summary>Undoes <see cref="AddClassic"/> if no member joined.</summary>
    public void RemoveIfUnused(string groupId)
    {
        if (Find(groupId) is { HasPositions: false, Group: { MayExpire: true, GroupEndOffset: 0 } } && !Pending.HasAny(groupId))
            Forget(groupId);
    }

    /// <summary>
    /// Recalculates a group's memory charge. Applying a record does this automatically, but a classic join writes no record.
    /// </summary>
    public void Measure(string groupId)
    {
        if (Charges is null || Find(groupId) is not { } entry)
            return;
        entry.GroupBytes = entry.Group?.MeasureBytes() ?? 0;
        Charge(entry);
    }

    public void Clear()
    {
        Charges?.Clear();
        _groups.Clear();
        GroupCounts.Clear();
        OffsetCounts.Clear();
        Pending.Clear();
        Unflushed.Clear();
        Resets.Clear();
        Listings.Clear();
        RemovalEndOffset = MarkerEndOffset = 0;
    }

    /// <summary>
    /// Applies one record of the log. Throws <see cref="InvalidDataException"/>, and changes nothing, for a record of an unknown version or
    /// with invalid content.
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
            case OffsetChangeKey change:
                Resets.Apply(change, (OffsetChangeValue?)value);
                break;
            case FirstReadKey read:
                ApplyFirstRead(read, (FirstReadValue?)value, record);
                break;
            case GroupMetadataKey group:
                ApplyGroup(group.Group, (GroupMetadataValue?)value, record);
                Measure(group.Group);
                break;
            case var _ when ConsumerRecords.GroupIdOf(key) is { } groupId:
                ApplyModern(groupId, static id => new ConsumerGroup(id), key, value, record);
                break;
            case var _ when StreamsRecords.GroupIdOf(key) is { } groupId:
                ApplyModern(groupId, static id => new StreamsGroup(id), key, value, record);
                break;
            case var _ when ShareRecords.GroupIdOf(key) is { } groupId:
                ApplyModern(groupId, static id => new ShareGroup(id), key, value, record);
                break;
        }
    }

    /// <summary>
    /// Commits or discards a transaction's pending offsets. If an offset was committed both inside and outside the transaction, the later
    /// record wins, because compaction may have removed the earlier one.
    /// </summary>
    public void ApplyMarker(AppliedMarker end)
    {
        Unflushed.Remove(end.ProducerId);
        foreach (var (key, offset) in Pending.Remove(end.ProducerId))
        {
            var entry = GetOrAdd(key.GroupId);
            Listings.Remove(entry.Id);
            if (end.IsCommit && (entry.Offsets.Find(key.Topic, key.Partition)?.RecordOffset ?? -1) < offset.RecordOffset)
                SetOffset(entry, key, offset);
            MarkerEndOffset = entry.MarkerEndOffset = entry.CommitsEndOffset = end.Offset + 1;
            Charge(entry);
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
        Listings.Remove(entry.Id);
        (entry.CommitsEndOffset, entry.HasOffsetRecords) = (record.Offset + 1, true);
        if (value is null)
        {
            if (entry.Offsets.Remove(key.Topic, key.Partition))
                OffsetCounts.Add(entry.Id, -1);
            Pending.Remove(key);
            Charge(entry);
            RemoveIfEmpty(entry);
            return;
        }

        // A commit by a non-member creates a simple group, which only has offsets.
        entry.Group ??= new ClassicGroup(key.GroupId);
        var offset = CommittedOffset.From(value, record.Offset);
        entry.UsedAtMs = Math.Max(entry.UsedAtMs, offset.CommitTimestampMs);
        if (record.IsPending)
        {
            Pending.Add(record.TransactionalProducerId, key, offset);
            if (value.UnflushedTransactionalId.Length > 0)
                Unflushed.Add(new(value.UnflushedTransactionalId, record.TransactionalProducerId, value.UnflushedStartTimeMs));
        }
        else
        {
            SetOffset(entry, key, offset);
        }

        Charge(entry);
    }

    private void ApplyFirstRead(FirstReadKey key, FirstReadValue? value, AppliedRecord record)
    {
        var entry = GetOrAdd(key.Group);
        entry.CommitsEndOffset = record.Offset + 1;
        entry.SetFirstRead(key.Topic, value is null ? null : FirstRead.From(value, record.Offset));
        // After compaction, this record may precede those of its group.
        if (value is not null)
            entry.Group ??= new ClassicGroup(key.Group);
        Charge(entry);
        RemoveIfEmpty(entry);
    }

    /// <summary>Accounts for an added or removed pending offset. Otherwise one transaction could add any number of offsets.</summary>
    private void CountPending(OffsetKey key, CommittedOffset offset, int sign)
    {
        OffsetCounts.Add(key.GroupId, sign);
        var bytes = CommittedOffset.BytesOf(offset.Metadata) + (2L * (key.GroupId.Length + key.Topic.Length));
        if (Find(key.GroupId) is { } entry)
            entry.PendingBytes = Math.Max(0, entry.PendingBytes + (sign * bytes));
    }

    private void Charge(GroupEntry entry) => Charges?.Set(entry.Id, entry.SizeBytes);

    private void ApplyGroup(string groupId, GroupMetadataValue? value, AppliedRecord record)
    {
        if (value is not null)
        {
            ClassicGroup.Check(value);
            var group = Find(groupId)?.Group as ClassicGroup ?? Put(new ClassicGroup(groupId), record);
            group.Apply(value);
            group.GroupEndOffset = record.Offset + 1;
            _groups[groupId].OnGroupRecord(record.TimestampMs);
        }
        else if (Find(groupId)?.Group is ClassicGroup group)
        {
            Remove(group, record);
        }
    }

    /// <summary>
    /// Applies a record of a consumer, streams or share group. After compaction, any record may be the group's first, and a tombstone may
    /// have nothing to remove.
    /// </summary>
    private void ApplyModern<TGroup>(
        string groupId,
        Func<string, TGroup> create,
        IGroupRecordKey key,
        IGroupRecordValue? value,
        AppliedRecord record
    )
        where TGroup : ModernGroup
    {
        var group = Find(groupId)?.Group as TGroup;
        if (group is null && value is null)
            return;
        group ??= Put(create(groupId), record);
        (group.GroupEndOffset, group.ChangedAtMs) = (record.Offset + 1, record.TimestampMs);
        if (value is null && key is ConsumerGroupMetadataKey or StreamsGroupMetadataKey or ShareGroupMetadataKey)
            Remove(group, record);
        else
            group.Apply(key, value);
        Find(groupId)?.OnGroupRecord(record.TimestampMs);
        if (Charges is not null)
            group.CountRecord(record);
        Measure(groupId);
    }

    /// <summary>Replaces a group of another type, such as the simple group that earlier offset records have created.</summary>
    private TGroup Put<TGroup>(TGroup group, AppliedRecord record)
        where TGroup : Group
    {
        var entry = GetOrAdd(group.Id);
        entry.Group?.Delete(record.TimestampMs);
        entry.Group = group;
        return group;
    }

    private void Remove(Group group, AppliedRecord record)
    {
        var entry = _groups[group.Id];
        group.Delete(record.TimestampMs);
        entry.Group = null;
        RemovalEndOffset = record.Offset + 1;
        RemoveIfEmpty(entry);
    }

    private GroupEntry GetOrAdd(string groupId)
    {
        if (_groups.TryGetValue(groupId, out var entry))
            return entry;
        _groups.Add(groupId, entry = new GroupEntry(groupId));
        GroupCounts.Add(groupId, 1);
        return entry;
    }

    private void RemoveIfEmpty(GroupEntry entry)
    {
        if (entry.Group is null && !entry.HasPositions)
            Forget(entry.Id);
    }

    private void Forget(string groupId)
    {
        Charges?.Remove(groupId);
        if (_groups.Remove(groupId))
            GroupCounts.Add(groupId, -1);
    }

    private void SetOffset(GroupEntry entry, OffsetKey key, CommittedOffset offset)
    {
        if (entry.Offsets.Set(key.Topic, key.Partition, offset))
            OffsetCounts.Add(entry.Id, 1);
    }
}

/// <summary>Everything that a shard stores for one group id: the group, of any kind, and its committed offsets.</summary>
internal sealed class GroupEntry(string id)
{
    private static readonly ImmutableSortedDictionary<string, FirstRead> NoFirstReads = ImmutableSortedDictionary.Create<string, FirstRead>(
        StringComparer.Ordinal
    );

    private long _firstReadBytes;

    public string Id { get; } = id;

    public Group? Group { get; set; }

    public OffsetTable Offsets { get; } = new();

    /// <summary>The group's first reads, by topic name.</summary>
    public ImmutableSortedDictionary<string, FirstRead> FirstReads { get; private set; } = NoFirstReads;

    public bool HasPositions => !Offsets.IsEmpty || !FirstReads.IsEmpty;

    /// <summary>Whether the group has committed offsets, or had some in a topic that was deleted.</summary>
    public bool HasCommitted => !Offsets.IsEmpty || FirstReads.Values.Any(static read => read.ReplacesCommits);

    /// <summary>Whether the log contains a commit of the group, or the tombstone of one.</summary>
    public bool HasOffsetRecords { get; set; }

    public GroupPresence Presence { get; private set; } = GroupPresence.None;

    /// <summary>The wall-clock time of the group's last commit or membership change.</summary>
    public long UsedAtMs { get; set; }

    /// <summary>The log offset after the group's last offset commit or first read.</summary>
    public long CommitsEndOffset { get; set; }

    /// <summary>The offset after the last transaction marker that ended pending offsets of this group.</summary>
    public long MarkerEndOffset { get; set; }

    /// <summary>The last result of <see cref="Group.MeasureBytes"/>.</summary>
    public long GroupBytes { get; set; }

    /// <summary>The estimated memory of the group's pending offsets in open transactions.</summary>
    public long PendingBytes { get; set; }

    /// <summary>The estimated memory of the group and all its offsets.</summary>
    public long SizeBytes => EmptyBytesOf(Id) + GroupBytes + Offsets.SizeBytes + PendingBytes + _firstReadBytes;

    public static long EmptyBytesOf(string groupId) => 800 + (4L * groupId.Length);

    /// <summary>Called after a record of the group's members or assignment was applied.</summary>
    public void OnGroupRecord(long timestampMs) =>
        (Presence, UsedAtMs) = (Presence.After(Group?.IsEmpty != false, timestampMs), Math.Max(UsedAtMs, timestampMs));

    /// <summary>
    /// Returns whether a partition exists and has no commit. A negative offset counts as a commit: kafkajs resets a group that way.
    /// </summary>
    public bool LacksCommit(TopicImage topic, int partition) =>
        topic.Partitions.ContainsKey(partition) && Offsets.Find(topic.Name, partition)?.BelongsToOtherTopic(topic.Id) != false;

    /// <summary>Returns the first read of a topic; null if there is none, or it belongs to a deleted topic of that name.</summary>
    public FirstRead? FirstReadOf(string topic, Uuid topicId) =>
        FirstReads.TryGetValue(topic, out var read) && read.TopicId == topicId ? read : null;

    /// <summary>Stores the first read of a topic; null removes it.</summary>
    public void SetFirstRead(string topic, FirstRead? read)
    {
        _firstReadBytes -= FirstReads.TryGetValue(topic, out var former) ? former.SizeBytesIn(topic) : 0;
        _firstReadBytes += read?.SizeBytesIn(topic) ?? 0;
        FirstReads = read is null ? FirstReads.Remove(topic) : FirstReads.SetItem(topic, read);
    }
}
