using LogCluster.Broker.Parts;
using LogCluster.Coordinators.Transactions;
using LogCluster.Metadata.Configuration;
using LogCluster.Networking;
using LogCluster.Node.Runtime;
using LogCluster.Security;
using LogCluster.Simulation;
using LogCluster.Simulation.Buckets;

namespace LogCluster.Broker.Tests.Support;

/// <summary>
/// A real node on a simulated machine, and a second machine from which tests speak to it. All of it runs on the test's thread in
/// virtual time. Disposing stops the node and checks that nothing failed in it.
/// </summary>
internal sealed class TestBroker : IDisposable
{
    public const int Port = 9092;

    private static readonly TimeSpan Limit = TimeSpan.FromMinutes(30);

    private readonly SimulatedNode _machine;
    private readonly SimulatedNode _client;
    private readonly NodeMeters? _meters;
    private bool _running;

    public TestBroker(params (string Key, string Value)[] config)
        : this(meters: null, config) { }

    /// <param name="meters">Belong to the caller. Without them the node measures nothing.</param>
    public TestBroker(NodeMeters? meters, params (string Key, string Value)[] config)
        : this(meters, portForwarders: [], config) { }

    /// <param name="portForwarders">The host of the test's connections is called client.</param>
    public TestBroker(NodeMeters? meters, string[] portForwarders, params (string Key, string Value)[] config)
    {
        _meters = meters;
        Config = NodeConfig.Of([("log.initial.task.delay.ms", "3600000"), ("group.initial.rebalance.delay.ms", "0"), .. config]) with
        {
            PortForwarders = portForwarders,
        };
        _machine = World.AddNode("broker");
        _client = World.AddNode("client");
        Node = null!;
        Start();
    }

    public SimulatedWorld World { get; } = new(seed: 7);

    public BrokerNode Node { get; private set; }

    /// <summary>Of the process, from the next <see cref="Start"/> on.</summary>
    public ProcessLimits Limits { get; set; } = new(MemoryBytes: 4L << 30, OpenFilesMax: int.MaxValue);

    /// <summary>The settings for the next <see cref="Start"/>.</summary>
    public NodeConfig Config { get; set; }

    /// <summary>The features for the next <see cref="Start"/>.</summary>
    public NodeModules Modules { get; set; } = NodeModules.Default;

    /// <summary>Changes the transaction coordinator's settings, from the next <see cref="Start"/> on.</summary>
    public Func<TransactionSettings, TransactionSettings> Transactions { get; set; } = settings => settings;

    public SimulatedBucket Bucket => World.Bucket;

    public SimulatedNode Machine => _machine;

    /// <summary>What parts of the node reported and recovered from. A test that causes failures clears it.</summary>
    public List<string> Failures { get; } = [];

    /// <summary>The lines that the node logged.</summary>
    public List<LogEntry> Log { get; } = [];

    /// <summary>Runs just before each append and read, where another thread could overtake the running one.</summary>
    public Action? Interleave { get; set; }

    public TimeProvider ClientTime => _client.Time;

    public void Start()
    {
        Node = new BrokerNode(Config, _machine.Disk, _machine.Network, _machine.Time, _machine.Random, new CollectedLog(1, Log), _meters)
        {
            Limits = Limits,
            Modules = Modules,
            OpenCloudStore = _ => Bucket.Open(_machine),
            Probe = ProbeOverride.Apply(
                new NodeProbe
                {
                    Failed = (domain, unit, reason) => Failures.Add($"{domain} {unit}: {reason}"),
                    Replication = context => context with { Interleave = () => Interleave?.Invoke() },
                    Transactions = Transactions,
                }
            ),
        };
        World.RunUntil(_machine.Run(() => Node.StartAsync("/")), Limit, "The start");
        _running = true;
    }

    public void Stop()
    {
        Assert.False(Node.Failed.IsFaulted, Node.Failed.Exception?.ToString());
        World.RunUntil(_machine.Run(Node.StopAsync), Limit, "The stop");
        Assert.Empty(Failures);
        _running = false;
    }

    /// <summary>Kills the process; the next <see cref="Start"/> finds an unclean log directory.</summary>
    public void Kill(bool powerLoss = false)
    {
        _machine.Crash(powerLoss);
        _running = false;
    }

    /// <summary>Runs client code on the second machine to its end.</summary>
    public void Run(Func<Task> scenario)
    {
        // What failed first is what the test reports: a node that is left as it is is not stopped.
        var running = _running;
        _running = false;
        World.RunUntil(_client.Run(scenario), Limit, "The scenario");
        Assert.False(Node.Failed.IsFaulted, Node.Failed.Exception?.ToString());
        _running = running;
    }

    /// <summary>Runs client code with a connection of its own.</summary>
    public void Run(Func<TestConnection, Task> scenario) =>
        Run(async () =>
        {
            using var connection = await ConnectAsync();
            await scenario(connection);
        });

    public async Task<TestConnection> ConnectAsync() => new(await OpenChannelAsync(Port));

    /// <summary>Connects the admin library, anonymously or as a user of <see cref="AclRequests.WithLogins"/>.</summary>
    public Admin.AdminClient OpenAdmin(string? user = null) =>
        new(
            new Admin.Connections.ClusterAccess(_client.Network, _client.Time, "test", [new(_machine.Name, Port)], TimeSpan.FromSeconds(30))
            {
                Dialer = new ClientSecurity(Tls: null, user is null ? null : new("PLAIN", user, "p")).Over(_client.Network),
            }
        );

    public ValueTask<IFrameChannel> OpenChannelAsync(int port) =>
        _client.Network.ConnectAsync(new(_machine.Name, port), CancellationToken.None);

    public Task Delay(TimeSpan delay) => Task.Delay(delay, _client.Time);

    public void Dispose()
    {
        if (_running)
            Stop();
    }
}
