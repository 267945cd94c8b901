using LogCluster.Comparison.Brokers;
using LogCluster.Core;
using LogCluster.Protocol;

namespace LogCluster.Comparison.Scenarios;

/// <summary>
/// The APIs of streams groups (KIP-1071, KIP-1331). An instance scripts one group. The source has one partition, so that every sticky
/// assignor gives the same result.
/// </summary>
internal sealed class StreamsGroupCalls(CallList calls, string group)
{
    private const string Topic = "streamed";
    private const string Wider = "streamed-wider";
    private const string Changelog = "streamed-changelog";

    public static void Add(CallList calls)
    {
        calls.Add("topics for streams groups", 7, Requests.Create(Requests.NewTopic(Topic), Requests.NewTopic(Wider, 2)));
        calls.Add(
            "a standby task",
            1,
            Requests.Alter(Requests.Group, "stateful streams", ("streams.num.standby.replicas", Requests.Set, "1"))
        );
        calls.Pause();
        new StreamsGroupCalls(calls, "refused streams").Refused();
        new StreamsGroupCalls(calls, "stateless streams").Members();
        new StreamsGroupCalls(calls, "stateful streams").Stateful();
        new StreamsGroupCalls(calls, "hasty streams").Join("a join without lists", "a", request =>
            (request.ActiveTasks, request.StandbyTasks, request.WarmupTasks) = (null, null, null)
        );
        calls.Demand("ActiveTasks.Count", "1");
        foreach (
            var (narrow, wide, count) in new[]
            {
                (0, 1, 3),
                (1, 0, 3),
                (2, 10, 12),
                (11, 1, 12),
                (11, 0, 12),
                (11, 0, 13),
                (10, 9, 30),
                (25, 3, 30),
            }
        )
            new StreamsGroupCalls(calls, $"writers-{narrow}-{wide}-of-{count}").TwoWriters(narrow, wide, count);
        new StreamsGroupCalls(calls, "streams without source").NotReady("a missing source", part => part.SourceTopics = ["missing"]);
        new StreamsGroupCalls(calls, "unequal streams").NotReady("unequal partitions", part =>
            (part.SourceTopics, part.CopartitionGroups) = ([Topic, Wider], [new() { SourceTopics = [0, 1] }])
        );
    }

    private void Refused()
    {
        Join("invalid: no group", "a", request => request.GroupId = "");
        Join("invalid: no member id", "");
        Join("invalid: an empty rack", "a", request => request.RackId = "");
        Join("invalid: no rebalance timeout", "a", request => request.RebalanceTimeoutMs = -1);
        Join("invalid: no topology", "a", request => request.Topology = null);
        Join("invalid: no list of tasks", "a", request => request.ActiveTasks = null);
        Join("invalid: an internal source", "a", request => PartOf(request).SourceTopics = ["__consumer_offsets"]);
        Join("invalid: a name of no topic", "a", request => PartOf(request).SourceTopics = ["a b"]);
        Join("invalid: a pattern", "a", request => PartOf(request).SourceTopicRegex = ["s.*"]);
        Join("invalid: a changelog with partitions", "a", request =>
            PartOf(request).StateChangelogTopics = [new() { Name = "c", Partitions = 3 }]
        );
        Join("invalid: a topology after the join", "a", request => request.MemberEpoch = 1);
        Beat("invalid: an epoch of -3", "a", request => request.MemberEpoch = -3);
        Beat("an unknown group", "a", request => request.MemberEpoch = 3);
        Join("a consumer group", "a", request => request.GroupId = "matching consumers");
        calls.AddVersions("unknown groups", 0, 1, (_, _) => new StreamsGroupDescribeRequest { GroupIds = ["no streams", ""] });
        calls.Add("a member of old", 0, Joining("old"));
        Join("a static member", "s", request => request.InstanceId = "i");
    }

    private void Members()
    {
        Join("the first member", "a", request => request.UserEndpoint = new() { Host = "a", Port = 80 });
        Beat("it confirms", "a", request => Run(request, 0));
        Beat("a task that does not exist", "a", request => Run(request, 7));
        Describe("one member");
        Join("another topology", "b", request => PartOf(request).SourceTopics = [Wider]);
        Join("the second member", "b", request => request.ClientTags = [new() { Key = "zone", Value = "1" }]);
        Beat("the first keeps its task", "a");
        Describe("two members");
        Beat("an epoch too high", "a", request => request.MemberEpoch += 5);
        Beat("an unknown member", "c", request => request.MemberEpoch = 2);
        foreach (var ahead in new[] { 0, -1, -2, 1 })
            calls.AddVersions($"streams, {ahead} epochs ahead", 8, 9, (_, peer) =>
                GroupRequests.CommitAs(group, "a", EpochOf(peer, "a") + ahead, null, (Topic, 0, 5))
            );
        calls.Add("a description", 0, new StreamsGroupTopologyDescriptionUpdateRequest { GroupId = group, MemberId = "a" });
        calls.Add("a streams group", 3, GroupRequests.Join(group, ""));
        calls.Add("a streams group", 1, new ConsumerGroupDescribeRequest { GroupIds = [group] });
        calls.Add("stable streams groups", 5, GroupRequests.List(["Stable"], ["streams"]));
        calls.Add("a streams group with members", 3, new DeleteGroupsRequest { GroupsNames = [group] });
        Beat("the first ends the application", "a", request => (request.MemberEpoch, request.ShutdownApplication) = (-1, true));
        Beat("the second hears of it", "b");
        Beat("the second leaves", "b", request => request.MemberEpoch = -1);
        Describe("no members");
        calls.Add("an empty streams group", 3, new DeleteGroupsRequest { GroupsNames = [group] });
        Describe("deleted");
    }

