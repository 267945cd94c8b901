using LogCluster.Backup.Runtime;
using LogCluster.Broker.Parts;
using LogCluster.KafkaApi.Gateway;
using LogCluster.Metadata.Configuration;
using LogCluster.Metadata.Images;
using LogCluster.Networking;
using LogCluster.Node.Runtime;
using LogCluster.QueueService.Runtime;
using LogCluster.Replication.InSync;
using LogCluster.Simulation;
using LogCluster.Simulation.Buckets;
using LogCluster.Simulation.Clusters;
using LogCluster.Standby.Runtime;

namespace LogCluster.Broker.Tests.Support;

/// <summary>
/// Several real nodes on simulated machines, controllers and brokers, and one more machine from which tests speak to them.
/// </summary>
internal sealed class TestCluster : IDisposable
{
    public const int BrokerPort = ClusterNodes.BrokerPort;
    public const int ControllerPort = ClusterNodes.ControllerPort;

    private static readonly TimeSpan Limit = TimeSpan.FromMinutes(30);

    private readonly SimulatedNode _client;
    private readonly string _site;
    private readonly SortedDictionary<int, (SimulatedNode Machine, BrokerNode Node, string Roles)> _nodes = [];
    private readonly HashSet<int> _killed = [];
    private readonly (string Key, string Value)[] _config;

    /// <param name="roles">Of node 1, 2, ...: process.roles of each.</param>
    /// <param name="config">Of each node; <c>{id}</c> in a value stands for its id.</param>
    public TestCluster(string[] roles, params (string Key, string Value)[] config)
        : this(11, roles, config) { }

    private TestCluster(int seed, string[] roles, (string Key, string Value)[] config, bool isStarted = true, TestCluster? peer = null)
    {
        (World, _site) = peer is null ? (new SimulatedWorld(seed), "") : (peer.World, $"{peer._site}west");
        _config = config;
        Voters = ClusterNodes.Voters(roles, _site);
        for (var id = 1; id <= roles.Length; id++)
            _nodes[id] = (World.AddNode(ClusterNodes.NameOf(id, _site)), null!, roles[id - 1]);
        _client = peer?._client ?? World.AddNode("client");
        if (!isStarted)
            return;
        var started = Task.WhenAll(_nodes.Keys.ToList().Select(Begin));
        World.RunUntil(Task.WhenAny([started, .. _nodes.Values.Select(node => node.Node.Failed)]).Unwrap(), Limit, "The start");
    }

    /// <summary>Of each process, from its next start on.</summary>
    public ProcessLimits Limits { get; set; } = new(MemoryBytes: 4L << 30, OpenFilesMax: int.MaxValue);

    public static TestCluster Combined(int count, params (string Key, string Value)[] config) =>
        new([.. Enumerable.Repeat(ClusterNodes.BothRoles, count)], config);

    /// <summary>Machines whose nodes the test starts by <see cref="Begin"/>.</summary>
    public static TestCluster Unstarted(int count, params (string Key, string Value)[] config) =>
        new(11, [.. Enumerable.Repeat(ClusterNodes.BothRoles, count)], config, isStarted: false);

    /// <summary>The same with these process.roles of node 1, 2, ...</summary>
    public static TestCluster Unstarted(string[] roles, params (string Key, string Value)[] config) =>
        new(11, roles, config, isStarted: false);

    /// <summary>All of chance drawn from this seed.</summary>
    public static TestCluster Seeded(int seed, int count, params (string Key, string Value)[] config) =>
        new(seed, [.. Enumerable.Repeat(ClusterNodes.BothRoles, count)], config);

    public SimulatedWorld World { get; }

    /// <summary>controller.quorum.voters of the nodes that begin from now on.</summary>
    public string Voters { get; set; }

    /// <summary>Replaces settings of single nodes that begin from now on.</summary>
    public Func<int, (string Key, string Value)[]> Overrides { get; set; } = _ => [];

    /// <summary>The metadata that a node applied last.</summary>
    public MetadataImage Image { get; private set; } = MetadataImage.Empty;

    /// <summary>What parts of the nodes reported and recovered from.</summary>
    public List<string> Failures { get; } = [];

    /// <summary>The meters of nodes, set before they begin; other nodes measure nothing.</summary>
    public Dictionary<int, NodeMeters> Meters { get; } = [];

    /// <summary>Replaces what the partitions of a node share; for nodes that begin later.</summary>
    public Func<ReplicationContext, ReplicationContext> Replication { get; set; } = context => context;

    /// <summary>The injected gateway bugs of nodes that start later.</summary>
    public GatewayFailpoints Gateway { get; set; } = GatewayFailpoints.None;

    /// <summary>The backup failpoints of the nodes that start from now on.</summary>
    public BackupFailpoints Backup { get; set; } = BackupFailpoints.None;

    /// <summary>The standby failpoints of the nodes that start from now on.</summary>
    public StandbyFailpoints Standby { get; set; } = new() { RequiresTls = false };

