using System.Collections.Concurrent;
using System.Diagnostics;

namespace LogCluster.LoadGenerator;

/// <summary>
/// Starts a measured node in a session of its own, as Kafka's script does. Linux shares the processors among sessions first. In the
/// clients' session, the node's one busy thread would compete with hundreds of client threads.
/// </summary>
internal static class NodeProcess
{
    private static readonly ConcurrentDictionary<int, Process> Running = new();

    // Ctrl+C does not reach other sessions.
    static NodeProcess() =>
        Console.CancelKeyPress += (_, _) =>
        {
            foreach (var process in Running.Values)
                process.Kill();
        };

    /// <summary>Drops the output of the process.</summary>
    public static Process Start(string executable, params string[] args)
    {
        var start = new ProcessStartInfo("setsid", [executable, .. args])
        {
            UseShellExecute = false,
            RedirectStandardOutput = true,
            RedirectStandardError = true,
        };
        var process = Process.Start(start)!;
        var id = process.Id;
        Running[id] = process;
        process.Exited += (_, _) => Running.TryRemove(id, out _);
        process.EnableRaisingEvents = true;
        process.BeginOutputReadLine();
        process.BeginErrorReadLine();
        return process;
    }
}
