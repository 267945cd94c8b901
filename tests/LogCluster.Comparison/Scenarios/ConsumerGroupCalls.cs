using LogCluster.Comparison.Brokers;
using LogCluster.Core;
using LogCluster.Core.Wire;
using LogCluster.Protocol;

namespace LogCluster.Comparison.Scenarios;

/// <summary>
/// ConsumerGroupHeartbeat and ConsumerGroupDescribe (KIP-848), and the older APIs on such groups. An instance scripts one group.
/// </summary>
internal sealed class ConsumerGroupCalls(CallList calls, string group)
{
    private const string Topic = "consumed";
    private const int LeaveEpoch = -1;
    private const int PauseEpoch = -2;

    public static void Add(CallList calls)
    {
        calls.Add("a topic for consumer groups", 7, Requests.Create(Requests.NewTopic(Topic, 4)));
        calls.Add("that topic", 12, new MetadataRequest { Topics = [new() { Name = Topic }] });
        calls.Pause();
        new ConsumerGroupCalls(calls, "refused consumers").Refused();
        new ConsumerGroupCalls(calls, "two consumers").Reconciliation();
        new ConsumerGroupCalls(calls, "static consumers").StaticMembers();
        new ConsumerGroupCalls(calls, "matching consumers").Patterns();
        new ConsumerGroupCalls(calls, "migrating consumers").Migration();
        new ConsumerGroupCalls(calls, "migrating instance").StaticMigration(assignor: null);
        new ConsumerGroupCalls(calls, "migrating instance with an assignor").StaticMigration("range");
        new ConsumerGroupCalls(calls, "listing consumers").LongPattern();
        new ConsumerGroupCalls(calls, "waiting consumers").PendingAssignment();
        new ConsumerGroupCalls(calls, "hasty consumers").PartialJoins();
    }

    private void Refused()
    {
        Join("invalid: no group", "a", request => request.GroupId = "");
        Join("invalid: no member id", "");
        Join("invalid: an empty instance", "a", request => request.InstanceId = "");
        Join("invalid: an empty rack", "a", request => request.RackId = "");
        Join("invalid: no rebalance timeout", "a", request => request.RebalanceTimeoutMs = -1);
        Join("invalid: no subscription", "a", request => request.SubscribedTopicNames = null);
        Join("invalid: partitions before the join", "a", request => request.TopicPartitions = [new() { Partitions = [0] }]);
        Join("invalid: an unknown assignor", "a", request => request.ServerAssignor = "none");
        Join("invalid: a broken pattern", "a", request => request.SubscribedTopicRegex = "(");
        Beat("invalid: an epoch of -3", "a", request => request.MemberEpoch = -3);
        Beat("invalid: a pause without an instance", "a", request => request.MemberEpoch = PauseEpoch);
        Beat("an unknown group", "a", request => (request.GroupId, request.MemberEpoch) = ("no consumers", 3));
        Beat("leaving an unknown group", "a", request => (request.GroupId, request.MemberEpoch) = ("no consumers", LeaveEpoch));
        calls.AddVersions("unknown groups", 0, 1, (_, _) => new ConsumerGroupDescribeRequest { GroupIds = ["no consumers", ""] });
        calls.Add("a member of old", 0, Joining("old"));
    }

