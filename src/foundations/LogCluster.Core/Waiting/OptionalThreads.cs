// Only the edges call this: the real disk and the program.
#pragma warning disable RS0030
namespace LogCluster.Core.Waiting;

/// <summary>Starts helper threads on a best-effort basis, because the host may have reached its thread limit.</summary>
public static class OptionalThreads
{
    /// <summary>
    /// Starts up to <c>countMax</c> threads that run <paramref name="work"/>, and returns them. The host's thread limit may allow fewer, or
    /// none.
    /// </summary>
    public static IReadOnlyList<Thread> Start(int countMax, string name, ThreadStart work)
    {
        var threads = new List<Thread>();
        try
        {
            while (threads.Count < countMax)
            {
                var thread = new Thread(work) { Name = name, IsBackground = true };
                thread.Start();
                threads.Add(thread);
            }
        }
        catch (Exception e) when (e is OutOfMemoryException or ThreadStartException)
        {
            // The runtime reports a limit of threads in this way.
        }

        return threads;
    }
}