    private void Stateful()
    {
        Join("a missing changelog", "a", AddStore);
        calls.Add("the changelog", 4, Requests.Describe(Requests.Topic, Changelog, keys: ["cleanup.policy"]));
        calls.Pause();
        Beat("the changelog exists", "a");
        Join("a member for the standby task", "b", AddStore);
        Beat("the active task stays", "a", request => Run(request, 0));
        Describe("a standby task");
        Beat("the owner of the active task leaves", "a", request => request.MemberEpoch = -1);
        Beat("the standby task is promoted in one step", "b");
        Describe("a promoted task");

        static void AddStore(StreamsGroupHeartbeatRequest request) =>
            PartOf(request).StateChangelogTopics = [
                new() { Name = Changelog, TopicConfigs = [new() { Key = "cleanup.policy", Value = "compact" }] },
            ];
    }

    /// <summary>Two of the subtopologies have sources of different widths, and write the topics that the others read.</summary>
    private void TwoWriters(int narrow, int wide, int count)
    {
        var ids = Enumerable.Range(0, count).OrderBy(id => $"{id}", StringComparer.Ordinal).ToList();
        var sinks = ids.Except([narrow, wide]).Select(id => $"{group}.{id}").ToList();
        Join(group, "a", request => request.Topology!.Subtopologies = ids.ConvertAll(Subtopology));
        calls.Pause();
        calls.Add($"the repartition topic of {group}", 12, new MetadataRequest { Topics = [new() { Name = sinks[0] }] });

        StreamsGroupHeartbeatRequest.Subtopology Subtopology(int id) =>
            id == narrow || id == wide
                ? new()
                {
                    SubtopologyId = $"{id}",
                    SourceTopics = [id == wide ? Wider : Topic],
                    RepartitionSinkTopics = sinks,
                }
                : new() { SubtopologyId = $"{id}", RepartitionSourceTopics = [new() { Name = $"{group}.{id}" }] };
    }

    private void NotReady(string name, Action<StreamsGroupHeartbeatRequest.Subtopology> change)
    {
        Join(name, "a", request => change(PartOf(request)));
        Describe(name);
    }

    private static StreamsGroupHeartbeatRequest.Subtopology PartOf(StreamsGroupHeartbeatRequest request) =>
        request.Topology!.Subtopologies[0];

    private static void Run(StreamsGroupHeartbeatRequest request, int partition) =>
        (request.ActiveTasks, request.StandbyTasks, request.WarmupTasks) = (
            [new() { SubtopologyId = "0", Partitions = [partition] }],
            [],
            []
        );

    private StreamsGroupHeartbeatRequest Joining(string member) =>
        new()
        {
            GroupId = group,
            MemberId = member,
            ProcessId = member,
            RebalanceTimeoutMs = 60_000,
            Topology = new() { Subtopologies = [new() { SubtopologyId = "0", SourceTopics = [Topic] }] },
            ActiveTasks = [],
            StandbyTasks = [],
            WarmupTasks = [],
        };

    private void Join(string name, string member, Action<StreamsGroupHeartbeatRequest>? change = null) =>
        Send(name, _ => Joining(member).With(change));

    private void Beat(string name, string member, Action<StreamsGroupHeartbeatRequest>? change = null) =>
        Send(name, peer => new StreamsGroupHeartbeatRequest
            {
                GroupId = group,
                MemberId = member,
                MemberEpoch = EpochOf(peer, member),
                EndpointInformationEpoch = EpochOf(peer, $"{member}/endpoints"),
            }.With(change));

    private void Send(string name, RequestMaker<StreamsGroupHeartbeatRequest, StreamsGroupHeartbeatResponse> make) =>
        calls.Add(name, 1, make, (peer, response) =>
        {
            if (response.ErrorCode != ErrorCode.None)
                return;
            peer.Remembered[$"{group}/{response.MemberId}"] = response.MemberEpoch;
            peer.Remembered[$"{group}/{response.MemberId}/endpoints"] = response.EndpointInformationEpoch;
        });

    private int EpochOf(Peer peer, string member) => (int)peer.Remembered.GetValueOrDefault($"{group}/{member}");

    private void Describe(string name) => calls.AddVersions(name, 0, 1, (version, _) => new StreamsGroupDescribeRequest
            {
                GroupIds = [group],
                IncludeAuthorizedOperations = true,
                IncludeTopologyDescription = version >= 1,
            });
}
