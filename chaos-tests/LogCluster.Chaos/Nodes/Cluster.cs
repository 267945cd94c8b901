using Confluent.Kafka;
using LogCluster.Chaos.Histories;
using LogCluster.Core;
using LogCluster.Networking;
using LogCluster.Networking.Tcp;
using LogCluster.Security;
using LogCluster.Security.Settings;

namespace LogCluster.Chaos.Nodes;

/// <summary>Three combined nodes. Disposing kills them. Not thread-safe.</summary>
internal sealed class Cluster : IAsyncDisposable
{
    public const int Size = 3;

    private const string ClusterId = "Y2hhb3MtdGVzdHMtY2x1cw";
    private const string SecondClusterId = "Y2hhb3MtdGVzdHMtc3RieQ";
    private static readonly TimeSpan RequestTimeout = TimeSpan.FromSeconds(5);

    /// <summary>Few partitions and short timers, so that a trial takes seconds.</summary>
    public static readonly string[] QuickSettings =
    [
        "offsets.topic.num.partitions=3",
        "transaction.state.log.num.partitions=3",
        "group.initial.rebalance.delay.ms=0",
        "group.consumer.min.heartbeat.interval.ms=1000",
        "group.consumer.heartbeat.interval.ms=1000",
        "group.consumer.min.session.timeout.ms=10000",
        "group.consumer.session.timeout.ms=10000",
        "log.cleaner.backoff.ms=500",
        "log.initial.task.delay.ms=1000",
        "group.share.min.record.lock.duration.ms=5000",
        "share.coordinator.state.topic.num.partitions=3",
    ];

    private static readonly string[] SecurityKeys = ["listener", "inter.", "sasl.", "ssl.", "authorizer.", "super.", "logcluster.initial."];

    private readonly string _directory;
    private readonly List<Node> _nodes = [];
    private readonly List<SmallDisk> _disks = [];
    private readonly List<LoopDisk> _loopDisks = [];

    private Cluster(Network network, string directory) => (Network, _directory) = (network, directory);

    public IReadOnlyList<Node> Nodes => _nodes;

    public Network Network { get; }

    /// <summary>Connects as an administrator.</summary>
    public IDialer Dialer { get; private set; } = new TcpNetwork(new TcpNetworkOptions());

    /// <summary>The second log directory of each node, on a disk of its own; empty if the scenario needs none.</summary>
    public IReadOnlyList<SmallDisk> Disks => _disks;

    /// <summary>The file system of each node's log directory; empty unless the scenario uses loop devices.</summary>
    public IReadOnlyList<LoopDisk> LoopDisks => _loopDisks;

    /// <summary>Null if the scenario needs none. It belongs to the trial.</summary>
    public MinioProcess? Bucket { get; set; }

    /// <summary>Null unless the scenario has a standby cluster. It belongs to the trial.</summary>
    public StandbyPair? Pair { get; set; }

    public string Bootstrap => string.Join(',', _nodes.Select(node => $"{node.Address}:{Node.Port}"));

    public static async Task<Cluster> StartAsync(
        Product product,
        Network network,
        string directory,
        DiskKind disks,
        bool isSecured,
        string[] settings,
        HistoryWriter history,
        bool isSecond = false
    )
    {
        var cluster = new Cluster(network, directory);
        try
        {
            var (firstHost, clusterId) = isSecond ? (Size + 1, SecondClusterId) : (1, ClusterId);
            int[] hosts = [.. Enumerable.Range(firstHost, Size)];
            var files = isSecured
                ? await SecurityFiles.CreateAsync(
                    Path.Combine(directory, "security"),
                    "--hosts",
                    string.Join(',', hosts.Select(Network.AddressOf)),
                    "--port",
                    $"{Node.Port}"
                )
                : null;
            string[] all =
            [
                $"controller.quorum.bootstrap.servers={string.Join(',', hosts.Select(Node.ControllerOf))}",
                "controller.quorum.auto.join.enable=true",
                .. settings,
            ];
            foreach (var host in hosts)
            {
                var id = host - firstHost + 1;
                if (disks == DiskKind.Small)
                    cluster._disks.Add(await SmallDisk.CreateAsync());
                if (disks == DiskKind.Loop)
                    await cluster.AddLoopDiskAsync(id);
                string[] own = [.. all, .. files?.SettingsOf(id, SecurityKeys) ?? []];
                cluster._nodes.Add(
                    new Node(
                        id,
                        host,
                        product,
                        cluster.DirectoryOf(host),
                        disks == DiskKind.Small ? cluster._disks[^1].Path : null,
                        own,
                        history
                    )
                );
            }

            var voters = string.Join(',', cluster._nodes.Select(node => $"{node.Id}@{node.Controller}:{NewDirectoryId()}"));
            await Task.WhenAll(cluster._nodes.Select(node => node.FormatAsync("--cluster-id", clusterId, "--initial-controllers", voters)));
            await Task.WhenAll(cluster._nodes.Select(node => node.StartAsync()));
            if (files is not null)
                await cluster.LogInAsync(files);
            await cluster.AwaitServiceAsync();
            return cluster;
        }
        catch
        {
            await cluster.DisposeAsync();
            throw;
        }
    }

