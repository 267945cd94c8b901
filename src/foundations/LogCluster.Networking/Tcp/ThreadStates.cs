using System.Collections.Concurrent;

namespace LogCluster.Networking.Tcp;

/// <summary>Asks the kernel whether some threads sleep. A thread that computes, or waits for a processor, does not. Thread-safe.</summary>
internal sealed class ThreadStates
{
    private readonly ConcurrentDictionary<int, string> _files = new();

    public void AddCurrent() => _files[Environment.CurrentManagedThreadId] = $"/proc/self/task/{LinuxCalls.ThreadId()}/stat";

    public void RemoveCurrent() => _files.TryRemove(Environment.CurrentManagedThreadId, out _);

    /// <summary>Says whether the threads are all blocked in the kernel. False also when the kernel does not say.</summary>
    /// <param name="countMin">With fewer threads, one is still starting.</param>
    public bool AreAllAsleep(int countMin)
    {
        try
        {
            // The state follows the name, which is in brackets.
            return _files.Count >= countMin && _files.All(thread => File.ReadAllBytes(thread.Value).AsSpan().IndexOf(") R "u8) < 0);
        }
        catch (Exception e) when (e is IOException or UnauthorizedAccessException)
        {
            return false;
        }
    }
}
