using LogCluster.Core;
using LogCluster.Networking;
using LogCluster.Networking.Tcp;
using LogCluster.Protocol;

namespace LogCluster.LoadGenerator.Groups;

/// <summary>
/// A bare group client that sends one request in each call, so that the suite measures the broker. It throws on errors that are not a
/// normal part of the protocol.
/// </summary>
internal sealed class GroupClient : IDisposable
{
    public const string Topic = "groups";
    private const string Protocol = "range";
    private static readonly TimeSpan Timeout = TimeSpan.FromMinutes(2);

    private readonly BrokerClient _client;

    private GroupClient(BrokerClient client) => _client = client;

    public static async Task<GroupClient> ConnectAsync(int port) =>
        new(
            await BrokerClient.ConnectAsync(
                new TcpNetwork(new TcpNetworkOptions()),
                new PeerAddress("127.0.0.1", port),
                "bench",
                TimeProvider.System,
                Timeout
            )
        );

    /// <summary>Creates the topic and the offsets topic, and waits until the coordinator serves groups.</summary>
    public async Task PrepareAsync(int partitions, string topic = Topic)
    {
        using (
            await _client.SendAsync(
                new CreateTopicsRequest
                {
                    Topics =
                    [
                        new()
                        {
                            Name = topic,
                            NumPartitions = partitions,
                            ReplicationFactor = 1,
                        },
                    ],
                },
                7,
                Timeout
            )
        )
        {
            // The topic already exists after a restart.
        }

        using (await _client.SendAsync(new FindCoordinatorRequest { CoordinatorKeys = ["g"] }, 6, Timeout))
        {
            // The request creates the offsets topic.
        }

        while (true)
        {
            using var listed = await _client.SendAsync(new ListGroupsRequest(), 5, Timeout);
            if (listed.Body.ErrorCode == ErrorCode.None)
                return;
            await Task.Delay(5);
        }
    }

    public async Task<int> ListAsync()
    {
        using var listed = await _client.SendAsync(new ListGroupsRequest(), 5, Timeout);
        Check(listed.Body.ErrorCode);
        return listed.Body.Groups.Count;
    }

    public async Task<int> CommitAsync(string group, int partitions, long offset)
    {
        var request = new OffsetCommitRequest
        {
            GroupId = group,
            Topics =
            [
                new()
                {
                    Name = Topic,
                    Partitions =
                    [
                        .. Enumerable
                            .Range(0, partitions)
                            .Select(index => new OffsetCommitRequest.OffsetCommitRequestPartition
                            {
                                PartitionIndex = index,
                                CommittedOffset = offset,
                            }),
                    ],
                },
            ],
        };
        using var response = await _client.SendAsync(request, 9, Timeout);
        foreach (var partition in response.Body.Topics[0].Partitions)
            Check(partition.ErrorCode);
        return partitions;
    }

    /// <summary>The sum of the group's committed offsets.</summary>
    public async Task<long> FetchAsync(string group)
    {
        using var response = await _client.SendAsync(
            new OffsetFetchRequest { Groups = [new() { GroupId = group, Topics = null }] },
            9,
            Timeout
        );
        Check(response.Body.Groups[0].ErrorCode);
        return response.Body.Groups[0].Topics.SelectMany(topic => topic.Partitions).Sum(partition => partition.CommittedOffset);
    }

    /// <summary>Joins and syncs again until a generation has so many members. Returns the member id and the generation.</summary>
    public async Task<(string MemberId, int Generation)> JoinUntilAsync(string group, int members, Latencies joins)
    {
        var memberId = "";
        while (true)
        {
            var request = new JoinGroupRequest
            {
                GroupId = group,
                MemberId = memberId,
                SessionTimeoutMs = 60_000,
                RebalanceTimeoutMs = 120_000,
                ProtocolType = "consumer",
                Protocols = [new() { Name = Protocol, Metadata = new byte[64] }],
            };
            using var joined = await joins.TimeAsync(() => _client.SendAsync(request, 9, Timeout));
            memberId = joined.Body.MemberId;
            if (joined.Body.ErrorCode is ErrorCode.MemberIdRequired or ErrorCode.RebalanceInProgress)
                continue;
            Check(joined.Body.ErrorCode);
            if (await SyncAsync(group, joined.Body) is { } size && size == members)
                return (memberId, joined.Body.GenerationId);
            while (await HeartbeatAsync(group, memberId, joined.Body.GenerationId) == ErrorCode.None)
                await Task.Delay(50);
        }
    }

    /// <summary>The number of members that the leader saw, which its assignment tells all members; null during another rebalance.</summary>
    private async Task<int?> SyncAsync(string group, JoinGroupResponse joined)
    {
        var size = BitConverter.GetBytes(joined.Members.Count);
        var request = new SyncGroupRequest
        {
            GroupId = group,
            MemberId = joined.MemberId,
            GenerationId = joined.GenerationId,
            ProtocolType = "consumer",
            ProtocolName = joined.ProtocolName,
            Assignments =
            [
                .. joined.Members.Select(member => new SyncGroupRequest.SyncGroupRequestAssignment
                {
                    MemberId = member.MemberId,
                    Assignment = size,
                }),
            ],
        };
        using var synced = await _client.SendAsync(request, 5, Timeout);
        if (synced.Body.ErrorCode == ErrorCode.RebalanceInProgress)
            return null;
        Check(synced.Body.ErrorCode);
        return BitConverter.ToInt32(synced.Body.Assignment.Span);
    }

    public async Task<ErrorCode> HeartbeatAsync(string group, string memberId, int generation)
    {
        using var response = await _client.SendAsync(
            new HeartbeatRequest
            {
                GroupId = group,
                MemberId = memberId,
                GenerationId = generation,
            },
            4,
            Timeout
        );
        return response.Body.ErrorCode;
    }

    /// <summary>Sends a heartbeat of the consumer protocol. The caller disposes nothing: the response has no slices of the frame.</summary>
    public async Task<ConsumerGroupHeartbeatResponse> HeartbeatAsync(ConsumerGroupHeartbeatRequest request)
    {
        using var response = await _client.SendAsync(request, 1, Timeout);
        Check(response.Body.ErrorCode);
        return response.Body;
    }

    public async Task LeaveAsync(string group, string memberId)
    {
        using var response = await _client.SendAsync(
            new LeaveGroupRequest { GroupId = group, Members = [new() { MemberId = memberId }] },
            5,
            Timeout
        );
        Check(response.Body.Members[0].ErrorCode);
    }

    private static void Check(ErrorCode error)
    {
        if (error != ErrorCode.None)
            throw new InvalidOperationException($"the broker returned {error}");
    }

    public void Dispose() => _client.Dispose();
}
