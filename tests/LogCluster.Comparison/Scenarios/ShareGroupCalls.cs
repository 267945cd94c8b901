using LogCluster.Protocol;

namespace LogCluster.Comparison.Scenarios;

/// <summary>The APIs of share groups (KIP-932): members, sessions, acknowledgements, offsets, and the states behind them.</summary>
internal sealed class ShareGroupCalls(CallList calls)
{
    private const string Topic = "queued";
    private const string Group = "workers";
    private const sbyte GroupResource = 32;

    private int _sessionEpoch;

    public static void Add(CallList calls)
    {
        // The fetched bytes are compared, so the records have fixed timestamps. Retention would delete them at its next check.
        calls.Add("a topic for share groups", 7, Requests.Create(Requests.NewTopic(Topic, 1, 1, ("retention.ms", "-1"))));
        calls.Add("that topic", 12, new MetadataRequest { Topics = [new() { Name = Topic }] });
        calls.Add("records to share", 12, Requests.Produce(Topic, 0, Requests.Batch(6, 1_000)));
        calls.Add(
            "the coordinator of a state",
            6,
            new FindCoordinatorRequest { KeyType = 2, CoordinatorKeys = ["g:AAAAAAAAAAAAAAAAAAAAAg:0"] }
        );
        calls.Pause();
        var script = new ShareGroupCalls(calls);
        script.Members();
        script.Deliveries();
        script.Offsets();
        script.States();
    }

    private void Members()
    {
        calls.Add("invalid: no topics", 1, new ShareGroupHeartbeatRequest { GroupId = Group, MemberId = "a" });
        Beat("invalid: no member id", "", 0);
        Beat("an unknown group", "a", 3);
        Alter("a new group", Topic, 0);
        // By default, only we would create a topic for the rejected record.
        calls.Add(
            "a share group without a dead-letter topic",
            1,
            new IncrementalAlterConfigsRequest
            {
                Resources =
                [
                    new()
                    {
                        ResourceType = GroupResource,
                        ResourceName = Group,
                        Configs = [new() { Name = "errors.deadletterqueue.topic.name", Value = "" }],
                    },
                ],
            }
        );
        Beat("the first member", "a", 0);
        Beat("the second member", "b", 0);
        Beat("an epoch from the future", "a", 77);
        Beat("an unknown member", "c", 2);
        Beat("a member leaves", "b", -1);
        calls.Add("groups of several types", 1, new ShareGroupDescribeRequest { GroupIds = [Group, "two consumers", "no workers"] });
    }

    private void Deliveries()
    {
        Fetch("no session", 5, 1);
        Fetch("four records", _sessionEpoch++, 4);
        calls.Demand($"Responses[<id of {Topic}>].Partitions[0].AcquiredRecords[0].LastOffset", "3");
        Fetch("a wrong session epoch", 9, 1);
        Acknowledge("accept, release and reject", 0, 2, 1, 2, 3);
        Acknowledge("a released record", 1, 1, 1);
        Acknowledge("a record that was never acquired", 20, 20, 1);
        Acknowledge("invalid: a type", 3, 3, 9);
        Acknowledge("invalid: a range", 3, 2, 1);
        Acknowledge("a renewal", 3, 3, (sbyte)AcknowledgeType.Renew);
        // Our default backoff holds the released record for a second.
        calls.Pause();
        calls.Pause();
        Fetch("the released record and the rest", _sessionEpoch++, 10, version: 1);
        Fetch("nothing is left", _sessionEpoch++, 10, waitMsMax: 1_000);
        _sessionEpoch = -1;
        Acknowledge("the end of the session", 1, 1, 1);
        calls.Pause();
    }

    private void Offsets()
    {
        Describe("after the deliveries");
        Alter("a group with members", Topic, 5);
        Delete("a group with members");
        Beat("the last member leaves", "a", -1);
        Alter("an unknown topic", "not queued", 5);
        Alter("another start", Topic, 5);
        Describe("after the reset");
        Delete("the only topic");
        Describe("after the deletion");
        calls.Add("a share group", 2, new DeleteGroupsRequest { GroupsNames = [Group] });
        Delete("an unknown group");
    }

