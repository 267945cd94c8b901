namespace LogCluster.Interop.Mixed;

/// <summary>
/// A node with one properties file and one data directory, which Kafka and LogCluster run in turn. It is both broker and controller.
/// Disposing kills it.
/// </summary>
internal sealed class MixedNode(int id, int port, string directory) : IAsyncDisposable
{
    private const string DirectoryIdKey = "directory.id=";

    private NodeProcess? _process;

    public int Id => id;

    /// <summary>The directory of another release of Kafka; null for the usual one.</summary>
    public string? KafkaHome { get; set; }

    /// <summary>The metadata.version to format with; null for the newest.</summary>
    public string? Release { get; init; }

    /// <summary>A command that starts the node, such as <c>env</c> with variables.</summary>
    public string[] Launcher { get; set; } = [];

    /// <summary>The program that was started last.</summary>
    public NodeProgram Program { get; private set; }

    public string Bootstrap => $"127.0.0.1:{port}";

    public string DataDirectory { get; } = Path.Combine(directory, "data");

    /// <summary>The id from the formatting of the node.</summary>
    public string DirectoryId =>
        File.ReadLines(Path.Combine(DataDirectory, "meta.properties"))
            .Single(line => line.StartsWith(DirectoryIdKey, StringComparison.Ordinal))[DirectoryIdKey.Length..];

    private string PropertiesFile => Path.Combine(directory, "server.properties");

    /// <summary>Writes the properties, and formats the data directory with Kafka's own tool.</summary>
    public async Task FormatAsync(string clusterId, string voters, int controllerPort)
    {
        await ConfigureAsync([
            "process.roles=broker,controller",
            $"node.id={id}",
            $"controller.quorum.voters={voters}",
            "controller.listener.names=CONTROLLER",
            "inter.broker.listener.name=PLAINTEXT",
            $"listeners=PLAINTEXT://127.0.0.1:{port},CONTROLLER://127.0.0.1:{controllerPort}",
            $"advertised.listeners=PLAINTEXT://127.0.0.1:{port}",
            "listener.security.protocol.map=PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT",
            $"log.dirs={DataDirectory}",
            "offsets.topic.replication.factor=3",
            "offsets.topic.num.partitions=3",
            "transaction.state.log.num.partitions=3",
            "default.replication.factor=3",
            "min.insync.replicas=2",
            "group.initial.rebalance.delay.ms=0",
        ]);
        await FormatAsync(clusterId);
    }

    /// <summary>Writes the properties for the next start.</summary>
    public Task ConfigureAsync(string[] settings)
    {
        Directory.CreateDirectory(directory);
        return File.WriteAllLinesAsync(PropertiesFile, settings);
    }

    public async Task FormatAsync(string clusterId)
    {
        var command = KafkaCommand(
            "storage",
            ["format", "-t", clusterId, "-c", PropertiesFile, .. Release is null ? Array.Empty<string>() : ["--release-version", Release]]
        );
        await new Tool(command[0], command[1..]).RunAsync();
    }

    /// <summary>Completes when the node is ready.</summary>
    public Task StartAsync(NodeProgram program)
    {
        _process?.Dispose();
        Program = program;
        _process = new NodeProcess([
            .. Launcher,
            .. program == NodeProgram.Kafka ? KafkaCommand("server", PropertiesFile) : [Executables.Server, "--config", PropertiesFile],
        ]);
        return _process.ReadyAsync();
    }

    private string[] KafkaCommand(string program, params string[] args) =>
        KafkaHome is null
            ? KafkaTools.NodeCommand(program, args)
            :
            [
                "env",
                "KAFKA_HEAP_OPTS=-Xmx256m",
                "JAVA_TOOL_OPTIONS=-XX:TieredStopAtLevel=1",
                $"KAFKA_HOME={KafkaHome}",
                KafkaTools.Script,
                program,
                .. args,
            ];

    /// <summary>Sends SIGTERM. The node must stop in time.</summary>
    public Task StopAsync() => _process!.StopAsync();

    public ValueTask DisposeAsync()
    {
        _process?.Dispose();
        return default;
    }
}

/// <summary>The program that runs a node of a mixed cluster.</summary>
internal enum NodeProgram
{
    LogCluster,
    Kafka,
}
