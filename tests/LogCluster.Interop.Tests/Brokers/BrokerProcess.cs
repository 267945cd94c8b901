using System.Diagnostics;
using System.Net;
using System.Net.Sockets;
using System.Text.RegularExpressions;
using LogCluster.Interop.Processes;

namespace LogCluster.Interop.Brokers;

/// <summary>
/// The process of a node. Disposing kills it, and deletes the data directory if this class created it. Only <see cref="Lines"/> is
/// thread-safe.
/// </summary>
internal sealed partial class BrokerProcess : IBrokers
{
    private static readonly Queue<int> ReservedPorts = new();
    private static readonly TimeSpan StartPatience = TimeSpan.FromSeconds(60);

    private const string DirectoryIdKey = "directory.id=";
    private const int PortMin = 12_000;
    private const int PortMax = 32_000;
    private const int ReservedPortsMax = 256;

    private readonly string[] _settings;
    private readonly List<string> _lines = [];
    private string[] _through = [];
    private Process? _process;

    private BrokerProcess(string dataDirectory, string[] settings)
    {
        DataDirectory = dataDirectory;
        _settings = settings;
    }

    public string DataDirectory { get; }

    public string Host { get; private set; } = "127.0.0.1";

    /// <summary>Stays the same after a restart.</summary>
    public int Port { get; private set; }

    public string Bootstrap => $"127.0.0.1:{Port}";

    public short ReplicationFactor => 1;

    public int ProcessId => _process!.Id;

    public bool HasEnded => _process?.HasExited ?? true;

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
        new(Directory.CreateTempSubdirectory("logcluster-interop-").FullName, settings) { Port = FreePort() };

    /// <summary>The same, but a command runs the node with other limits or variables, such as <c>prlimit --nofile=1024</c>.</summary>
    public static BrokerProcess CreateThrough(string[] command, params string[] settings) =>
        new(Directory.CreateTempSubdirectory("logcluster-interop-").FullName, settings) { Port = FreePort(), _through = command };

    /// <summary>The same stopped node with other settings.</summary>
    public BrokerProcess With(params string[] settings)
    {
        _process?.Dispose();
        return new BrokerProcess(DataDirectory, settings) { Port = Port };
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
    public async Task<string> RunOfflineAsync(params string[] command)
    {
        var done = await Command.RunAsync([.. command, .. Settings.SelectMany(setting => new[] { "--set", setting })]);
        Assert.True(done.ExitCode == 0, done.Errors);
        return done.Output;
    }

    private string[] Settings =>
        [
            $"listeners=PLAINTEXT://{Host}:{Port}",
            $"log.dirs={DataDirectory}",
            .. _settings.Select(setting => setting.Replace("{data}", DataDirectory, StringComparison.Ordinal)),
        ];

    /// <summary>
    /// A port below the range for outgoing connections. Otherwise a client that reconnects while the node is down could get the node's own
    /// port, connect to itself, and keep the node from listening.
    /// </summary>
    public static int FreePort()
    {
        while (true)
        {
            var port = Random.Shared.Next(PortMin, PortMax);
            if (!Reserve(port))
                continue;
            try
            {
                using var probe = new TcpListener(IPAddress.Loopback, port);
                probe.Start();
                return port;
            }
            catch (SocketException)
            {
                // Another program uses it.
            }
        }
    }

    /// <summary>False for a port that was given out a moment ago: the node that got it may not listen yet.</summary>
    private static bool Reserve(int port)
    {
        lock (ReservedPorts)
        {
            if (ReservedPorts.Contains(port))
                return false;
            ReservedPorts.Enqueue(port);
            if (ReservedPorts.Count > ReservedPortsMax)
                ReservedPorts.Dequeue();
            return true;
        }
    }

    /// <summary>Starts a stopped node with the same port and data. Completes when it prints that it is ready.</summary>
    public async Task StartAgainAsync()
    {
        var ready = Launch();
        var started = await Task.WhenAny(ready, _process!.WaitForExitAsync(), Task.Delay(StartPatience));
        var state = _process.HasExited ? $"ended with code {_process.ExitCode}" : "still runs";
        Assert.True(started == ready, $"the node did not become ready, and {state}:\n{string.Join('\n', Lines)}");
        var match = await ready;
        Host = match.Groups["host"].Value;
        Port = int.Parse(match.Groups["port"].Value);
    }

    /// <summary>Starts the process without waiting. The task completes when the node prints that it is ready.</summary>
    public Task<Match> Launch()
    {
        var ready = new TaskCompletionSource<Match>(TaskCreationOptions.RunContinuationsAsynchronously);
        _process?.Dispose();
        _process = Process.Start(Command.StartInfo(Settings, _through))!;
        _process.OutputDataReceived += (_, line) => Add(line.Data, ready);
        _process.ErrorDataReceived += (_, line) => Add(line.Data, ready);
        _process.BeginOutputReadLine();
        _process.BeginErrorReadLine();
        return ready.Task;
    }

    /// <summary>Sends SIGTERM or another signal. Returns the exit code and the time that the stop took.</summary>
    public async Task<(int ExitCode, TimeSpan Took)> TerminateAsync(int signal = Signals.Terminate)
    {
        var clock = Stopwatch.StartNew();
        Signals.Send(ProcessId, signal);
        await _process!.WaitForExitAsync();
        return (_process.ExitCode, clock.Elapsed);
    }

    /// <summary>Waits until the node exits by itself, and returns its exit code.</summary>
    public async Task<int> EndAsync()
    {
        await _process!.WaitForExitAsync().WaitAsync(StartPatience);
        return _process.ExitCode;
    }

    /// <summary>Sends SIGSTOP, so that the node stands still.</summary>
    public void Pause() => Signals.Send(ProcessId, Signals.Pause);

    /// <summary>Sends SIGCONT.</summary>
    public void Resume() => Signals.Send(ProcessId, Signals.Resume);

    /// <summary>Sends SIGKILL.</summary>
    public async Task KillAsync()
    {
        Signals.Send(ProcessId, Signals.Kill);
        await _process!.WaitForExitAsync();
    }

    public async Task RestartAsync(bool killed)
    {
        if (killed)
            await KillAsync();
        else
            Assert.Equal(0, (await TerminateAsync()).ExitCode);
        await StartAgainAsync();
    }

    public async ValueTask DisposeAsync()
    {
        if (!HasEnded)
            await KillAsync();
        _process?.Dispose();
        Directory.Delete(DataDirectory, recursive: true);
    }

    private void Add(string? line, TaskCompletionSource<Match> ready)
    {
        if (line is null)
            return;
        lock (_lines)
            _lines.Add(line);
        if (ReadyLine().Match(line) is { Success: true } match)
            ready.TrySetResult(match);
    }

    [GeneratedRegex(
        @"^LogCluster \S+ is ready on \w+://(?<host>\S+):(?<port>\d+)(, \S+)* \(node \d+, data in \S+\)$",
        RegexOptions.ExplicitCapture
    )]
    public static partial Regex ReadyLine();
}
