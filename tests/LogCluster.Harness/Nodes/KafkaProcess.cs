namespace LogCluster.Harness.Nodes;

/// <summary>The process of an Apache Kafka node, with a small heap. Disposing kills it. Not thread-safe.</summary>
public sealed class KafkaProcess : IAsyncDisposable
{
    private readonly string _directory = Directory.CreateTempSubdirectory("logcluster-kafka-").FullName;
    private NodeProcess? _process;

    private KafkaProcess(int id, string? data) => (Id, DataDirectory) = (id, data ?? Path.Combine(_directory, "data"));

    public int Id { get; }

    public int Port { get; } = Ports.Free();

    public int ControllerPort { get; } = Ports.Free();

    public string Bootstrap => $"127.0.0.1:{Port}";

    public string Controller => $"127.0.0.1:{ControllerPort}";

    public string DataDirectory { get; }

    private string Properties => Path.Combine(_directory, "server.properties");

    /// <summary>A node in <paramref name="data"/> or a new directory, which is not formatted and started yet.</summary>
    public static KafkaProcess Create(int id, string? data = null) => new(id, data);

    /// <summary>
    /// Writes the properties file. <paramref name="roles"/> is process.roles, and <paramref name="controllers"/> is
    /// controller.quorum.bootstrap.servers.
    /// </summary>
    public Task ConfigureAsync(string roles, string controllers, params string[] settings)
    {
        var (isBroker, isController) = (
            roles.Contains("broker", StringComparison.Ordinal),
            roles.Contains("controller", StringComparison.Ordinal)
        );
        string[] listeners =
        [
            .. isBroker ? [$"PLAINTEXT://{Bootstrap}"] : Array.Empty<string>(),
            .. isController ? [$"CONTROLLER://{Controller}"] : Array.Empty<string>(),
        ];
        return File.WriteAllLinesAsync(
            Properties,
            [
                $"process.roles={roles}",
                $"node.id={Id}",
                $"controller.quorum.bootstrap.servers={controllers}",
                "controller.listener.names=CONTROLLER",
                $"listeners={string.Join(',', listeners)}",
                $"advertised.listeners={string.Join(',', listeners)}",
                "listener.security.protocol.map=PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT",
                $"log.dirs={DataDirectory}",
                "default.replication.factor=3",
                "offsets.topic.replication.factor=3",
                "min.insync.replicas=2",
                .. settings,
            ]
        );
    }

    /// <summary>Runs <c>kafka-storage format</c>. </summary>
    public Task FormatAsync(string clusterId, params string[] options) =>
        KafkaTools.Run("storage", ["format", "-t", clusterId, "-c", Properties, .. options]).RunAsync();

    /// <summary>Starts or restarts the node. Completes when it is ready.</summary>
    public Task StartAsync()
    {
        _process?.Dispose();
        _process = new NodeProcess(KafkaTools.NodeCommand("server", Properties));
        return _process.ReadyAsync();
    }

    /// <summary>Sends SIGSTOP. Returns when the node has stopped.</summary>
    public void Pause() => Signals.PauseAndWait(_process!.Id);

    /// <summary>Sends SIGCONT.</summary>
    public void Resume() => Signals.Send(_process!.Id, Signals.Resume);

    /// <summary>Sends SIGTERM. Completes when the process has ended.</summary>
    public Task TerminateAsync() => _process!.StopAsync();

    public Task KillAsync() => _process!.StopAsync(Signals.Kill);

    public ValueTask DisposeAsync()
    {
        _process?.Dispose();
        Directory.Delete(_directory, recursive: true);
        return default;
    }
}
