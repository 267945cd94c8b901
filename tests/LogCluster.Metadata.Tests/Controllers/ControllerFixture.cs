using LogCluster.Core;
using LogCluster.Metadata.Configuration;
using LogCluster.Metadata.Controllers;
using LogCluster.Metadata.Images;
using LogCluster.Protocol;
using LogCluster.Protocol.MetadataRecords;
using LogCluster.Rules;
using LogCluster.StateMachines;
using Microsoft.Extensions.Time.Testing;

namespace LogCluster.Metadata.Tests.Controllers;

/// <summary>
/// A leading controller without a host. The fixture applies decisions at once, and runs timers when the test lets time pass.
/// </summary>
#pragma warning disable CA1001 // The fixture polls its timers, which therefore hold no alarm to dispose.
internal sealed class ControllerFixture
#pragma warning restore CA1001
{
    public const string ClusterId = "cluster";

    private readonly FakeTimeProvider _time = new();
    private readonly List<IMetadataRecord> _log = [];
    private HostTimers _timers;

    public ControllerFixture(params IEnumerable<(string Key, string Value)> config)
        : this(new ControllerDefaults(NodeConfig.Of(config), ClusterId)) { }

    public ControllerFixture(ControllerDefaults defaults)
    {
        Controller = new ClusterController(defaults, new Random(1));
        _timers = Lead();
    }

    public ClusterController Controller { get; }

    public MetadataImage Image => Controller.Image;

    /// <summary>The first decision of the leadership. Tests carry it out if they need it.</summary>
    public Decision<NoReply> FirstDecision { get; private set; }

    /// <summary>Every record so far.</summary>
    public IReadOnlyList<IMetadataRecord> Log => _log;

    /// <summary>The offset of the next record.</summary>
    public long Offset => _log.Count;

    /// <summary>Creates a new cluster with default settings and active brokers.</summary>
    public static ControllerFixture WithBrokers(int count)
    {
        var cluster = new ControllerFixture();
        cluster.Run(cluster.FirstDecision);
        foreach (var id in Enumerable.Range(1, count))
        {
            var request = Registration(id);
            request.Features.Add(new() { Name = SupportedFeatures.Own.Name, MaxSupportedVersion = SupportedFeatures.Own.Max });
            cluster.Register(request);
            Assert.False(cluster.Heartbeat(id).IsFenced);
        }

        return cluster;
    }

    /// <summary>Starts a new leadership, which knows nothing about earlier heartbeats.</summary>
    public HostTimers Lead()
    {
        _timers?.CancelAll();
        _timers = new HostTimers(_time, () => { });
        FirstDecision = Controller.OnLeading(_timers);
        return _timers;
    }

    /// <summary>Carries out a decision.</summary>
    public TReply Run<TReply>(Decision<TReply> decision)
    {
        foreach (var record in decision.Records)
        {
            Controller.Apply(new AppliedRecord(_log.Count, 0, record.Key, record.Value));
            _log.Add(MetadataRecordCodec.Read(record.Value!.Value));
        }

        return decision.Reply;
    }

    public void Apply(IMetadataRecord record) =>
        Run(new Decision<NoReply>([new StateRecord(null, MetadataRecordCodec.Write(record))], default));

    /// <summary>
    /// Lets time pass in steps and runs the due timers after each. A large <paramref name="stepMs"/> simulates a paused controller.
    /// </summary>
    public void Pass(long ms, long stepMs = 50)
    {
        for (var passedMs = 0L; passedMs < ms; passedMs += stepMs)
        {
            _time.Advance(TimeSpan.FromMilliseconds(Math.Min(stepMs, ms - passedMs)));
            _timers.BeginTurn();
            while (_timers.TryDequeueDue(out var timer))
                Run(timer.OnDue());
        }
    }

    public static Uuid DirectoryOf(int broker, int index = 0) => new(1_000 + (ulong)((broker * 10) + index));

    public static BrokerRegistrationRequest Registration(
        int id,
        int incarnation = 1,
        long previousEpoch = -1,
        string? rack = null,
        int directories = 1
    ) =>
        new()
        {
            BrokerId = id,
            ClusterId = ClusterId,
            IncarnationId = new Uuid((ulong)((id * 1_000) + incarnation)),
            Listeners =
            [
                new()
                {
                    Name = "PLAINTEXT",
                    Host = "h",
                    Port = 9092,
                },
            ],
            Features =
            [
                .. SupportedFeatures.All.Select(feature => new Shared.Feature
                {
                    Name = feature.Name,
                    MinSupportedVersion = feature.Min,
                    MaxSupportedVersion = feature.Max,
                }),
            ],
            Rack = rack,
            LogDirs = [.. Enumerable.Range(0, directories).Select(index => DirectoryOf(id, index))],
            PreviousBrokerEpoch = previousEpoch,
        };

    public BrokerRegistrationResponse Register(BrokerRegistrationRequest request) => Run(Controller.RegisterBroker(request, Offset));

    public BrokerHeartbeatResponse Heartbeat(int id, Action<BrokerHeartbeatRequest>? change = null)
    {
        var request = new BrokerHeartbeatRequest
        {
            BrokerId = id,
            BrokerEpoch = Image.Brokers.TryGetValue(new NodeId(id), out var broker) ? broker.Epoch : 0,
            CurrentMetadataOffset = Offset - 1,
        };
        change?.Invoke(request);
        return Run(Controller.Heartbeat(request));
    }

    /// <summary>Registers a broker and unfences it.</summary>
    public void Start(int id, int incarnation = 1, long previousEpoch = -1, string? rack = null, int directories = 1)
    {
        Assert.Equal(ErrorCode.None, Register(Registration(id, incarnation, previousEpoch, rack, directories)).ErrorCode);
        Assert.False(Heartbeat(id).IsFenced);
    }

    public void Fence(int id) => Heartbeat(id, request => request.WantFence = true);

    public ErrorCode CreateAssigned(string name, params int[][] replicas) =>
        Run(
            Controller.CreateTopics(
                new CreateTopicsRequest
                {
                    Topics =
                    [
                        new()
                        {
                            Name = name,
                            NumPartitions = -1,
                            ReplicationFactor = -1,
                            Assignments =
                            [
                                .. replicas.Select(
                                    (brokers, index) =>
                                        new CreateTopicsRequest.CreatableReplicaAssignment
                                        {
                                            PartitionIndex = index,
                                            BrokerIds = [.. brokers],
                                        }
                                ),
                            ],
                        },
                    ],
                }
            )
        )
            .Topics[0]
            .ErrorCode;

    /// <summary>Creates a topic as a node does, so that it may have markers.</summary>
    public ErrorCode Create(string name, params (string Key, string Value)[] settings)
    {
        var topic = new CreateTopicsRequest.CreatableTopic
        {
            Name = name,
            NumPartitions = 1,
            ReplicationFactor = -1,
            Configs = [.. settings.Select(one => new CreateTopicsRequest.CreatableTopicConfig { Name = one.Key, Value = one.Value })],
        };
        return Run(Controller.CreateTopics(new() { Topics = [topic] }, isOfNode: true)).Topics[0].ErrorCode;
    }

    public ErrorCode Configure(string topic, string key, string? value, bool isOfNode = false) =>
        Configure(ConfigResource.Topic(topic), key, value, isOfNode);

    /// <summary>Sets a key, or deletes it if the value is null.</summary>
    public ErrorCode Configure(ConfigResource resource, string key, string? value, bool isOfNode = false)
    {
        var change = new IncrementalAlterConfigsRequest.AlterConfigsResource { ResourceType = resource.Type, ResourceName = resource.Name };
        var operation = value is null ? ConfigOperation.Delete : ConfigOperation.Set;
        change.Configs.Add(
            new()
            {
                Name = key,
                Value = value,
                ConfigOperation = (sbyte)operation,
            }
        );
        return Run(Controller.AlterConfigs(new IncrementalAlterConfigsRequest { Resources = [change] }, isOfNode: isOfNode))
            .Responses[0]
            .ErrorCode;
    }

    public Uuid IdOf(string topic) => Image.FindTopic(topic)!.Id;

    public PartitionImage Partition(string topic, int index = 0) => Image.FindTopic(topic)!.Partitions[index];

    /// <summary>Leader, leader epoch and ISR as text.</summary>
    public string State(string topic, int index = 0)
    {
        var partition = Partition(topic, index);
        return $"{partition.Leader} e{partition.LeaderEpoch} [{string.Join(",", partition.InSyncReplicas)}]";
    }

    /// <summary>The current leader of a partition asks for another ISR.</summary>
    public AlterPartitionResponse.PartitionData Alter(string topic, int[] inSync, Action<AlterPartitionRequest>? change = null) =>
        Alter(topic, 0, inSync, change);

    public AlterPartitionResponse.PartitionData Alter(string topic, int index, int[] inSync, Action<AlterPartitionRequest>? change = null)
    {
        var partition = Partition(topic, index);
        var request = new AlterPartitionRequest
        {
            BrokerId = partition.Leader.Value,
            BrokerEpoch = EpochOf(partition.Leader.Value),
            Topics =
            [
                new()
                {
                    TopicId = IdOf(topic),
                    Partitions =
                    [
                        new()
                        {
                            PartitionIndex = index,
                            LeaderEpoch = partition.LeaderEpoch.Value,
                            PartitionEpoch = partition.PartitionEpoch,
                            LeaderRecoveryState = partition.LeaderRecoveryState,
                            NewIsrWithEpochs =
                            [
                                .. inSync.Select(id => new AlterPartitionRequest.BrokerState { BrokerId = id, BrokerEpoch = EpochOf(id) }),
                            ],
                        },
                    ],
                },
            ],
        };
        change?.Invoke(request);
        var response = Run(Controller.AlterPartition(request));
        return response.ErrorCode == ErrorCode.None
            ? response.Topics[0].Partitions[0]
            : new AlterPartitionResponse.PartitionData { ErrorCode = response.ErrorCode };
    }

    /// <summary>The broker reports the directory of its replicas.</summary>
    public AssignReplicasToDirsResponse Assign(string topic, int broker, Uuid directory, params int[] partitions) =>
        Run(
            Controller.AssignReplicasToDirs(
                new()
                {
                    BrokerId = broker,
                    BrokerEpoch = EpochOf(broker),
                    Directories =
                    [
                        new()
                        {
                            Id = directory,
                            Topics =
                            [
                                new()
                                {
                                    TopicId = IdOf(topic),
                                    Partitions =
                                    [
                                        .. partitions.Select(index => new AssignReplicasToDirsRequest.PartitionData
                                        {
                                            PartitionIndex = index,
                                        }),
                                    ],
                                },
                            ],
                        },
                    ],
                }
            )
        );

    public long EpochOf(int broker) => Image.Brokers.TryGetValue(new NodeId(broker), out var registered) ? registered.Epoch : -1;
}
