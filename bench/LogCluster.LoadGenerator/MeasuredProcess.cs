using System.Collections.Concurrent;

namespace LogCluster.LoadGenerator;

/// <summary>
/// Starts a measured node in a session of its own, as Kafka's script does. Linux shares the processors among sessions first. In the
/// clients' session, the node's one busy thread would compete with hundreds of client threads.
/// </summary>
internal static class MeasuredProcess
{
    private static readonly ConcurrentQueue<NodeProcess> Started = new();

    // Ctrl+C does not reach other sessions.
    static MeasuredProcess() =>
        Console.CancelKeyPress += (_, _) =>
        {
            foreach (var process in Started.Where(process => !process.HasEnded))
                Signals.TrySend(process.Id, Signals.Kill);
        };

    public static NodeProcess Start(string executable, params string[] args)
    {
        var process = new NodeProcess(["setsid", executable, .. args]);
        Started.Enqueue(process);
        return process;
    }
}