    /// <summary>The queue service failpoints of the nodes that start from now on.</summary>
    public AmqpFailpoints Amqp { get; set; } = AmqpFailpoints.None;

    /// <summary>The first producer epoch of each transactional id, on the nodes that start from now on.</summary>
    public short FirstProducerEpoch { get; set; }

    public SimulatedBucket Bucket => World.Bucket;

    /// <summary>Called for each image before a node applies it.</summary>
    public Action<MetadataImage>? Published { get; set; }

    /// <summary>The lines that the nodes logged.</summary>
    public List<LogEntry> Log { get; } = [];

    public TimeProvider ClientTime => _client.Time;

    /// <summary>Starts a second cluster with the same world, client machine and settings.</summary>
    public TestCluster Peer(int count, params (string Key, string Value)[] config) =>
        new(World.Seed, [.. Enumerable.Repeat(ClusterNodes.BothRoles, count)], [.. _config, .. config], peer: this);

    public BrokerNode Node(int id) => _nodes[id].Node;

    public SimulatedNode Machine(int id) => _nodes[id].Machine;

    /// <summary>Starts a node that was stopped or killed.</summary>
    public void Start(int id) => World.RunUntil(Begin(id), Limit, $"The start of node {id}");

    /// <summary>Starts a node whose machine was crashed; for use while a scenario runs.</summary>
    public Task Begin(int id)
    {
        var (machine, _, roles) = _nodes[id];
        var node = new BrokerNode(
            ConfigOf(id),
            machine.Disk,
            machine.Network,
            machine.Time,
            machine.Random,
            new CollectedLog(id, Log),
            Meters.GetValueOrDefault(id)
        )
        {
            Limits = Limits,
            OpenCloudStore = _ => Bucket.Open(machine),
            Probe = ProbeOverride.Apply(
                new NodeProbe
                {
                    Replication = Replication,
                    Injected = [Gateway, Backup, Standby, Amqp],
                    Transactions = settings => settings with { FirstEpoch = FirstProducerEpoch },
                    Published = image =>
                    {
                        Image = image;
                        Published?.Invoke(image);
                    },
                    Failed = (domain, unit, reason) => Failures.Add($"node {id}: {domain} {unit}: {reason}"),
                }
            ),
        };
        _nodes[id] = (machine, node, roles);
        _killed.Remove(id);
        return machine.Run(() => node.StartAsync("/"));
    }

    public NodeConfig ConfigOf(int id) =>
        ClusterNodes.Config(
            id,
            _nodes[id].Roles,
            Voters,
            [
                ("log.initial.task.delay.ms", "3600000"),
                .. _config.Select(setting => (setting.Key, setting.Value.Replace("{id}", $"{id}", StringComparison.Ordinal))),
                .. Overrides(id),
            ],
            _site
        );

    public void Stop(int id) => World.RunUntil(End(id), Limit, $"The stop of node {id}");

    /// <summary>Stops a node cleanly; for use while a scenario runs.</summary>
    public Task End(int id) => _nodes[id].Machine.Run(_nodes[id].Node.StopAsync);

    public void Kill(int id)
    {
        _killed.Add(id);
        _nodes[id].Machine.Crash(powerLoss: false);
    }

    /// <summary>The node that leads the metadata quorum, as the node asked knows.</summary>
    public int ActiveController() =>
        _nodes.First(node => !_killed.Contains(node.Key) && node.Value.Machine.Context.IsAlive && node.Value.Node.IsActiveController).Key;

    public void Run(Func<Task> scenario) => World.RunUntil(_client.Run(scenario), Limit, "The scenario");

    /// <summary>Runs client code with a connection to one broker.</summary>
    public void Run(int id, Func<TestConnection, Task> scenario) =>
        Run(async () =>
        {
            using var connection = await ConnectAsync(id);
            await scenario(connection);
        });

    public async Task<TestConnection> ConnectAsync(int id, int port = BrokerPort) => new(await OpenChannelAsync(id, port));

    public ValueTask<IFrameChannel> OpenChannelAsync(int id, int port) =>
        _client.Network.ConnectAsync(new PeerAddress(Machine(id).Name, port), CancellationToken.None);

    /// <summary>Opens the admin library of logctl and the console on the client machine. The caller disposes it.</summary>
    public Admin.AdminClient OpenAdmin(int id, int port = BrokerPort) =>
        new(
            new Admin.Connections.ClusterAccess(
                _client.Network,
                _client.Time,
                "test",
                [new(Machine(id).Name, port)],
                TimeSpan.FromSeconds(30)
            )
        );

    public Task Delay(TimeSpan delay) => Task.Delay(delay, _client.Time);

    public void Dispose()
    {
        foreach (var (_, node) in _nodes)
            node.Machine.Exit();
        foreach (var (_, meters) in Meters)
            meters.Dispose();
    }
}