    private void Reconciliation()
    {
        Join("the first member", "a", request => request.RackId = "r");
        Own("it confirms", "a", 0, 1, 2, 3);
        Beat("nothing new", "a");
        calls.Demand("HeartbeatIntervalMs", "5000");
        Describe("one member");
        Join("the second member", "b");
        Describe("a new target");
        Beat("the first must revoke", "a");
        Beat("the second waits", "b");
        Own("the first has revoked", "a", 0, 1);
        Beat("the second gets the rest", "b");
        Own("the second confirms", "b", 2, 3);
        Describe("two members");
        Offsets();
        Beat("an epoch too high", "a", request => request.MemberEpoch += 5);
        Beat("the former epoch without partitions", "a", request => request.MemberEpoch--);
        Beat("the former epoch with its partitions", "a", request =>
            (request.MemberEpoch, request.TopicPartitions) = (request.MemberEpoch - 1, [])
        );
        Beat("an unknown member", "c", request => request.MemberEpoch = 2);
        Join("a known member joins again", "a");
        calls.Add("a consumer group", 6, GroupRequests.Describe(group));
        calls.Add("a consumer group", 1, new StreamsGroupDescribeRequest { GroupIds = [group] });
        calls.Add("stable consumer groups", 5, GroupRequests.List(["Stable"], ["consumer"]));
        calls.Add("a consumer group with members", 3, new DeleteGroupsRequest { GroupsNames = [group, "no consumers", ""] });
        calls.Add(
            "a subscribed topic",
            0,
            new OffsetDeleteRequest { GroupId = group, Topics = [new() { Name = Topic, Partitions = [new()] }] }
        );
        calls.Add(
            "an interval for one group",
            1,
            Requests.Alter(Requests.Group, group, ("consumer.heartbeat.interval.ms", Requests.Set, "7000"))
        );
        calls.Add("that interval", 4, Requests.Describe(Requests.Group, group, keys: ["consumer.heartbeat.interval.ms"]));
        calls.Pause();
        Beat("the second leaves", "b", request => request.MemberEpoch = LeaveEpoch);
        Describe("after it has left");
        Beat("the first gets all", "a");
        Beat("it subscribes to a missing topic", "a", request => request.SubscribedTopicNames = ["missing"]);
        Beat("the first leaves", "a", request => request.MemberEpoch = LeaveEpoch);
        Describe("no members");
        calls.Add("an empty consumer group", 9, GroupRequests.Commit(group, (Topic, 0, 9)));
        calls.Add("an empty consumer group", 3, new DeleteGroupsRequest { GroupsNames = [group] });
        Describe("deleted");
    }

    /// <summary>Member a has had partition 0 since its former epoch, and has lost partition 3 (KIP-1251).</summary>
    private void Offsets()
    {
        calls.AddProducer(group);
        foreach (var (member, ahead) in new[] { ("a", 0), ("a", -1), ("a", -2), ("a", 1), ("c", 1), ("", -1) })
        {
            var name = $"consumer '{member}', {ahead} epochs ahead";
            int Epoch(Peer peer) => EpochOf(peer, member) + ahead;
            foreach (var partition in new[] { 0, 3 })
            {
                calls.AddVersions($"{name}, partition {partition}", 8, 9, (_, peer) =>
                    GroupRequests.CommitAs(group, member, Epoch(peer), null, (Topic, partition, 5))
                );
                calls.AddVersions($"{name}, partition {partition}", 5, 6, (_, peer) =>
                    TransactionRequests
                        .Commit(peer, group, group, (Topic, partition, 6))
                        .With(request => (request.MemberId, request.GenerationIdOrMemberEpoch) = (member, Epoch(peer)))
                );
            }

            calls.Add(name, 9, peer =>
                GroupRequests
                    .Fetch((group, Topic, [0, 3]))
                    .With(request => (request.Groups[0].MemberId, request.Groups[0].MemberEpoch) = (member, Epoch(peer)))
            );
        }

        calls.Add("an unknown topic id and partition", 6, peer =>
            TransactionRequests.Commit(peer, group, group, ("missing", 0, 1), (Topic, 9, 1))
        );
        calls.Add("an epoch of an unknown group", 6, peer =>
            TransactionRequests.Commit(peer, group, "no consumers", (Topic, 0, 1)).With(request => request.GenerationIdOrMemberEpoch = 1)
        );
        calls.Add("the end", TransactionRequests.EndVersion, peer => TransactionRequests.End(peer, group, isCommit: true));
        calls.AddEnd(group);
        calls.Add("what consumers have committed", 9, GroupRequests.Fetch((group, Topic, [0, 3])));
    }

