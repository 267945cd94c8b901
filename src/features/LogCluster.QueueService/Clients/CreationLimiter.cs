using LogCluster.Protocol.Amqp;

namespace LogCluster.QueueService.Clients;

/// <summary>
/// Limits how many durable queues one connection creates at a time. Each takes several flushes, so thousands of pipelined links or channels
/// would otherwise delay the declarations of all other clients. Used on the connection's strand.
/// </summary>
internal sealed class CreationLimiter(ClientSession session)
{
    private const int RunningMax = 4;

    private readonly Queue<TaskCompletionSource> _waiting = new();
    private int _count;

    /// <summary>
    /// Runs a queue creation when a slot is free, in arrival order. Throws <see cref="AmqpException"/> if the client disconnects while
    /// waiting.
    /// </summary>
    public async Task RunAsync(Func<Task> create)
    {
        try
        {
            if (++_count > RunningMax)
            {
                var turn = new TaskCompletionSource(TaskCreationOptions.RunContinuationsAsynchronously);
                _waiting.Enqueue(turn);
                await turn.Task;
                if (session.Connection.Closing.IsCancellationRequested)
                    throw new AmqpException(ReplyCode.InternalError, "the connection was closed before the queue was created");
                await session.WaitForTurnAsync();
            }

            await create();
        }
        finally
        {
            _count--;
            if (_waiting.TryDequeue(out var next))
                next.SetResult();
        }
    }
}
