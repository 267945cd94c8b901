using LogCluster.Core;
using LogCluster.Core.Buffers;
using LogCluster.Protocol.Amqp;

namespace LogCluster.QueueService.Publishing;

/// <summary>
/// A message on its way to its queues. It holds its memory in a budget until each of them has taken or refused it. Thread-safe.
/// </summary>
/// <param name="memory">The budget that has granted its bytes.</param>
/// <param name="onDone">Called once, on any thread.</param>
internal sealed class Publication(AmqpMessage message, (MemoryBudget Budget, int Bytes) memory, Action onDone)
{
    /// <summary>The publisher has one part until it has handed the message to all queues.</summary>
    private int _openParts = 1;
    private volatile bool _isRefused;

    /// <summary>Empty once it is done.</summary>
    public AmqpMessage Message { get; private set; } = message;

    public bool IsDone => Volatile.Read(ref _openParts) == 0;

    /// <summary>At least one queue may lack it.</summary>
    public bool IsRefused => _isRefused;

    public void BeginPart() => Interlocked.Increment(ref _openParts);

    public void EndPart(bool isTaken)
    {
        if (!isTaken)
            _isRefused = true;
        var openParts = Interlocked.Decrement(ref _openParts);
        Invariant.Check(openParts >= 0);
        if (openParts > 0)
            return;
        Message = default;
        memory.Budget.Release(memory.Bytes);
        onDone();
    }
}