    private void StaticMembers()
    {
        Join("a static member", "a", request => request.InstanceId = "i");
        Join("its instance again", "b", request => request.InstanceId = "i");
        Beat("its instance with another id", "b", request => (request.InstanceId, request.MemberEpoch) = ("i", 2));
        Beat("an unknown instance", "a", request => request.InstanceId = "j");
        Beat("it pauses", "a", request => (request.InstanceId, request.MemberEpoch) = ("i", PauseEpoch));
        Describe("a paused member");
        Join("its successor", "b", request => request.InstanceId = "i");
        Beat("the replaced member", "a", request => (request.InstanceId, request.MemberEpoch) = ("i", 2));
        Describe("the successor");
        calls.Add("an administrator removes consumers", 5, GroupRequests.Leave(group, ("", "i"), ("", "j")));
        Describe("the successor was removed");
    }

    private void Patterns()
    {
        Join("a pattern", "a", request => (request.SubscribedTopicNames, request.SubscribedTopicRegex) = (null, "cons.*d"));
        calls.Pause();
        Beat("the pattern is resolved", "a");
        Describe("a pattern");
        Beat("no pattern any more", "a", request => request.SubscribedTopicRegex = "");
        Own("it has revoked all", "a");
        Describe("no pattern");
    }

    private void Migration()
    {
        calls.Add("a classic member before a migration", 3, _ => GroupRequests.Join(group, "", topic: Topic), GroupRequests.Named(group));
        calls.Add("it takes all", 5, peer =>
            GroupRequests
                .Sync(group, 1, peer.Member(group), assigned: peer.Member(group))
                .With(request => request.Assignments[0].Assignment = AllPartitions())
        );
        Describe("a classic group");
        Join("a new member migrates the group", "z");
        Describe("a migrated group");
        calls.Add("the classic member must revoke", 4, peer => GroupRequests.Heartbeat(group, 1, peer.Member(group)));
        calls.Add("it commits before", 8, peer => GroupRequests.CommitAs(group, peer.Member(group), 1, null, (Topic, 0, 1)));
        calls.Add("another protocol in a migrated group", 3, GroupRequests.Join(group, "", protocols: ["other"], topic: Topic));
        calls.Add("the classic member joins again", 9, peer => GroupRequests.Join(group, peer.Member(group), topic: Topic));
        calls.Add("an old generation in a migrated group", 5, peer => GroupRequests.Sync(group, 1, peer.Member(group)));
        calls.Add("the classic member gets its part", 5, peer => GroupRequests.Sync(group, 2, peer.Member(group)));
        Beat("the new member gets its part", "z");
        Describe("members of both kinds");
        Beat("the last new member leaves", "z", request => request.MemberEpoch = LeaveEpoch);
        Describe("classic again");
        calls.Add("classic again", 6, GroupRequests.Describe(group));
        calls.Add("classic again", 4, peer => GroupRequests.Heartbeat(group, 2, peer.Member(group)));
        calls.Add("the classic member leads again", 9, peer => GroupRequests.Join(group, peer.Member(group), topic: Topic));
    }

    private void StaticMigration(string? assignor)
    {
        calls.Add("a classic instance", 9, _ => GroupRequests.Join(group, "", "i", topic: Topic), GroupRequests.Named(group));
        calls.Add("the instance takes all", 5, peer =>
            GroupRequests
                .Sync(group, 1, peer.Member(group), "i", assigned: peer.Member(group))
                .With(request => request.Assignments[0].Assignment = AllPartitions())
        );
        Join($"the instance changes its protocol, with the assignor '{assignor}'", "z", request =>
            (request.InstanceId, request.ServerAssignor) = ("i", assignor)
        );
        Describe("the instance has the new protocol");
        Beat("the instance pauses", "z", request => (request.InstanceId, request.MemberEpoch) = ("i", PauseEpoch));
        calls.Add(
            "the instance is classic again",
            9,
            _ => GroupRequests.Join(group, "", "i", topic: Topic),
            (peer, response) =>
            {
                peer.NameMember(group, response.MemberId);
                peer.Remembered[$"{group}/i"] = response.GenerationId;
            }
        );
        calls.Add("the classic member gets its part back", 5, peer =>
            GroupRequests.Sync(group, EpochOf(peer, "i"), peer.Member(group), "i")
        );
        calls.Add("no rebalance is due", 4, peer => GroupRequests.Heartbeat(group, EpochOf(peer, "i"), peer.Member(group), "i"));
        calls.Add("classic again, without a rebalance", 6, GroupRequests.Describe(group));
    }

