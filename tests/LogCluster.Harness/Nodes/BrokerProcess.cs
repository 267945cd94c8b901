using System.Diagnostics;
using System.Text.RegularExpressions;

namespace LogCluster.Harness.Nodes;

/// <summary>
/// A node of LogCluster that keeps its port and its data through restarts. Disposing kills it, and deletes the data. Only
/// <see cref="Lines"/> is thread-safe.
/// </summary>
public sealed partial class BrokerProcess : IBrokers
{
    private const string DirectoryIdKey = "directory.id=";

    private readonly string[] _settings;
    private readonly List<string> _lines = [];
    private string[] _through = [];
    private NodeProcess? _process;

    private BrokerProcess(string dataDirectory, string[] settings)
    {
        DataDirectory = dataDirectory;
        _settings = settings;
    }

    public string DataDirectory { get; }

    /// <summary>The program of the next start; an upgrade changes it.</summary>
    public string Executable { get; set; } = Executables.Server;

    public string Host { get; private set; } = "127.0.0.1";

    /// <summary>Stays the same after a restart.</summary>
    public int Port { get; private set; }

    public string Bootstrap => $"127.0.0.1:{Port}";

    public short ReplicationFactor => 1;

    public int ProcessId => _process!.Id;

    public bool HasEnded => _process?.HasEnded ?? true;

    /// <summary>The lines that the node has printed on both outputs.</summary>
    public string[] Lines
    {
        get
        {
            lock (_lines)
                return [.. _lines];
        }
    }

    /// <summary>Starts a node in a new data directory, with <c>--set</c> for each of <paramref name="settings"/>.</summary>
    public static async Task<BrokerProcess> StartAsync(params string[] settings)
    {
        var broker = Create(settings);
        await broker.StartAgainAsync();
        return broker;
    }

    /// <summary>A node with a new data directory, which is not started yet.</summary>
    public static BrokerProcess Create(params string[] settings) =>
        new(Directory.CreateTempSubdirectory("logcluster-interop-").FullName, settings) { Port = Ports.Free() };

    /// <summary>A node that is not started yet. The command gives it other limits or variables, as <c>prlimit</c> does.</summary>
    public static BrokerProcess CreateThrough(string[] command, params string[] settings) =>
        new(Directory.CreateTempSubdirectory("logcluster-interop-").FullName, settings) { Port = Ports.Free(), _through = command };

    /// <summary>The same stopped node with other settings.</summary>
    public BrokerProcess With(params string[] settings)
    {
        _process?.Dispose();
        return new BrokerProcess(DataDirectory, settings)
        {
            Port = Port,
            Executable = Executable,
            _through = _through,
        };
    }

    /// <summary>Runs <c>logcluster format</c> with the settings of the node, and returns the id of its directory.</summary>
    public async Task<string> FormatAsync(string clusterId, params string[] options)
    {
        await RunOfflineAsync(["format", "--cluster-id", clusterId, .. options]);
        var line = (await File.ReadAllLinesAsync(Path.Combine(DataDirectory, "meta.properties"))).Single(line =>
            line.StartsWith(DirectoryIdKey, StringComparison.Ordinal)
        );
        return line[DirectoryIdKey.Length..];
    }

    /// <summary>Runs a command of <c>logcluster</c> with the settings of the stopped node, and returns its output.</summary>
    public Task<string> RunOfflineAsync(params string[] command) =>
        new Tool(Executable, [.. command, .. NodeProcess.Set(Settings)]).OutputAsync();

    private string[] Settings =>
        [
            $"listeners=PLAINTEXT://{Host}:{Port}",
            $"log.dirs={DataDirectory}",
            .. _settings.Select(setting => setting.Replace("{data}", DataDirectory, StringComparison.Ordinal)),
        ];

    /// <summary>Starts a stopped node with the same port and data. Completes when it prints that it is ready.</summary>
    public async Task StartAgainAsync()
    {
        var line = await Launch();
        if (ReadyLine().Match(line) is not { Success: true } match)
            throw new InvalidOperationException($"The node is ready, but its line has an unknown form: {line}");
        Host = match.Groups["host"].Value;
        Port = int.Parse(match.Groups["port"].Value);
    }

    /// <summary>Starts the process without waiting. The task has the line by which the node says that it is ready.</summary>
    public Task<string> Launch()
    {
        _process?.Dispose();
        _process = new NodeProcess([.. _through, Executable, .. NodeProcess.Set(Settings)], Add);
        return _process.ReadyAsync();
    }

    /// <summary>Sends SIGTERM or another signal. Returns the exit code and the time that the stop took.</summary>
    public async Task<(int ExitCode, TimeSpan Took)> TerminateAsync(int signal = Signals.Terminate)
    {
        var clock = Stopwatch.StartNew();
        var exitCode = await _process!.StopAsync(signal);
        return (exitCode, clock.Elapsed);
    }

    /// <summary>Waits until the node exits by itself, and returns its exit code.</summary>
    public Task<int> EndAsync() => _process!.EndAsync();

    /// <summary>Sends SIGSTOP. Returns when the node has stopped.</summary>
    public void Pause() => Signals.PauseAndWait(ProcessId);

    /// <summary>Sends SIGCONT.</summary>
    public void Resume() => Signals.Send(ProcessId, Signals.Resume);

    /// <summary>Sends SIGKILL.</summary>
    public Task KillAsync() => _process!.StopAsync(Signals.Kill);

    public async Task RestartAsync(bool killed)
    {
        if (killed)
            await KillAsync();
        else if (await _process!.StopAsync() is not 0 and var exitCode)
            throw new InvalidOperationException($"The node stopped with code {exitCode}:\n{_process.LastLines}");
        await StartAgainAsync();
    }

    public async ValueTask DisposeAsync()
    {
        if (!HasEnded)
            await KillAsync();
        _process?.Dispose();
        Directory.Delete(DataDirectory, recursive: true);
    }

    private void Add(string line)
    {
        lock (_lines)
            _lines.Add(line);
    }

    [GeneratedRegex(
        @"^LogCluster \S+ is ready on \w+://(?<host>\S+):(?<port>\d+)(, \S+)* \(node \d+, data in \S+\)$",
        RegexOptions.ExplicitCapture
    )]
    public static partial Regex ReadyLine();
}
