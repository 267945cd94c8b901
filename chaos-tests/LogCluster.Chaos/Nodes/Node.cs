using LogCluster.Chaos.Histories;

namespace LogCluster.Chaos.Nodes;

/// <summary>A combined node in a process of its own. Disposing kills it. Its output goes to <c>node.log</c> in its directory.</summary>
internal sealed class Node : IAsyncDisposable
{
    public const int Port = 9292;
    public const int AmqpPort = 9272;

    /// <summary>In a setting, it stands for the address of each node.</summary>
    public const string AddressMark = "{address}";

    /// <summary>In a setting, it stands for the id of each node.</summary>
    public const string IdMark = "{id}";
    public const int ControllerPort = 9293;

    private readonly Product _product;
    private readonly string _directory;
    private readonly string[] _settings;
    private readonly HistoryWriter _history;
    private readonly StreamWriter _log;
    private NodeProcess? _process;
    private volatile NodeProcess? _mayEnd;
    private volatile NodeProcess? _mustStop;

    /// <param name="host">Its number in the network and the history. It differs from the id only in a second cluster.</param>
    /// <param name="directory">For its output, its configuration, and the first log directory, which also has the metadata log.</param>
    /// <param name="secondDirectory">Another log directory, or null.</param>
    public Node(int id, int host, Product product, string directory, string? secondDirectory, string[] settings, HistoryWriter history)
    {
        (Id, Host, _product, _directory, _history) = (id, host, product, directory, history);
        var first = Path.Combine(directory, "data");
        LogDirectories = secondDirectory is null ? [first] : [first, secondDirectory];
        Directory.CreateDirectory(directory);
        Faults = new PreloadedFaults(Path.Combine(directory, "switches"));
        _log = new StreamWriter(Path.Combine(directory, "node.log")) { AutoFlush = true };
        _settings =
        [
            $"node.id={id}",
            "process.roles=broker,controller",
            $"log.dirs={string.Join(',', LogDirectories)}",
            $"listeners=PLAINTEXT://{Address}:{Port},CONTROLLER://{Controller}",
            "controller.listener.names=CONTROLLER",
            "listener.security.protocol.map=PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT",
            .. settings.Select(setting =>
                setting.Replace(AddressMark, Address, StringComparison.Ordinal).Replace(IdMark, $"{id}", StringComparison.Ordinal)
            ),
        ];
    }

    public int Id { get; }

    public int Host { get; }

    /// <summary>Receives each line of the node's output, on the thread that reads it.</summary>
    public Action<string>? OnLine { get; set; }

    public string Address => Network.AddressOf(Host);

    public string Controller => ControllerOf(Host);

    public IReadOnlyList<string> LogDirectories { get; }

    public PreloadedFaults Faults { get; }

    /// <summary>0 while it is down.</summary>
    public long ResidentBytes => _process is { HasEnded: false } process ? process.ResidentBytes : 0;

    public static string ControllerOf(int host) => $"{Network.AddressOf(host)}:{ControllerPort}";

    public override string ToString() => $"node {Host}";

    private string[] Prepare(string[] command) => [.. Network.Enter(Host), "env", .. Faults.Environment, .. command];

    /// <summary>
    /// A directory is formatted long before its node loses power, so the disk has all of it by then. Apache Kafka does not flush it.
    /// </summary>
    public async Task FormatAsync(params string[] options)
    {
        Directory.CreateDirectory(LogDirectories[0]);
        foreach (
            var command in new[]
            {
                Prepare(_product.Format(_directory, _settings, options)),
                Prepare(["sync", "--file-system", LogDirectories[0]]),
            }
        )
            await new Tool(command[0], command[1..]).RunAsync();
    }

    /// <summary>Completes when the node is ready, which needs a majority of the controllers.</summary>
    public Task StartAsync()
    {
        NodeProcess? process = null;
        process = new NodeProcess(Prepare(_product.Serve(_directory, _settings)), line => Log(process, line));
        _process = process;
        _ = WatchAsync(process);
        return process.ReadyAsync();
    }

    /// <param name="process">Null for a line that comes while the process is being created.</param>
    private void Log(NodeProcess? process, string line)
    {
        lock (_log)
            _log.WriteLine(line);
        OnLine?.Invoke(line);
        if (line.Contains("Unexpected failure", StringComparison.Ordinal) && (process is null || _mayEnd != process))
            _history.Add(new FailureReported(Host, HistoryWriter.NowMs, line));
    }

    private async Task WatchAsync(NodeProcess process)
    {
        var exitCode = await process.Ended;
        if (_mayEnd != process && !(_mustStop == process && exitCode == _product.StopExitCode))
            _history.Add(new NodeEnded(Host, HistoryWriter.NowMs, exitCode));
    }

    /// <summary>The directories of its replicas of a topic's partitions.</summary>
    public IEnumerable<string> ReplicasOf(string topic) =>
        LogDirectories
            .SelectMany(directory => Directory.GetDirectories(directory, $"{topic}-*"))
            .Where(replica => int.TryParse(Path.GetFileName(replica)[(topic.Length + 1)..], out _));

    /// <summary>Until its next start, the node may end by itself and report failures.</summary>
    public void AllowEnd() => _mayEnd = _process;

    public Task KillAsync()
    {
        AllowEnd();
        return EndAsync(Signals.Kill);
    }

    /// <summary>Stops the node with SIGTERM. It must not fail then.</summary>
    public Task TerminateAsync()
    {
        _mustStop = _process;
        return EndAsync(Signals.Terminate);
    }

    public void Pause() => Signals.Send(_process!.Id, Signals.Pause);

    public void Resume() => Signals.Send(_process!.Id, Signals.Resume);

    private async Task EndAsync(int signal)
    {
        if (_process is { HasEnded: false } process)
            await process.StopAsync(signal).WaitAsync(Wait.DefaultTimeout);
    }

    public async ValueTask DisposeAsync()
    {
        await KillAsync();
        _process?.Dispose();
        lock (_log)
            _log.Dispose();
    }
}
