using System.Collections.Concurrent;

namespace LogCluster.Networking.Tcp;

/// <summary>
/// Queries the kernel for whether a set of threads is blocked. Running and runnable threads do not count as blocked. Thread-safe.
/// </summary>
internal sealed class ThreadStates
{
    private readonly ConcurrentDictionary<int, string> _files = new();

    public void AddCurrent() => _files[Environment.CurrentManagedThreadId] = $"/proc/self/task/{LinuxCalls.ThreadId()}/stat";

    public void RemoveCurrent() => _files.TryRemove(Environment.CurrentManagedThreadId, out _);

    /// <summary>Returns whether all threads are blocked in the kernel; false if their state cannot be read.</summary>
    /// <param name="countMin">
    /// The expected thread count. If fewer are registered, a thread is still starting and the result is false.
    /// </param>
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
