using System.Collections.Concurrent;
using System.Runtime.CompilerServices;
using LogCluster.Core;

namespace LogCluster.Networking.Tcp;

/// <summary>
/// Threads for the expensive work that any stranger can ask for: handshakes and the hashing of passwords. A flood of it takes half of the
/// processors at most, and blocks neither the event loops nor the thread pool. The threads start at the first use. Thread-safe.
/// </summary>
public static class LoginThreads
{
    /// <summary>Each connection has one entry at most.</summary>
    private static readonly Lazy<BlockingCollection<Action>> Queue = new(Start);

    private static readonly SemaphoreSlim Turn = new(1);

    /// <summary>
    /// For callers that no limit of connections bounds: one at a time may use the threads. One that is cancelled before its turn costs
    /// nothing, and gets <see cref="OperationCanceledException"/>.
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

    /// <summary>The caller continues on its own scheduler.</summary>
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

    /// <summary>The code after the await runs on one of the threads, until it waits again.</summary>
    internal static Entry EnterAsync() => new(Queue.Value);

    private static BlockingCollection<Action> Start()
    {
        var queue = new BlockingCollection<Action>();
        for (var i = 0; i < Math.Clamp(Environment.ProcessorCount / 2, 1, 8); i++)
            new Thread(Work) { Name = "logins", IsBackground = true }.UnsafeStart();
        return queue;

        void Work()
        {
            foreach (var continuation in queue.GetConsumingEnumerable())
                continuation();
        }
    }

    internal readonly struct Entry(BlockingCollection<Action> queue) : INotifyCompletion
    {
        public bool IsCompleted => queue.IsCompleted;

        public Entry GetAwaiter() => this;

        public void OnCompleted(Action continuation) => queue.Add(continuation);

        public void GetResult() => Invariant.Check(!IsCompleted);
    }
}
