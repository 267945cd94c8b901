using LogCluster.Admin.Logs;
using LogCluster.Protocol;
using LogCluster.Protocol.GroupRecords;
using LogCluster.Rules.Diagnosis;

namespace LogCluster.Admin.Positions;

/// <summary>Reconstructs one group's offsets, members and assignments by replaying <c>__consumer_offsets</c>.</summary>
internal sealed class GroupReplay(string group)
{
    private readonly Dictionary<TopicPartition, OffsetCommitValue> _offsets = [];

    /// <summary>The client of each member id.</summary>
    private readonly Dictionary<string, string> _clients = new(StringComparer.Ordinal);

    /// <summary>
    /// The id of the member that owns each partition. Keys contain the topic name for classic groups, and the topic id for consumer groups.
    /// </summary>
    private readonly Dictionary<TopicPartition, string> _owners = [];

    /// <summary>Applies a record, and returns the change if it moves an offset of the group.</summary>
    public OffsetChange? Apply(ConsumedRecord record)
    {
        var key = GroupRecordFrame.ReadKey(record.Key, out _);
        switch (key)
        {
            case OffsetCommitKey offset when offset.Group == group:
                return Move(new(offset.Topic, offset.Partition), Value<OffsetCommitValue>(), record.TimestampMs);
            case GroupMetadataKey classic when classic.Group == group:
                BeginGeneration(Value<GroupMetadataValue>()?.Members ?? []);
                break;
            case ConsumerGroupMemberMetadataKey member when member.GroupId == group:
                SetClient(
                    member.MemberId,
                    Value<ConsumerGroupMemberMetadataValue>() is { } consumer
                        ? MemberSample.ClientOf(consumer.ClientId, consumer.ClientHost)
                        : null
                );
                break;
            case StreamsGroupMemberMetadataKey member when member.GroupId == group:
                SetClient(member.MemberId, record.Value is null ? null : member.MemberId);
                break;
            case ConsumerGroupCurrentMemberAssignmentKey member when member.GroupId == group:
                foreach (var topic in Value<ConsumerGroupCurrentMemberAssignmentValue>()?.AssignedPartitions ?? [])
                    topic.Partitions.ForEach(index => _owners[new($"{topic.TopicId}", index)] = member.MemberId);
                break;
        }

        return null;

        T? Value<T>()
            where T : class => GroupRecordFrame.ReadValue(key!.RecordType, record.Value, out _, out _) as T;
    }

    private void BeginGeneration(List<GroupMetadataValue.MemberMetadata> members)
    {
        _clients.Clear();
        _owners.Clear();
        foreach (var member in members)
        {
            SetClient(member.MemberId, MemberSample.ClientOf(member.ClientId, member.ClientHost));
            foreach (var partition in ConsumerProtocol.ReadAssignment(member.Assignment)?.Partitions() ?? [])
                _owners[partition] = member.MemberId;
        }
    }

    private void SetClient(string memberId, string? client)
    {
        if (client is null)
            _clients.Remove(memberId);
        else
            _clients[memberId] = client;
    }

    private OffsetChange? Move(TopicPartition id, OffsetCommitValue? after, long recordMs)
    {
        _offsets.Remove(id, out var before);
        OffsetMove[] moves = [new(id, before?.Offset, after?.Offset, before?.Metadata ?? "", before?.TopicId ?? default)];
        if (after is null)
            return new(recordMs, ChangeKind.Deletion, null, moves);
        _offsets[id] = after;
        var owner = _owners.GetValueOrDefault(id) ?? _owners.GetValueOrDefault(new($"{after.TopicId}", id.Partition), "");
        return before?.Offset == after.Offset
            ? null
            : new(
                after.CommitTimestamp,
                _clients.Count > 0 ? ChangeKind.Commit : ChangeKind.Reset,
                _clients.GetValueOrDefault(owner),
                moves
            );
    }
}
