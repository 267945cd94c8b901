using System.Collections.Concurrent;

namespace LogCluster.Harness.Nodes;

/// <summary>A line of the shell that runs logcluster until Ctrl-C, in its own process group as on a terminal. Disposing kills it.</summary>
public sealed class RunningNodes : IDisposable
{
    private readonly ConcurrentQueue<string> _unread = new();
    private readonly NodeProcess _process;
    private readonly string _line;

    public RunningNodes(string directory, string line)
    {
        _line = line;
        _process = new NodeProcess(
            ["setsid", "env", "--default-signal=INT", "bash", "-c", $"logcluster() {{ exec '{Executables.Server}' \"$@\" 2>&1; }}; {line}"],
            _unread.Enqueue,
            directory
        );
    }

    /// <summary>The end of what the program has printed.</summary>
    public string Output => _process.LastLines;

    /// <summary>A value for <c>--port</c> with free ports for three nodes, their controllers and their consoles.</summary>
    public static int FreePorts() =>
        Ports.Free(
            from port in (int[])[9092, 9192, 9292, 8081, 9876, 9886, 10911]
            from node in Enumerable.Range(0, 3)
            select port + node - 9092
        );

    /// <summary>Returns the next line that has this text, or null if the program ends without one.</summary>
    public async Task<string?> FindAsync(string text)
    {
        while (true)
        {
            await Wait.UntilAsync(() => !_unread.IsEmpty || _process.Ended.IsCompleted, () => Output, Wait.LongTimeout, $"'{text}'");
            if (!_unread.TryDequeue(out var printed))
                return null;
            if (printed.Contains(text, StringComparison.Ordinal))
                return printed;
        }
    }

    public async Task<string> ExpectAsync(string text) =>
        await FindAsync(text) ?? throw new InvalidOperationException($"{_line} did not print '{text}':\n{Output}");

    public void PressControlC() => Signals.Send(-_process.Id, Signals.Interrupt);

    /// <summary>Signals only the first process, as a supervisor does.</summary>
    public void Terminate() => _process.Signal(Signals.Terminate);

    /// <summary>Returns the exit code, and checks that no process of the group is left.</summary>
    public async Task<int> EndAsync()
    {
        var exitCode = await _process.EndAsync();
        if (Signals.TrySend(-_process.Id, Signals.Kill))
            throw new InvalidOperationException($"{_line} left a process behind.");
        return exitCode;
    }

    public void Dispose() => _process.Dispose();
}
