using System.Security.Cryptography;
using System.Text.Json;

namespace LogCluster.Harness.Nodes;

/// <summary>
/// The processes of several nodes. Each is a broker and a controller, and the log has the voters (KIP-853). Disposing kills them. Not
/// thread-safe.
/// </summary>
public sealed class BrokerCluster : IBrokers
{
    public const string ClusterId = "bG9nY2x1c3Rlci10ZXN0cw";

    /// <summary>The address from which a load balancer connects. Clients have 127.0.0.1.</summary>
    public const string BalancerSource = "127.0.0.9";

    private readonly List<BrokerProcess> _nodes = [];
    private readonly List<int> _controllerPorts = [];
    private readonly List<string> _directoryIds = [];
    private readonly string _executable;
    private readonly string[] _settings;
    private readonly Func<int, string[]> _settingsOf;
    private (Balancer Process, string Address, string[] Gateways)? _balancer;

    private string[] _through = [];

    private BrokerCluster(string executable, Func<int, string[]> settingsOf, string[] settings)
    {
        _executable = executable;
        _settingsOf = settingsOf;
        _settings = settings;
    }

    /// <summary>Node 1, 2, 3 and so on.</summary>
    public IReadOnlyList<BrokerProcess> Nodes => _nodes;

    public string Bootstrap => _balancer?.Address ?? string.Join(',', Nodes.Select(node => node.Bootstrap));

    /// <summary>The gateway of each node behind the load balancer; none without one.</summary>
    public IReadOnlyList<string> Gateways => _balancer?.Gateways ?? [];

    public short ReplicationFactor => 3;

    public string Controllers => string.Join(',', _controllerPorts.Select(port => $"127.0.0.1:{port}"));

    public string ControllerOf(int id) => $"127.0.0.1:{_controllerPorts[id - 1]}";

    public string DirectoryIdOf(int id) => _directoryIds[id - 1];

    /// <summary>Starts three nodes; <c>{id}</c> in a setting stands for the id of each.</summary>
    public static Task<BrokerCluster> StartAsync(params string[] settings) => StartAsync(3, settings);

    public static Task<BrokerCluster> StartAsync(int count, params string[] settings) => StartAsync(count, _ => [], settings);

    /// <param name="settingsOf">Additional settings for each node; <c>{data}</c> in them stands for its data directory.</param>
    public static Task<BrokerCluster> StartAsync(int count, Func<int, string[]> settingsOf, params string[] settings) =>
        StartAsync(new BrokerCluster(Executables.Server, settingsOf, settings), count);

    /// <summary>Starts three nodes through a command such as <c>env</c>.</summary>
    public static Task<BrokerCluster> StartThroughAsync(string[] command, Func<int, string[]> settingsOf) =>
        StartAsync(new BrokerCluster(Executables.Server, settingsOf, []) { _through = command }, count: 3);

    /// <summary>Starts three nodes whose <see cref="Bootstrap"/> is HAProxy, before their gateway listeners ONE.</summary>
    public static async Task<BrokerCluster> StartBehindBalancerAsync(params string[] settings)
    {
        var address = $"127.0.0.1:{Ports.Free()}";
        string[] gateways = [.. Enumerable.Range(0, 3).Select(_ => $"127.0.0.1:{Ports.Free()}")];
        var cluster = new BrokerCluster(Executables.Server, _ => [], [.. Balancer.SettingsFor(BalancerSource), .. settings])
        {
            _balancer = (await Balancer.StartAsync(address, BalancerSource, gateways), address, gateways),
        };
        return await StartAsync(cluster, count: 3);
    }

