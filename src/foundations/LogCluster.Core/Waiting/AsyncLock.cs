namespace LogCluster.Core.Waiting;

/// <summary>A fair lock that can be held across awaits. Unlike SemaphoreSlim it resumes callers on their own scheduler.</summary>
public sealed class AsyncLock
{
    private readonly Queue<TaskCompletionSource> _waiting = new();
    private bool _held;

    /// <summary>Acquires the lock, waiting if necessary. Disposing the result releases the lock.</summary>
    public async ValueTask<Releaser> AcquireAsync()
    {
        TaskCompletionSource turn;
        lock (_waiting)
        {
            if (!_held)
            {
                _held = true;
                return new Releaser(this);
            }

            turn = new TaskCompletionSource(TaskCreationOptions.RunContinuationsAsynchronously);
            _waiting.Enqueue(turn);
        }

        await turn.Task;
        return new Releaser(this);
    }

    private void Release()
    {
        lock (_waiting)
        {
            if (_waiting.TryDequeue(out var next))
                next.SetResult();
            else
                _held = false;
        }
    }

    public readonly struct Releaser(AsyncLock owner) : IDisposable
    {
        public void Dispose() => owner.Release();
    }
}
