using LogCluster.Comparison.Brokers;
using LogCluster.Comparison.Responses;
using LogCluster.Core;
using LogCluster.Protocol;
using static LogCluster.Comparison.Scenarios.RecordCalls;
using static LogCluster.Comparison.Scenarios.Requests;

namespace LogCluster.Comparison.Scenarios;

/// <summary>
/// The calls for three nodes: to the leader, a follower and a broker without a replica, and to brokers that are no coordinator.
/// </summary>
internal static class FollowerCalls
{
    public const int NodeCount = 3;

    private const string Subject = "followed";
    private const string Key = "elsewhere";
    private const int DebuggingReplicaId = -2;
    private static readonly long FirstMs = DateTimeOffset.UtcNow.ToUnixTimeMilliseconds() - 60_000;

    public static IReadOnlyList<Call> Make()
    {
        var calls = new CallList();
        calls.Await(ApiKey.DescribeCluster, 0, "all brokers are registered", peer =>
            UntilAsync(() => peer.SendAsync(new DescribeClusterRequest(), 0), response => response.Brokers.Count == NodeCount)
        );
        calls.Add("a topic on two of three brokers", 7, Create(Assigned(Subject, (0, [1, 2]))));
        foreach (var node in Enumerable.Range(1, NodeCount))
        {
            calls.Await(ApiKey.ListOffsets, 11, $"node {node} knows the topic", peer =>
                UntilAsync(
                    () => peer.At(node).SendAsync(OfAnyReplica(-1), 11),
                    response =>
                        response.Topics[0].Partitions[0].ErrorCode == (node < NodeCount ? ErrorCode.None : ErrorCode.NotLeaderOrFollower)
                )
            );
        }

        calls.Add("five records of a producer", 12, Produce(Subject, 0, Batch(5, FirstMs, producerId: 7, sequence: 0)));
        calls.Await(ApiKey.Fetch, 12, "the follower knows the high watermark", peer =>
            UntilAsync(
                () => peer.At(2).SendAsync(Fetch(peer, 12, 0), 12),
                response => response.Responses[0].Partitions[0].HighWatermark == 5
            )
        );
        foreach (var (node, role) in new[] { (3, "no replica"), (2, "a follower"), (1, "the leader") })
        {
            calls.Asked = _ => node;
            Reads(calls, role);
            Writes(calls, role);
        }

        Groups(calls);
        Transactions(calls);
        return calls.Calls;
    }

    private static void Reads(CallList calls, string role)
    {
        calls.AddVersions($"{role}: records", 4, 18, (version, peer) => Fetch(peer, version, 0));
        calls.Add($"{role}: beyond the end", 12, peer => Fetch(peer, 12, 9));
        calls.Add($"{role}: with a newer epoch", 12, peer =>
            Fetch(peer, 12, 0).With(fetch => fetch.Topics[0].Partitions[0].CurrentLeaderEpoch = 9)
        );
        calls.Add($"{role}: committed only", 12, peer => Fetch(peer, 12, 0).With(fetch => fetch.IsolationLevel = 1));
        foreach (var (what, timestamp) in new[] { ("the end", -1L), ("the start", -2), ("the newest", -3), ("a time", FirstMs + 1) })
        {
            calls.Add($"{role}: {what}", 11, ListOffsets(Subject, 0, timestamp));
            calls.Add($"{role}: {what}, for a tool", 11, OfAnyReplica(timestamp));
        }

        calls.Add($"{role}: with a newer epoch", 11, ListOffsets(Subject, 0, -1, epoch: 9));
        calls.Add($"{role}: the end of the epoch", 4, EpochEnd(Subject, 0, 0));
        calls.Add($"{role}: the end of the epoch, for a tool", 4, EpochEnd(Subject, 0, 0).With(ask => ask.ReplicaId = DebuggingReplicaId));
        calls.Add($"{role}: producers", 0, Producers(Subject, 0, 9));
        calls.Add($"{role}: logs", 4, Logs((Subject, [0])));
        calls.Add($"{role}: partitions", 0, new DescribeTopicPartitionsRequest { Topics = [new() { Name = Subject }] });
        calls.Add($"{role}: a key of the topic", 4, Describe(Topic, Subject, keys: ["retention.ms"]));
        calls.Add($"{role}: a key of broker 1", 4, Describe(Broker, "1", keys: ["num.partitions"]));
    }