    private void States()
    {
        // A partition leader that still serves the other group could change the new state's records.
        const string UnusedGroup = "never joined";
        Read("no state", 0);
        Initialize("a new state", 5);
        Initialize("an old state epoch", 4);
        Read("the new state", 2);
        Write("a change", 5, 2);
        Write("an old state epoch", 4, 2);
        Write("an old leader epoch", 5, 1);
        Read("an old leader epoch", 1);
        Read("the changed state", 3);
        calls.AddVersions("that state", 0, 1, (_, peer) =>
            new ReadShareGroupStateSummaryRequest
            {
                GroupId = UnusedGroup,
                Topics = [new() { TopicId = peer.TopicId(Topic), Partitions = [new()] }],
            }
        );
        calls.Add("that state", 0, peer => new DeleteShareGroupStateRequest
        {
            GroupId = UnusedGroup,
            Topics = [new() { TopicId = peer.TopicId(Topic), Partitions = [new()] }],
        });

        void Initialize(string name, int epoch) =>
            calls.Add(name, 0, peer => new InitializeShareGroupStateRequest
            {
                GroupId = UnusedGroup,
                Topics = [new() { TopicId = peer.TopicId(Topic), Partitions = [new() { StateEpoch = epoch, StartOffset = 1 }] }],
            });

        void Read(string name, int epoch) =>
            calls.Add(name, 0, peer => new ReadShareGroupStateRequest
            {
                GroupId = UnusedGroup,
                Topics = [new() { TopicId = peer.TopicId(Topic), Partitions = [new() { LeaderEpoch = epoch }] }],
            });

        void Write(string name, int stateEpoch, int leaderEpoch)
        {
            var change = new WriteShareGroupStateRequest.PartitionData
            {
                StateEpoch = stateEpoch,
                LeaderEpoch = leaderEpoch,
                StartOffset = 2,
                DeliveryCompleteCount = 2,
                StateBatches =
                [
                    new()
                    {
                        FirstOffset = 3,
                        LastOffset = 4,
                        DeliveryState = 2,
                        DeliveryCount = 1,
                    },
                ],
            };
            calls.Add(name, 1, peer => new WriteShareGroupStateRequest
            {
                GroupId = UnusedGroup,
                Topics = [new() { TopicId = peer.TopicId(Topic), Partitions = [change] }],
            });
        }
    }

    private void Beat(string name, string member, int epoch) =>
        calls.Add(
            name,
            1,
            new ShareGroupHeartbeatRequest
            {
                GroupId = Group,
                MemberId = member,
                MemberEpoch = epoch,
                SubscribedTopicNames = [Topic],
            }
        );

    /// <param name="waitMsMax">The first fetch also waits until the state is loaded, which takes seconds on a busy machine.</param>
    private void Fetch(string name, int epoch, int recordsMax, short version = 2, int waitMsMax = 12_000) =>
        calls.Add(name, version, peer => new ShareFetchRequest
        {
            GroupId = Group,
            MemberId = "a",
            ShareSessionEpoch = epoch,
            MaxWaitMs = waitMsMax,
            MinBytes = 1,
            MaxRecords = recordsMax,
            BatchSize = recordsMax,
            ShareAcquireMode = 1,
            Topics = [new() { TopicId = peer.TopicId(Topic), Partitions = [new()] }],
        });

    private void Acknowledge(string name, long first, long last, params List<sbyte> types)
    {
        var epoch = _sessionEpoch++;
        var batch = new Shared.AcknowledgementBatch
        {
            FirstOffset = first,
            LastOffset = last,
            AcknowledgeTypes = types,
        };
        calls.Add(name, 2, peer => new ShareAcknowledgeRequest
        {
            GroupId = Group,
            MemberId = "a",
            ShareSessionEpoch = epoch,
            IsRenewAck = types is [(sbyte)AcknowledgeType.Renew],
            Topics = [new() { TopicId = peer.TopicId(Topic), Partitions = [new() { AcknowledgementBatches = [batch] }] }],
        });
    }

    private void Describe(string name) =>
        calls.AddVersions(name, 0, 1, (_, _) =>
            new DescribeShareGroupOffsetsRequest
            {
                Groups = [new() { GroupId = Group, Topics = [new() { TopicName = Topic, Partitions = [0] }] }],
            }
        );

    private void Alter(string name, string topic, long offset) =>
        calls.Add(
            name,
            0,
            new AlterShareGroupOffsetsRequest
            {
                GroupId = Group,
                Topics = [new() { TopicName = topic, Partitions = [new() { StartOffset = offset }] }],
            }
        );

    private void Delete(string name) =>
        calls.Add(name, 0, new DeleteShareGroupOffsetsRequest { GroupId = Group, Topics = [new() { TopicName = Topic }] });
}