    private void PartialJoins()
    {
        Beat("a join without a list or a subscription", "a");
        calls.Demand("ErrorCode", "UnknownMemberId");
        Beat("a join without a list or a timeout", "a", request => request.SubscribedTopicNames = [Topic]);
        calls.Demand("Assignment.TopicPartitions.Count", "1");
    }

    private void LongPattern()
    {
        var names = Enumerable.Range(1, 399).Select(number => $"company.department.application.events-{number}").Append(Topic);
        var pattern = string.Join('|', names.Select(name => $"(^{name}(-retry)?$)"));
        Join("a pattern of 400 names", "a", request => (request.SubscribedTopicNames, request.SubscribedTopicRegex) = (null, pattern));
        calls.Pause();
        Beat("the 400 names are resolved", "a");
    }

    private void PendingAssignment()
    {
        calls.Add("rare assignments", 1, Requests.Alter(Requests.Group, group, ("consumer.assignment.interval.ms", Requests.Set, "4000")));
        calls.Pause();
        Join("the first assignment comes at once", "a");
        Join("an assignment is pending", "b");
        calls.Demand("HeartbeatIntervalMs", "1000");
    }

    private static byte[] AllPartitions()
    {
        using var writer = new WireWriter();
        VersionPrefix.Write(
            writer,
            new ConsumerProtocolAssignment { AssignedPartitions = [new() { Topic = Topic, Partitions = [0, 1, 2, 3] }] },
            version: 1
        );
        return writer.WrittenSpan.ToArray();
    }

    /// <summary>Only the assignor range has a single right result.</summary>
    private ConsumerGroupHeartbeatRequest Joining(string member) =>
        new()
        {
            GroupId = group,
            MemberId = member,
            RebalanceTimeoutMs = 60_000,
            SubscribedTopicNames = [Topic],
            ServerAssignor = "range",
            TopicPartitions = [],
        };

    private ConsumerGroupHeartbeatRequest Beating(Peer peer, string member) =>
        new()
        {
            GroupId = group,
            MemberId = member,
            MemberEpoch = EpochOf(peer, member),
        };

    private void Join(string name, string member, Action<ConsumerGroupHeartbeatRequest>? change = null) =>
        Send(name, _ => Joining(member).With(change));

    private void Beat(string name, string member, Action<ConsumerGroupHeartbeatRequest>? change = null) =>
        Send(name, peer => Beating(peer, member).With(change));

    private void Own(string name, string member, params int[] partitions) =>
        Send(name, peer =>
            Beating(peer, member)
                .With(request => request.TopicPartitions = [new() { TopicId = peer.TopicId(Topic), Partitions = [.. partitions] }])
        );

    private void Send(string name, RequestMaker<ConsumerGroupHeartbeatRequest, ConsumerGroupHeartbeatResponse> make) =>
        calls.Add(name, 1, make, (peer, response) =>
        {
            if (response.ErrorCode == ErrorCode.None)
                peer.Remembered[$"{group}/{response.MemberId}"] = response.MemberEpoch;
        });

    private int EpochOf(Peer peer, string member) => (int)peer.Remembered.GetValueOrDefault($"{group}/{member}");

    private void Describe(string name) =>
        calls.AddVersions(name, 0, 1, (_, _) =>
            new ConsumerGroupDescribeRequest { GroupIds = [group], IncludeAuthorizedOperations = true }
        );
}
