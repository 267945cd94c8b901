using LogCluster.Broker.Tests.Support;
using LogCluster.Core;
using LogCluster.Protocol;
using LogCluster.Simulation.Queues;

namespace LogCluster.Broker.Tests.Queues;

/// <summary>A member of the share group "workers" on partition 0 of the topic "jobs".</summary>
internal sealed class Worker
{
    public const string Group = "workers";
    public const string Topic = "jobs";

    private readonly MessageBroker _node;
    private readonly string _name;
    private readonly string _group;
    private readonly Uuid _topicId;
    private readonly List<int> _partitions;
    private int _epoch;

    public Worker(MessageBroker node, string name = "a", string group = Group)
    {
        (_node, _name, _group) = (node, name, group);
        node.Call(new FindCoordinatorRequest { CoordinatorKeys = [group] }, version: 6);
        node.Wait(1);
        var assigned = Assert.Single(Heartbeat(epoch: 0).Assignment!.TopicPartitions);
        (_topicId, _partitions) = (assigned.TopicId, assigned.Partitions);
    }

    /// <summary>The size of all batches that <see cref="Fetch"/> has received.</summary>
    public long FetchedBytes { get; private set; }

    public ShareFetchResponse Request(int recordsMax) =>
        _node.Call(
            new ShareFetchRequest
            {
                GroupId = _group,
                MemberId = _name,
                ShareSessionEpoch = _epoch++,
                MaxWaitMs = 200,
                MaxRecords = recordsMax,
                ShareAcquireMode = 1,
                Topics =
                [
                    new()
                    {
                        TopicId = _topicId,
                        Partitions = _partitions.ConvertAll(index => new ShareFetchRequest.FetchPartition { PartitionIndex = index }),
                    },
                ],
            },
            version: 2
        );

    /// <summary>The acquired records, as value#attempt.</summary>
    public string[] Fetch(int recordsMax = 500)
    {
        var data = Request(recordsMax).Responses[0].Partitions[0];
        Assert.Equal(ErrorCode.None, data.ErrorCode);
        FetchedBytes += data.Records.Length;
        var records = TextRecord.Read(data.Records.Memory.Span).ToDictionary(record => record.Offset);
        return
        [
            .. data.AcquiredRecords.SelectMany(
                range => Enumerable.Sequence(range.FirstOffset, range.LastOffset, 1),
                (range, offset) => $"{records[offset].Value}#{range.DeliveryCount}"
            ),
        ];
    }

    public ErrorCode Try(AcknowledgeType type, long first, long? last = null) => Try([type], first, last ?? first);

    public ErrorCode Try(List<AcknowledgeType> types, long first, long last)
    {
        var batch = new Shared.AcknowledgementBatch
        {
            FirstOffset = first,
            LastOffset = last,
            AcknowledgeTypes = types.ConvertAll(type => (sbyte)type),
        };
        var request = new ShareAcknowledgeRequest
        {
            GroupId = _group,
            MemberId = _name,
            ShareSessionEpoch = _epoch++,
            IsRenewAck = types.Contains(AcknowledgeType.Renew),
            Topics = [new() { TopicId = _topicId, Partitions = [new() { AcknowledgementBatches = [batch] }] }],
        };
        return _node.Call(request, version: 2).Responses[0].Partitions[0].ErrorCode;
    }

    public void Send(AcknowledgeType type, long first, long? last = null) => Assert.Equal(ErrorCode.None, Try(type, first, last));

    public ShareGroupHeartbeatResponse Heartbeat(int epoch) =>
        _node.Call(
            new ShareGroupHeartbeatRequest
            {
                GroupId = _group,
                MemberId = _name,
                MemberEpoch = epoch,
                SubscribedTopicNames = [Topic],
            },
            version: 1
        );
}
