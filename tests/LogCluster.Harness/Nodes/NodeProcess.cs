using System.Diagnostics;

namespace LogCluster.Harness.Nodes;

/// <summary>
/// One run of a node, of LogCluster or of Apache Kafka: it starts when it is created, and disposing kills it. All tests and benchmarks
/// start their nodes through this class. Thread-safe.
/// </summary>
public sealed class NodeProcess : IDisposable
{
    private const int LastLinesMax = 100;

    /// <summary>LogCluster prints the first text when it is ready, and Kafka the second.</summary>
    private static readonly string[] ReadyTexts = [" is ready on ", "Kafka Server started"];

    private readonly TaskCompletionSource<string> _ready = new(TaskCreationOptions.RunContinuationsAsynchronously);
    private readonly Queue<string> _lastLines = new();
    private readonly Action<string>? _onLine;
    private readonly Process _process;

    /// <param name="command">The program and its arguments.</param>
    /// <param name="onLine">Gets each line of both outputs, one at a time.</param>
    /// <param name="directory">The working directory; by default that of the tests.</param>
    public NodeProcess(string[] command, Action<string>? onLine = null, string directory = "")
    {
        _onLine = onLine;
        _process = Process.Start(
            new ProcessStartInfo(command[0], command[1..])
            {
                UseShellExecute = false,
                WorkingDirectory = directory,
                RedirectStandardOutput = true,
                RedirectStandardError = true,
            }
        )!;
        Id = _process.Id;
        _process.OutputDataReceived += (_, line) => Add(line.Data);
        _process.ErrorDataReceived += (_, line) => Add(line.Data);
        _process.BeginOutputReadLine();
        _process.BeginErrorReadLine();
        Ended = Task.Run(async () =>
        {
            await _process.WaitForExitAsync();
            return _process.ExitCode;
        });
    }

    public int Id { get; }

    /// <summary>Has the exit code when the process has ended and all its output is read.</summary>
    public Task<int> Ended { get; }

    public bool HasEnded => Ended.IsCompleted || _process.HasExited;

    /// <summary>The end of the output, for the message of a failure.</summary>
    public string LastLines
    {
        get
        {
            lock (_lastLines)
                return string.Join('\n', _lastLines);
        }
    }

    public long ResidentBytes
    {
        get
        {
            _process.Refresh();
            return _process.WorkingSet64;
        }
    }

    /// <summary>The arguments that give these settings, each KEY=VALUE, to <c>logcluster</c>.</summary>
    public static string[] Set(IEnumerable<string> settings) => [.. settings.SelectMany(setting => new[] { "--set", setting })];

    /// <summary>Returns the line by which the node says that it is ready. Throws if it ends before.</summary>
    public async Task<string> ReadyAsync()
    {
        await AwaitAsync(Task.WhenAny(_ready.Task, Ended), "did not become ready");
        if (!_ready.Task.IsCompleted)
            throw new InvalidOperationException($"The node ended with code {await Ended} before it was ready:\n{LastLines}");
        return await _ready.Task;
    }

    public void Signal(int signal) => Signals.Send(Id, signal);

    /// <summary>Sends a signal that ends the node, and returns its exit code.</summary>
    public Task<int> StopAsync(int signal = Signals.Terminate)
    {
        Signal(signal);
        return EndAsync();
    }

    /// <summary>Waits until the node ends, and returns its exit code.</summary>
    public async Task<int> EndAsync()
    {
        await AwaitAsync(Ended, "did not end");
        return await Ended;
    }

    public void Dispose()
    {
        if (!HasEnded)
            _process.Kill(entireProcessTree: true);
        Ended.Wait(Wait.DefaultTimeout);
        _process.Dispose();
    }

    private async Task AwaitAsync(Task task, string otherwise)
    {
        try
        {
            await task.WaitAsync(Wait.LongTimeout);
        }
        catch (TimeoutException e)
        {
            throw new TimeoutException($"The node {otherwise}:\n{LastLines}", e);
        }
    }

    private void Add(string? line)
    {
        if (line is null)
            return;
        lock (_lastLines)
        {
            _lastLines.Enqueue(line);
            if (_lastLines.Count > LastLinesMax)
                _lastLines.Dequeue();
            _onLine?.Invoke(line);
        }

        if (!_ready.Task.IsCompleted && Array.Exists(ReadyTexts, line.Contains))
            _ready.TrySetResult(line);
    }
}
