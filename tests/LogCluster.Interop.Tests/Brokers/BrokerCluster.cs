using System.Security.Cryptography;
using System.Text.Json;
using LogCluster.Interop.Processes;

namespace LogCluster.Interop.Brokers;

/// <summary>
/// The processes of several nodes. Each is a broker and a controller, and the log has the voters (KIP-853). Disposing kills them. Not
/// thread-safe.
/// </summary>
internal sealed class BrokerCluster : IBrokers
{
    public const string ClusterId = "bG9nY2x1c3Rlci10ZXN0cw";

    private readonly List<BrokerProcess> _nodes = [];
    private readonly List<int> _controllerPorts = [];
    private readonly List<string> _directoryIds = [];
    private readonly string[] _settings;
    private readonly Func<int, string[]> _settingsOf;

    private BrokerCluster(Func<int, string[]> settingsOf, string[] settings) => (_settingsOf, _settings) = (settingsOf, settings);

    /// <summary>Node 1, 2, 3 and so on.</summary>
    public IReadOnlyList<BrokerProcess> Nodes => _nodes;

    public string Bootstrap => string.Join(',', Nodes.Select(node => node.Bootstrap));

    public short ReplicationFactor => 3;

    public string Controllers => string.Join(',', _controllerPorts.Select(port => $"127.0.0.1:{port}"));

    public string ControllerOf(int id) => $"127.0.0.1:{_controllerPorts[id - 1]}";

    public string DirectoryIdOf(int id) => _directoryIds[id - 1];

    /// <summary>Starts three nodes; <c>{id}</c> in a setting stands for the id of each.</summary>
    public static Task<BrokerCluster> StartAsync(params string[] settings) => StartAsync(3, settings);

    public static Task<BrokerCluster> StartAsync(int count, params string[] settings) => StartAsync(count, _ => [], settings);

    /// <param name="settingsOf">Additional settings for each node; <c>{data}</c> in them stands for its data directory.</param>
    public static async Task<BrokerCluster> StartAsync(int count, Func<int, string[]> settingsOf, params string[] settings)
    {
        var cluster = new BrokerCluster(settingsOf, settings);
        for (var id = 1; id <= count; id++)
            cluster.Reserve();
        var voters = string.Join(
            ',',
            Enumerable.Range(1, count).Select(id => $"{id}@{cluster.ControllerOf(id)}:{cluster.DirectoryIdOf(id)}")
        );
        for (var id = 1; id <= count; id++)
            await cluster.FormatAsync(id, [], "--initial-controllers", voters);
        await Task.WhenAll(cluster.Nodes.Select(node => node.StartAgainAsync()));
        return cluster;
    }

    /// <summary>Starts one more node as an observer, and returns its id.</summary>
    public async Task<int> AddAsync(params string[] settings)
    {
        var id = Reserve();
        await FormatAsync(id, settings, "--no-initial-controllers");
        await Nodes[^1].StartAgainAsync();
        return id;
    }

    /// <summary>Restarts a stopped node with an empty directory. It becomes a voter again by itself.</summary>
    public async Task StartWipedAsync(int id)
    {
        Directory.Delete(Nodes[id - 1].DataDirectory, recursive: true);
        await FormatAsync(id, ["controller.quorum.auto.join.enable=true"], "--no-initial-controllers");
        await Nodes[id - 1].StartAgainAsync();
    }

    public async Task RestartAsync(bool killed)
    {
        foreach (var node in Nodes)
        {
            await node.RestartAsync(killed);
            await InSyncAsync(node);
        }
    }

    /// <summary>Completes when every replica of every topic is in sync, according to this node.</summary>
    public static async Task InSyncAsync(BrokerProcess node)
    {
        using var patience = new CancellationTokenSource(TimeSpan.FromSeconds(60));
        while (true)
        {
            using var metadata = JsonDocument.Parse(await new Tool("kcat", "-b", node.Bootstrap, "-L", "-J").OutputAsync());
            var lagging = metadata
                .RootElement.GetProperty("topics")
                .EnumerateArray()
                .Where(topic => topic.GetProperty("partitions").EnumerateArray().Any(partition => !IsInSync(partition)))
                .Select(topic => topic.ToString())
                .ToList();
            if (lagging.Count == 0)
                return;
            Assert.False(
                patience.IsCancellationRequested,
                $"not in sync after a minute: {string.Join('\n', lagging)}\n{string.Join('\n', node.Lines.TakeLast(40))}"
            );
            await Task.Delay(100);
        }
    }

    private static bool IsInSync(JsonElement partition) =>
        partition.GetProperty("leader").GetInt32() > 0
        && partition.GetProperty("isrs").GetArrayLength() == partition.GetProperty("replicas").GetArrayLength();

    private int Reserve()
    {
        _controllerPorts.Add(BrokerProcess.FreePort());
        _directoryIds.Add(NewId());
        return _controllerPorts.Count;
    }

    private async Task FormatAsync(int id, string[] settings, params string[] options)
    {
        string[] all =
        [
            $"node.id={id}",
            "listeners=PLAINTEXT://127.0.0.1:"
                + (id <= _nodes.Count ? _nodes[id - 1].Port : BrokerProcess.FreePort())
                + $",CONTROLLER://{ControllerOf(id)}",
            "controller.listener.names=CONTROLLER",
            $"controller.quorum.bootstrap.servers={Controllers}",
            "default.replication.factor=3",
            "offsets.topic.replication.factor=3",
            "min.insync.replicas=2",
            "group.initial.rebalance.delay.ms=0",
            .. _settings.Select(setting => setting.Replace("{id}", $"{id}", StringComparison.Ordinal)),
            .. _settingsOf(id),
            .. settings,
        ];
        var node = id <= _nodes.Count ? _nodes[id - 1].With(all) : BrokerProcess.Create(all);
        if (id <= _nodes.Count)
            _nodes[id - 1] = node;
        else
            _nodes.Add(node);
        _directoryIds[id - 1] = await node.FormatAsync(ClusterId, options);
    }

    /// <summary>An id in the format of Kafka, without a leading dash, which Kafka's programs would read as an option.</summary>
    private static string NewId() =>
        Convert.ToBase64String(RandomNumberGenerator.GetBytes(16)).TrimEnd('=').Replace('+', 'A').Replace('/', 'B');

    public async ValueTask DisposeAsync()
    {
        foreach (var node in Nodes)
            await node.DisposeAsync();
    }
}
