using System.Diagnostics;
using System.Globalization;
using Confluent.Kafka;
using Confluent.Kafka.Admin;

namespace LogCluster.LoadGenerator.Clusters;

/// <summary>
/// A measured cluster: combined nodes on loopback with ids from 1, each in its own process. By default, every node has every topic. With
/// three nodes, min.insync.replicas is 2. Disposing kills the nodes and deletes the data.
/// </summary>
internal abstract class MeasuredCluster(string name, int port, int count) : IAsyncDisposable
{
    private static readonly TimeSpan RetryDelay = TimeSpan.FromMilliseconds(20);

    public string Name { get; } = name;

    public IEnumerable<int> Ids => Enumerable.Range(1, count);

    public string Directory { get; } = System.IO.Directory.CreateTempSubdirectory("bench-").FullName;

    public int PortOf(int id) => port + id - 1;

    public string Bootstrap => string.Join(',', Ids.Select(id => string.Create(CultureInfo.InvariantCulture, $"127.0.0.1:{PortOf(id)}")));

    public ProcessFigures FiguresOf(int id) => ProcessFigures.Of(ProcessIdOf(id));

    /// <summary>The CPU time of all nodes so far.</summary>
    public double CpuSeconds => Ids.Sum(id => FiguresOf(id).CpuSeconds);

    public IAdminClient Admin() =>
        new AdminClientBuilder(new AdminClientConfig { BootstrapServers = Bootstrap }).SetLogHandler((_, _) => { }).Build();

    /// <summary>Creates topics as soon as all nodes are ready.</summary>
    public async Task CreateAsync(
        IEnumerable<string> topics,
        int partitions,
        Dictionary<string, string>? configs = null,
        int? replicationFactor = null
    )
    {
        using var admin = Admin();
        var clock = Stopwatch.StartNew();
        while (true)
        {
            try
            {
                await admin.CreateTopicsAsync(
                    topics.Select(topic => new TopicSpecification
                    {
                        Name = topic,
                        NumPartitions = partitions,
                        ReplicationFactor = (short)(replicationFactor ?? count),
                        Configs = configs,
                    })
                );
                return;
            }
            catch (CreateTopicsException e)
                when (clock.Elapsed < Wait.LongTimeout && e.Results[0].Error.Code == ErrorCode.InvalidReplicationFactor)
            {
                await Task.Delay(RetryDelay);
            }
        }
    }

    /// <summary>
    /// Completes when the leader of each partition responds. Kafka takes seconds to create a thousand logs, after it has confirmed their
    /// topics.
    /// </summary>
    public async Task UntilLedAsync(IEnumerable<string> topics, int partitions)
    {
        using var admin = Admin();
        List<TopicPartitionOffsetSpec> ends =
        [
            .. from topic in topics
            from partition in Enumerable.Range(0, partitions)
            select new TopicPartitionOffsetSpec { TopicPartition = new(topic, partition), OffsetSpec = OffsetSpec.Latest() },
        ];
        for (var clock = Stopwatch.StartNew(); ; await Task.Delay(RetryDelay))
        {
            try
            {
                await admin.ListOffsetsAsync(ends);
                return;
            }
            catch (KafkaException) when (clock.Elapsed < Wait.LongTimeout)
            {
                // A partition is not known yet, or has no log.
            }
        }
    }

    public abstract int ProcessIdOf(int id);

    /// <summary>Starts a stopped node, and may return before it is ready.</summary>
    public abstract void Start(int id);

    /// <summary>Sends SIGKILL. Returns when the process has ended.</summary>
    public abstract void Kill(int id);

    /// <summary>Sends SIGTERM. Returns when the process has ended.</summary>
    public abstract void Terminate(int id);

    public abstract ValueTask DisposeAsync();
}

/// <summary>LogCluster processes with ids from 1. The first three are also controllers. Disposing kills them.</summary>
internal sealed class NodeCluster : MeasuredCluster
{
    private const int ControllerPortStep = 100;
    private const int ControllersMax = 3;

    private readonly string _executable;
    private readonly string[] _settings;
    private readonly NodeProcess?[] _processes;