    private static void Writes(CallList calls, string role)
    {
        calls.AddVersions($"{role}: a record", 9, 12, (_, _) => Produce(Subject, 0, Batch(1, FirstMs)));
        calls.Add($"{role}: records", 2, DeleteRecords(Subject, 0, 2));
        calls.Add(
            $"{role}: a marker",
            1,
            new WriteTxnMarkersRequest { Markers = [new() { ProducerId = 7, Topics = [new() { Name = Subject, PartitionIndexes = [0] }] }] }
        );
        calls.Add(
            $"{role}: an unknown directory",
            2,
            new AlterReplicaLogDirsRequest { Dirs = [new() { Path = "/unknown", Topics = [new() { Name = Subject, Partitions = [0] }] }] }
        );
    }

    private static void Groups(CallList calls)
    {
        const string Role = "no coordinator";
        AvoidCoordinator(calls, keyType: 0);
        calls.Add(Role, GroupRequests.JoinVersion, GroupRequests.Join(Key, ""));
        calls.Add(
            Role,
            GroupRequests.SyncVersion,
            new SyncGroupRequest
            {
                GroupId = Key,
                MemberId = "m",
                GenerationId = 1,
            }
        );
        calls.Add(Role, GroupRequests.HeartbeatVersion, GroupRequests.Heartbeat(Key, 1, "m"));
        calls.Add(Role, GroupRequests.LeaveVersion, GroupRequests.Leave(Key, ("m", null)));
        calls.Add(Role, GroupRequests.CommitVersion, GroupRequests.Commit(Key, (Subject, 0, 1)));
        calls.Add(Role, GroupRequests.FetchVersion, GroupRequests.Fetch((Key, Subject, [0])));
        calls.Add(Role, 6, GroupRequests.Describe(Key));
        calls.Add(Role, 2, new DeleteGroupsRequest { GroupsNames = [Key] });
        calls.Add(Role, 0, new OffsetDeleteRequest { GroupId = Key, Topics = [new() { Name = Subject, Partitions = [new()] }] });
        calls.Add(Role, 5, GroupRequests.List());
    }

    private static void Transactions(CallList calls)
    {
        const string Role = "no coordinator";
        AvoidCoordinator(calls, keyType: 1);
        calls.Add(Role, TransactionRequests.InitVersion, TransactionRequests.Init(Key));
        calls.Add(Role, TransactionRequests.AddVersion, peer => TransactionRequests.AddPartitions(peer, Key, (Subject, [0])));
        calls.Add(Role, 3, peer => TransactionRequests.AddOffsets(peer, Key, Key));
        calls.Add(Role, TransactionRequests.EndVersion, peer => TransactionRequests.End(peer, Key, isCommit: true));
        calls.Add(Role, 0, TransactionRequests.Describe(Key));
        calls.Add(Role, 2, TransactionRequests.List());
    }

    /// <summary>The two clusters place their internal topics differently, so each says where the next calls must not go.</summary>
    private static void AvoidCoordinator(CallList calls, sbyte keyType)
    {
        calls.Await(ApiKey.FindCoordinator, 3, "every broker names a coordinator", async peer =>
        {
            foreach (var node in Enumerable.Range(1, NodeCount))
            {
                var request = new FindCoordinatorRequest { Key = Key, KeyType = keyType };
                var found = await UntilAsync(() => peer.At(node).SendAsync(request, 3), response => response.ErrorCode == ErrorCode.None);
                peer.Remembered["coordinator"] = found.NodeId;
            }
        });
        calls.Asked = peer => (int)(peer.Remembered["coordinator"] % NodeCount) + 1;
    }

    /// <summary>Adds a step that only prepares the next ones. It throws when a cluster does not get there.</summary>
    private static void Await(this CallList calls, ApiKey api, short version, string name, Func<Peer, Task> step) =>
        calls.Add(api, version, name, async peer =>
        {
            await step(peer);
            return ResponseLines.Waiting();
        });

    private static Task<TResponse> UntilAsync<TResponse>(Func<Task<TResponse>> ask, Func<TResponse, bool> isReached) =>
        Wait.ForAsync(ask, isReached, Wait.LongTimeout);

    private static ListOffsetsRequest OfAnyReplica(long timestamp) =>
        ListOffsets(Subject, 0, timestamp).With(request => request.ReplicaId = DebuggingReplicaId);

    private static FetchRequest Fetch(Peer peer, short version, long offset)
    {
        var topic = version < 13 ? new FetchRequest.FetchTopic { Topic = Subject } : new() { TopicId = peer.TopicId(Subject) };
        topic.Partitions.Add(new() { FetchOffset = offset, PartitionMaxBytes = 1 << 20 });
        return new FetchRequest
        {
            ReplicaId = -1,
            MinBytes = 1,
            MaxBytes = 1 << 20,
            SessionEpoch = -1,
            Topics = [topic],
        };
    }
}
