using System.Runtime.CompilerServices;

namespace LogCluster.Networking.Tcp;

/// <summary>
/// Runs TLS handshakes and password hashing, which unauthenticated peers can trigger, on dedicated threads. A flood uses at most half the
/// processors, and blocks neither the event loops nor the thread pool. Idle threads exit. Thread-safe.
/// </summary>
public static class LoginThreads
{
    /// <summary>The work that waits for a thread. Each connection has one entry at most.</summary>
    private static readonly Queue<Action> Queue = new();
    private static readonly int ThreadsMax = Math.Clamp(Environment.ProcessorCount / 2, 1, 8);

    private static readonly SemaphoreSlim Turn = new(1);
    private static int _threadCount;

    /// <summary>
    /// Runs authentication work one call at a time, for callers that no connection limit restricts. If cancelled while queued, it skips the
    /// work and throws <see cref="OperationCanceledException"/>.
    /// </summary>
    public static async Task<T> TakeTurnAsync<T>(Func<Task<T>> work, CancellationToken cancellation)
    {
        await Turn.WaitAsync(cancellation);
        try
        {
            return await work();
        }
        finally
        {
            Turn.Release();
        }
    }

    /// <summary>Runs work on an authentication thread. The caller continues on its own scheduler.</summary>
    public static async Task<T> RunAsync<T>(Func<T> work)
    {
        await EnterAsync();
        try
        {
            return work();
        }
        finally
        {
            await Task.Yield();
        }
    }

    /// <summary>Switches the awaiting code to an authentication thread until its next await.</summary>
    internal static Entry EnterAsync() => new(Enqueue);

    private static void Enqueue(Action continuation)
    {
        lock (Queue)
        {
            Queue.Enqueue(continuation);
            if (_threadCount == ThreadsMax)
                return;
            _threadCount++;
        }

        try
        {
            new Thread(Work) { Name = "logins", IsBackground = true }.UnsafeStart();
        }
        catch (Exception e) when (e is OutOfMemoryException or ThreadStartException)
        {
            // The process is at its limit of threads, and an exception here would end it. Even the pool might want a new thread.
            Work();
        }
    }

    private static void Work()
    {
        while (true)
        {
            Action? continuation;
            lock (Queue)
            {
                if (!Queue.TryDequeue(out continuation))
                {
                    _threadCount--;
                    return;
                }
            }

            continuation();
        }
    }

    internal readonly struct Entry(Action<Action> enqueue) : INotifyCompletion
    {
#pragma warning disable CA1822 // The compiler calls these on an instance.
        public bool IsCompleted => false;

        public void GetResult() { }
#pragma warning restore CA1822

        public Entry GetAwaiter() => this;

        public void OnCompleted(Action continuation) => enqueue(continuation);
    }
}