    public NodeCluster(string executable, int port, int count, string name = "LogCluster", params string[] settings)
        : base(name, port, count)
    {
        (_executable, _settings, _processes) = (executable, settings, new NodeProcess?[count]);
        var random = new Random();
        var voters = string.Join(
            ',',
            Ids.Take(ControllersMax).Select(id => $"{id}@127.0.0.1:{ControllerPortOf(id)}:{Core.Uuid.Random(random)}")
        );
        foreach (var id in Ids)
            RunToEnd([
                "format",
                "--cluster-id",
                $"bench-{port}",
                .. id <= ControllersMax ? ["--initial-controllers", voters] : Array.Empty<string>(),
                .. SettingsOf(id),
            ]);
        foreach (var id in Ids)
            Start(id);
    }

    public override int ProcessIdOf(int id) => _processes[id - 1]!.Id;

    private int ControllerPortOf(int id) => PortOf(id) + ControllerPortStep;

    private string[] SettingsOf(int id) =>
        [
            "--set",
            string.Create(CultureInfo.InvariantCulture, $"node.id={id}"),
            "--set",
            $"log.dirs={Directory}/{id}",
            "--set",
            string.Create(
                CultureInfo.InvariantCulture,
                $"listeners=PLAINTEXT://127.0.0.1:{PortOf(id)},CONTROLLER://127.0.0.1:{ControllerPortOf(id)}"
            ),
            "--set",
            "controller.listener.names=CONTROLLER",
            "--set",
            "group.initial.rebalance.delay.ms=0",
            "--set",
            string.Create(CultureInfo.InvariantCulture, $"default.replication.factor={_processes.Length}"),
            "--set",
            string.Create(CultureInfo.InvariantCulture, $"offsets.topic.replication.factor={_processes.Length}"),
            "--set",
            string.Create(CultureInfo.InvariantCulture, $"min.insync.replicas={(_processes.Length + 1) / 2}"),
            "--set",
            "controller.quorum.bootstrap.servers="
                + string.Join(
                    ',',
                    Ids.Take(ControllersMax)
                        .Select(other => string.Create(CultureInfo.InvariantCulture, $"127.0.0.1:{ControllerPortOf(other)}"))
                ),
            .. id > ControllersMax
                ? ["--set", "process.roles=broker", "--set", $"listeners=PLAINTEXT://127.0.0.1:{PortOf(id)}"]
                : Array.Empty<string>(),
            .. _settings.SelectMany(setting => new[] { "--set", setting.Replace("{id}", $"{id}", StringComparison.Ordinal) }),
        ];

    public override void Start(int id) => _processes[id - 1] = MeasuredProcess.Start(_executable, SettingsOf(id));

    public override void Kill(int id) => _processes[id - 1]!.StopAsync(Signals.Kill).GetAwaiter().GetResult();

    public override void Terminate(int id) => _processes[id - 1]!.StopAsync().GetAwaiter().GetResult();

    private void RunToEnd(string[] args) => new Tool(_executable, args).RunAsync().GetAwaiter().GetResult();

    public override ValueTask DisposeAsync()
    {
        foreach (var id in Ids.Where(id => _processes[id - 1] is { HasEnded: false }))
            Kill(id);
        System.IO.Directory.Delete(Directory, recursive: true);
        return default;
    }
}

/// <summary>One or three combined nodes of Apache Kafka, with the heap size of its own start script.</summary>
internal sealed class KafkaCluster : MeasuredCluster
{
    private readonly string _scripts;
    private readonly int _port;

    public KafkaCluster(string scripts, int port, int count = 3, params string[] settings)
        : base("Kafka", port, count)
    {
        (_scripts, _port) = (scripts, port);
        Run(["start", Directory, Text(count), .. settings]);
    }

    public override int ProcessIdOf(int id) =>
        int.Parse(File.ReadAllText(Path.Combine(Directory, Text(id), "pid")), CultureInfo.InvariantCulture);

    public override void Start(int id) => Run("restart", Directory, Text(id));

    public override void Kill(int id) => Run("kill", Directory, Text(id));

    public override void Terminate(int id) => Run("stop", Directory, Text(id));

    private void Run(params string[] args) => PeerScript.Run(Path.Combine(_scripts, "cluster"), _port, args);

    private static string Text(int number) => number.ToString(CultureInfo.InvariantCulture);

    public override ValueTask DisposeAsync()
    {
        Run("kill", Directory);
        System.IO.Directory.Delete(Directory, recursive: true);
        return default;
    }
}