    private Task AddLoopDiskAsync(int id)
    {
        _loopDisks.Add(new LoopDisk(Path.Combine(DirectoryOf(id), "data")));
        return _loopDisks[^1].FormatAsync(id % 2 == 0 ? "xfs" : "ext4");
    }

    private async Task LogInAsync(SecurityFiles files)
    {
        var broker = $"{_nodes[0].Address}:{Node.Port + 2}";
        // On a busy machine, a node that has just started may close a connection after the handshake. logctl takes that for a refusal.
        await Wait.RetryAsync(ApplyUserAsync, e => e is InvalidOperationException, Wait.LongTimeout);
        StockClient.UseLogin(Bootstrap, files.UserLogin);
        var admin = PropertiesFile
            .Parse(await File.ReadAllLinesAsync(files.AdminProperties))
            .ToDictionary(entry => entry.Key, entry => entry.Value);
        Dialer = ClientSecurity
            .Of(new SecuritySettings(admin.GetValueOrDefault), TimeProvider.System)
            .Over(new TcpNetwork(new TcpNetworkOptions()));

        async Task ApplyUserAsync()
        {
            await files.ApplyUserAsync(broker, "topic/*", "group/*", "transactional-id/*");
            await files.LogctlAsync(broker, "quotas", "set", $"user/{SecurityFiles.User}", "--produce", "1MB", "--consume", "2MB");
        }
    }

    /// <summary>Waits until the cluster is complete before the first fault. A slow start breaks no promise, so it has much time.</summary>
    public async Task AwaitServiceAsync()
    {
        if (!await BecomesInSyncAsync(Wait.LongTimeout))
            throw new TimeoutException("the cluster did not become complete before the first fault");
    }

    private string DirectoryOf(int id) => Path.Combine(_directory, $"node-{id}");

    /// <summary>Gives a stopped node empty directories. After its start it becomes a voter again by itself.</summary>
    public static async Task WipeAsync(Node node)
    {
        await EmptyAsync(node);
        await node.FormatAsync("--cluster-id", ClusterId, "--no-initial-controllers");
    }

    /// <summary>Keeps the directories themselves, which may be disks.</summary>
    public static Task EmptyAsync(Node node) => new Tool("find", [.. node.LogDirectories, "-mindepth", "1", "-delete"]).RunAsync();

    private static string NewDirectoryId() =>
        Convert.ToBase64String(Guid.NewGuid().ToByteArray()).TrimEnd('=').Replace('+', 'A').Replace('/', 'B');

    /// <summary>The node that leads a partition.</summary>
    public Node LeaderOf(string topic, int partition)
    {
        using var admin = StockClient.Admin(Bootstrap);
        var leader = Wait.ForAsync(() => Task.FromResult(Look()), id => id > 0, goal: $"a leader of {topic}-{partition}");
        return _nodes[leader.GetAwaiter().GetResult() - 1];

        int Look() =>
            admin.GetMetadata(topic, RequestTimeout).Topics[0].Partitions.Find(found => found.PartitionId == partition)?.Leader ?? -1;
    }

    /// <summary>
    /// Completes when all nodes are there, vote, and have all replicas in sync; false if that takes longer than
    /// <paramref name="timeout"/>.
    /// </summary>
    public async Task<bool> BecomesInSyncAsync(TimeSpan timeout)
    {
        using var admin = StockClient.Admin(Bootstrap);
        return await Wait.IsReachedAsync(() => IsInSyncAsync(admin), timeout);
    }

    private async Task<bool> IsInSyncAsync(IAdminClient admin)
    {
        try
        {
            var metadata = admin.GetMetadata(RequestTimeout);
            return metadata.Brokers.Count == Size
                && metadata
                    .Topics.SelectMany(topic => topic.Partitions)
                    .All(partition => partition.Leader > 0 && partition.InSyncReplicas.Length == partition.Replicas.Length)
                && await Quorum.IsCompleteAsync(this);
        }
        catch (Exception e) when (e is KafkaException or IOException or TimeoutException)
        {
            // The node that was asked is stopping or starting.
            return false;
        }
    }

    /// <summary>Copies the data that is on disks of their own, because those vanish with the cluster.</summary>
    public async Task KeepDataAsync()
    {
        foreach (var (disk, node) in _disks.Zip(_nodes))
            await new Tool("cp", "-a", disk.Path, Path.Combine(DirectoryOf(node.Id), "second-data")).TryAsync();
    }

    public async ValueTask DisposeAsync()
    {
        StockClient.UseLogin(Bootstrap, new Dictionary<string, string>());
        foreach (var node in _nodes)
            await node.DisposeAsync();
        foreach (var disk in _disks.Concat<IAsyncDisposable>(_loopDisks))
            await disk.DisposeAsync();
    }
}

/// <summary>Where the nodes store their logs.</summary>
internal enum DiskKind
{
    /// <summary>In directories on the host's file system.</summary>
    Host,

    /// <summary>Each node also has a small disk, which a fault can fill.</summary>
    Small,

    /// <summary>Each node has a <see cref="LoopDisk"/>.</summary>
    Loop,
}
