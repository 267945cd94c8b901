using System.Diagnostics;
using System.Net.NetworkInformation;
using LogCluster.Interop.Brokers;
using LogCluster.Interop.Processes;

namespace LogCluster.Server.Tests;

/// <summary>A line of the shell that runs logcluster until Ctrl-C, in its own process group as on a terminal. Disposing kills it.</summary>
internal sealed class RunningNodes(string directory, string line) : IDisposable
{
    private const int InterruptSignal = 2;

    private static readonly TimeSpan Patience = TimeSpan.FromMinutes(2);

    private readonly Process _process = Process.Start(
        new ProcessStartInfo(
            "setsid",
            ["env", "--default-signal=INT", "bash", "-c", $"logcluster() {{ exec '{Executables.Server}' \"$@\" 2>&1; }}; {line}"]
        )
        {
            UseShellExecute = false,
            WorkingDirectory = directory,
            RedirectStandardOutput = true,
        }
    )!;

    public string Output { get; private set; } = "";

    /// <summary>A value for <c>--port</c> with free ports for all nodes and their controllers, below those of other tests.</summary>
    public static int FreePorts()
    {
        var used = IPGlobalProperties.GetIPGlobalProperties().GetActiveTcpListeners();
        return Enumerable.Range(10_000, 1_800).Shuffle().First(port => !used.Any(listener => listener.Port - port is >= 0 and < 110));
    }

    /// <summary>Returns the next line that has this text, or null if the program ends without one.</summary>
    public async Task<string?> FindAsync(string text)
    {
        while (await _process.StandardOutput.ReadLineAsync().WaitAsync(Patience) is { } printed)
        {
            Output += $"{printed}\n";
            if (printed.Contains(text, StringComparison.Ordinal))
                return printed;
        }

        return null;
    }

    public async Task<string> ExpectAsync(string text) =>
        await FindAsync(text) ?? throw new InvalidOperationException($"{line} did not print '{text}':\n{Output}");

    public void PressControlC() => Signals.Send(-_process.Id, InterruptSignal);

    /// <summary>Signals only the first process, as a supervisor does.</summary>
    public void Terminate() => Signals.Send(_process.Id, Signals.Terminate);

    /// <summary>Returns the exit code, and checks that no process of the group is left.</summary>
    public async Task<int> EndAsync()
    {
        Output += await _process.StandardOutput.ReadToEndAsync().WaitAsync(Patience);
        await _process.WaitForExitAsync();
        Assert.Throws<InvalidOperationException>(() => Signals.Send(-_process.Id, Signals.Kill));
        return _process.ExitCode;
    }

    public void Dispose()
    {
        _process.Kill(entireProcessTree: true);
        _process.Dispose();
    }
}
