using LogCluster.Coordinators.Groups.Classic;
using LogCluster.Coordinators.Groups.Offsets;
using LogCluster.Coordinators.Transactions;
using LogCluster.Core.Wire;
using LogCluster.Protocol.GroupRecords;
using LogCluster.StateMachines;

namespace LogCluster.Coordinators.Groups;

/// <summary>Creates the records of <c>__consumer_offsets</c>, in the versions that Kafka 4.4 writes.</summary>
internal static class GroupRecords
{
    private const short GroupMetadataVersion = 3;

    /// <summary>The default offset record version. It is flexible, and stores the topic id in a tagged field.</summary>
    private const short OffsetCommitVersion = 4;

    /// <summary>The only version with an expiry time. It has neither leader epoch nor topic id.</summary>
    private const short ExpiringOffsetCommitVersion = 1;

    /// <summary>Builds the record of a committed or pending offset.</summary>
    /// <param name="unflushed">The transaction of a pending offset, if it is exempt from flushes; otherwise null.</param>
    public static StateRecord Offset(
        string groupId,
        string topic,
        int partition,
        CommittedOffset offset,
        TransactionIdentity? unflushed = null
    )
    {
        var value = new OffsetCommitValue
        {
            Offset = offset.Offset,
            LeaderEpoch = offset.LeaderEpoch.Value,
            Metadata = offset.Metadata,
            CommitTimestamp = offset.CommitTimestampMs,
            ReplacedUnderHold = offset.ReplacedUnderHold ?? -1,
            UnflushedTransactionalId = unflushed?.TransactionalId ?? "",
            UnflushedStartTimeMs = unflushed?.StartedMs ?? -1,
        };
        var version = OffsetCommitVersion;
        if (offset.ExpireTimestampMs is { } expireMs)
        {
            version = ExpiringOffsetCommitVersion;
            value.ExpireTimestamp = expireMs;
        }
        else
        {
            value.TopicId = offset.TopicId;
        }

        return new StateRecord(OffsetKey(groupId, topic, partition), Value(value, version));
    }

    public static StateRecord OffsetTombstone(string groupId, string topic, int partition) =>
        new(OffsetKey(groupId, topic, partition), null);

    /// <summary>Builds the record for a classic group's state. <paramref name="assignments"/> returns each member's assignment.</summary>
    public static StateRecord Group(ClassicGroup group, long wallClockMs, Func<ClassicMember, ReadOnlyMemory<byte>> assignments)
    {
        var value = new GroupMetadataValue
        {
            ProtocolType = group.ProtocolType ?? "",
            Generation = group.Generation,
            Protocol = group.Protocol,
            Leader = group.LeaderId,
            CurrentStateTimestamp = wallClockMs,
            Members =
            [
                .. group.Members.Select(member => new GroupMetadataValue.MemberMetadata
                {
                    MemberId = member.Id,
                    GroupInstanceId = member.InstanceId,
                    ClientId = member.ClientId,
                    ClientHost = member.ClientHost,
                    RebalanceTimeout = member.RebalanceTimeoutMs,
                    SessionTimeout = member.SessionTimeoutMs,
                    Subscription = member.MetadataOf(group.Protocol),
                    Assignment = assignments(member),
                }),
            ],
        };
        return Group(group.Id, value);
    }

    public static StateRecord Group(string groupId, GroupMetadataValue value) =>
        new(Key(new GroupMetadataKey { Group = groupId }), Value(value, GroupMetadataVersion));

    public static StateRecord GroupTombstone(string groupId) => Of(new GroupMetadataKey { Group = groupId }, null);

    /// <summary>Builds a record with a version 0 value, or a tombstone if the value is null.</summary>
    public static StateRecord Of(IGroupRecordKey key, IGroupRecordValue? value) =>
        value is null ? new(Key(key), null) : new(Key(key), Value(value, version: 0));

    private static ReadOnlyMemory<byte> OffsetKey(string groupId, string topic, int partition) =>
        Key(
            new OffsetCommitKey
            {
                Group = groupId,
                Topic = topic,
                Partition = partition,
            }
        );

    private static ReadOnlyMemory<byte> Key(IGroupRecordKey key)
    {
        using var writer = new WireWriter();
        GroupRecordFrame.WriteKey(writer, key);
        return writer.WrittenSpan.ToArray();
    }

    private static ReadOnlyMemory<byte> Value(IGroupRecordValue value, short version)
    {
        using var writer = new WireWriter();
        GroupRecordFrame.WriteValue(writer, value, version);
        return writer.WrittenSpan.ToArray();
    }
}
