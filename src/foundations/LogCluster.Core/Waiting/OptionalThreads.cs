// Only the edges call this: the real disk and the program.
#pragma warning disable RS0030
namespace LogCluster.Core.Waiting;

/// <summary>Starts threads that their caller can do without, because the host may allow no more.</summary>
public static class OptionalThreads
{
    /// <summary>Returns the threads that run <paramref name="work"/>: as many as the host allows, perhaps none.</summary>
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
