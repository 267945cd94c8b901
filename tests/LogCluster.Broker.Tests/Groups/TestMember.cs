using LogCluster.Broker.Tests.Support;
using LogCluster.Core;
using LogCluster.Protocol;
using static LogCluster.Broker.Tests.Support.GroupRequests;

namespace LogCluster.Broker.Tests.Groups;

/// <summary>The only member of a classic, consumer or streams group. Its session lasts 45 seconds.</summary>
internal sealed class TestMember(TestConnection coordinator, string protocol, string group = "g")
{
    private string _id = "";
    private int _epoch;

    /// <summary>Joins the group, or changes the subscription. A streams member retains its first topology.</summary>
    public async Task SubscribeAsync(params string[] topics)
    {
        if (protocol != "classic")
        {
            _id = "member";
            await HeartbeatAsync(_epoch, topics);
            await HeartbeatAsync(_epoch, topics);
            return;
        }

        var join = Join(group, _id);
        (join.SessionTimeoutMs, join.Protocols[0].Metadata) = (45_000, Subscription(topics));
        var joined = await coordinator.JoinAsync(join);
        (_id, _epoch) = (joined.MemberId, joined.GenerationId);
        Assert.Equal(ErrorCode.None, (await coordinator.CallAsync(Sync(group, joined, SyncVersion, (_id, "")), SyncVersion)).ErrorCode);
    }

    public async Task LeaveAsync()
    {
        if (protocol == "classic")
            Assert.Equal(
                ErrorCode.None,
                (await coordinator.CallAsync(new LeaveGroupRequest { GroupId = group, MemberId = _id }, 2)).ErrorCode
            );
        else
            await HeartbeatAsync(epoch: -1, []);
        (_id, _epoch) = ("", 0);
    }

    public async Task CommitAsync(string topic, params (int Partition, long Offset)[] offsets)
    {
        var request = Commit(group, 9, topic, Uuid.Zero, offsets);
        (request.MemberId, request.GenerationIdOrMemberEpoch) = (_id, _epoch);
        Assert.Equal(ErrorCode.None, (await coordinator.CallAsync(request, 9)).Topics[0].Partitions[0].ErrorCode);
    }

    public async Task<List<long>> FetchOffsetsAsync(string topic, int partitionCount = 1)
    {
        var request = new OffsetFetchRequest
        {
            Groups =
            [
                new() { GroupId = group, Topics = [new() { Name = topic, PartitionIndexes = [.. Enumerable.Range(0, partitionCount)] }] },
            ],
        };
        return [.. (await coordinator.CallAsync(request, 9)).Groups[0].Topics[0].Partitions.Select(one => one.CommittedOffset)];
    }

    private async Task HeartbeatAsync(int epoch, string[] topics)
    {
        ErrorCode error;
        if (protocol == "consumer")
        {
            var request = new ConsumerGroupHeartbeatRequest
            {
                GroupId = group,
                MemberId = _id,
                MemberEpoch = epoch,
                RebalanceTimeoutMs = 10_000,
                SubscribedTopicNames = [.. topics],
                TopicPartitions = epoch == 0 ? [] : null,
            };
            var response = await coordinator.CallAsync(request, 1);
            (error, _epoch) = (response.ErrorCode, response.MemberEpoch);
        }
        else
        {
            var request = new StreamsGroupHeartbeatRequest
            {
                GroupId = group,
                MemberId = _id,
                MemberEpoch = epoch,
            };
            if (epoch == 0)
            {
                (request.ProcessId, request.RebalanceTimeoutMs) = (_id, 10_000);
                request.Topology = new() { Subtopologies = [new() { SubtopologyId = "0", SourceTopics = [.. topics] }] };
                (request.ActiveTasks, request.StandbyTasks, request.WarmupTasks) = ([], [], []);
            }

            var response = await coordinator.CallAsync(request, 0);
            (error, _epoch) = (response.ErrorCode, response.MemberEpoch);
        }

        Assert.Equal(ErrorCode.None, error);
    }
}
