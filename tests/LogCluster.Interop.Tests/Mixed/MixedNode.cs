using System.Diagnostics;
using LogCluster.Interop.Brokers;
using LogCluster.Interop.Processes;

namespace LogCluster.Interop.Mixed;

/// <summary>
/// A node with one properties file and one data directory, which Kafka and LogCluster run in turn. It is both broker and controller.
/// Disposing kills it.
/// </summary>
internal sealed class MixedNode(int id, int port, string directory) : IAsyncDisposable
{
    private static readonly TimeSpan StartPatience = TimeSpan.FromMinutes(3);
    private const string DirectoryIdKey = "directory.id=";

    private static readonly TimeSpan StopPatience = TimeSpan.FromMinutes(2);

    private readonly List<string> _lines = [];
    private Process? _process;

    public int Id => id;

    /// <summary>The script that runs the programs of another release of Kafka; null for the usual one.</summary>
    public string? KafkaScript { get; set; }

    /// <summary>The metadata.version to format with; null for the newest.</summary>
    public string? Release { get; init; }

    public string Bootstrap => $"127.0.0.1:{port}";

    public string DataDirectory { get; } = Path.Combine(directory, "data");

    /// <summary>The id from the formatting of the node.</summary>
    public string DirectoryId =>
        File.ReadLines(Path.Combine(DataDirectory, "meta.properties"))
            .Single(line => line.StartsWith(DirectoryIdKey, StringComparison.Ordinal))[DirectoryIdKey.Length..];

    private string PropertiesFile => Path.Combine(directory, "server.properties");

    /// <summary>Writes the properties, and formats the data directory with Kafka's own program.</summary>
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
    public async Task StartAsync(NodeProgram program)
    {
        var ready = new TaskCompletionSource(TaskCreationOptions.RunContinuationsAsynchronously);
        var sign = program == NodeProgram.Kafka ? "Kafka Server started" : " is ready on ";
        _process = Process.Start(StartInfo(program))!;
        _process.OutputDataReceived += (_, line) => Add(line.Data, sign, ready);
        _process.ErrorDataReceived += (_, line) => Add(line.Data, sign, ready);
        _process.BeginOutputReadLine();
        _process.BeginErrorReadLine();
        var first = await Task.WhenAny(ready.Task, _process.WaitForExitAsync(), Task.Delay(StartPatience));
        Assert.True(first == ready.Task, $"node {id} did not become ready as {program}:\n{string.Join('\n', LastLines)}");
    }

    private string[] KafkaCommand(string program, params string[] args) =>
        KafkaScript is null
            ? KafkaTools.NodeCommand(program, args)
            : ["env", "JAVA_TOOL_OPTIONS=-XX:TieredStopAtLevel=1", KafkaScript, program, .. args];

    private ProcessStartInfo StartInfo(NodeProgram program)
    {
        var command =
            program == NodeProgram.Kafka ? KafkaCommand("server", PropertiesFile) : [Executables.Server, "--config", PropertiesFile];
        var start = new ProcessStartInfo(command[0], command[1..])
        {
            UseShellExecute = false,
            RedirectStandardOutput = true,
            RedirectStandardError = true,
        };
        start.Environment["KAFKA_HEAP_OPTS"] = "-Xmx256m";
        return start;
    }

    /// <summary>Sends SIGTERM. The node must stop cleanly in time.</summary>
    public async Task StopAsync()
    {
        Signals.Send(_process!.Id, Signals.Terminate);
        await Task.WhenAny(_process.WaitForExitAsync(), Task.Delay(StopPatience));
        Assert.True(_process.HasExited, $"node {id} did not stop:\n{string.Join('\n', LastLines)}");
        _process.Dispose();
        _process = null;
    }

    private IEnumerable<string> LastLines
    {
        get
        {
            lock (_lines)
                return [.. _lines.TakeLast(20)];
        }
    }

    private void Add(string? line, string sign, TaskCompletionSource ready)
    {
        if (line is null)
            return;
        lock (_lines)
            _lines.Add(line);
        if (line.Contains(sign, StringComparison.Ordinal))
            ready.TrySetResult();
    }

    public async ValueTask DisposeAsync()
    {
        if (_process is null)
            return;
        if (!_process.HasExited)
        {
            _process.Kill(entireProcessTree: true);
            await _process.WaitForExitAsync();
        }

        _process.Dispose();
    }
}

/// <summary>The program that runs a node of a mixed cluster.</summary>
internal enum NodeProgram
{
    LogCluster,
    Kafka,
}