    /// <summary>Starts three nodes behind the documented HAProxy configuration, with only its addresses replaced.</summary>
    public static async Task<BrokerCluster> StartBehindExampleBalancerAsync()
    {
        var address = $"127.0.0.1:{Ports.Free()}";
        string[] gateways = [.. Enumerable.Range(0, 3).Select(_ => $"127.0.0.1:{Ports.Free()}")];
        int[] httpPorts = [.. gateways.Select(_ => Ports.Free())];
        var text = await File.ReadAllTextAsync(Path.Combine(Repository.Root, "docs/examples/haproxy.cfg"));
        text = text.Replace("bind :9094", $"bind {address}\nsource {BalancerSource}", StringComparison.Ordinal);
        foreach (var (index, gateway) in gateways.Index())
            text = text.Replace($"node{index + 1}:9094 port 9464", $"{gateway} port {httpPorts[index]}", StringComparison.Ordinal);
        var cluster = new BrokerCluster(
            Executables.Server,
            id => [$"logcluster.http.listener=127.0.0.1:{httpPorts[id - 1]}"],
            Balancer.SettingsFor(BalancerSource)
        )
        {
            _balancer = (await Balancer.StartAsync(address, [text]), address, gateways),
        };
        return await StartAsync(cluster, count: 3);
    }

    /// <summary>Formats and starts three nodes with another release of <c>logcluster</c>.</summary>
    public static Task<BrokerCluster> StartReleaseAsync(string executable, Func<int, string[]> settingsOf, params string[] settings) =>
        StartAsync(new BrokerCluster(executable, settingsOf, settings), count: 3);

    private static async Task<BrokerCluster> StartAsync(BrokerCluster cluster, int count)
    {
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

    /// <summary>Restarts a stopped node without its role as a broker.</summary>
    public Task StartAsControllerAsync(int id)
    {
        _nodes[id - 1] = _nodes[id - 1]
            .With(
                $"node.id={id}",
                "process.roles=controller",
                $"listeners=CONTROLLER://{ControllerOf(id)}",
                "controller.listener.names=CONTROLLER",
                $"controller.quorum.bootstrap.servers={Controllers}"
            );
        return _nodes[id - 1].Launch();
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
    /// <param name="exceptTopics">Topics that the test keeps offline.</param>
    public static Task InSyncAsync(BrokerProcess node, params string[] exceptTopics)
    {
        string[] lagging = [];
        return Wait.UntilAsync(AllAreInSyncAsync, () => string.Join('\n', [.. lagging, .. node.Lines.TakeLast(40)]));

        async Task<bool> AllAreInSyncAsync()
        {
            lagging = [.. (await LaggingTopicsAsync(node)).Where(topic => !exceptTopics.Contains(topic.Key)).Select(topic => topic.Value)];
            return lagging.Length == 0;
        }
    }

    /// <summary>The metadata of each topic that lacks a leader or an in-sync replica, by its name, according to this node.</summary>
    public static async Task<Dictionary<string, string>> LaggingTopicsAsync(BrokerProcess node) =>
        JsonElement
            .Parse(await new Tool("kcat", "-b", node.Bootstrap, "-L", "-J").OutputAsync())
            .GetProperty("topics")
            .EnumerateArray()
            .Where(topic => !topic.GetProperty("partitions").EnumerateArray().All(IsInSync))
            .ToDictionary(topic => $"{topic.GetProperty("topic")}", topic => topic.ToString());

    private static bool IsInSync(JsonElement partition) =>
        partition.GetProperty("leader").GetInt32() > 0
        && partition.GetProperty("isrs").GetArrayLength() == partition.GetProperty("replicas").GetArrayLength();

    private int Reserve()
    {
        _controllerPorts.Add(Ports.Free());
        _directoryIds.Add(NewId());
        return _controllerPorts.Count;
    }

    private async Task FormatAsync(int id, string[] settings, params string[] options)
    {
        var own = $"PLAINTEXT://127.0.0.1:{(id <= _nodes.Count ? _nodes[id - 1].Port : Ports.Free())},CONTROLLER://{ControllerOf(id)}";
        string[] listeners = _balancer is null
            ? [$"listeners={own}"]
            : [$"listeners={own},ONE://{Gateways[id - 1]}", $"advertised.listeners={own},ONE://{Bootstrap}"];
        string[] all =
        [
            $"node.id={id}",
            .. listeners,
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
        var node = id <= _nodes.Count ? _nodes[id - 1].With(all) : BrokerProcess.CreateThrough(_through, all);
        node.Executable = _executable;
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
        _balancer?.Process.Dispose();
        foreach (var node in Nodes)
            await node.DisposeAsync();
    }
}
