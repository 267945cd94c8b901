using LogCluster.Core;
using LogCluster.Core.Buffers;
using LogCluster.Protocol.Amqp;

namespace LogCluster.QueueService.Publishing;

/// <summary>
/// Tracks a message while it is written to its target queues. Its memory stays charged until every queue has accepted or rejected it.
/// Thread-safe.
/// </summary>
/// <param name="memory">The budget and the number of bytes charged for the message.</param>
/// <param name="onDone">Called once, on any thread, when all writes have completed.</param>
internal sealed class Publication(AmqpMessage message, (MemoryBudget Budget, int Bytes) memory, Action onDone)
{
    /// <summary>The number of pending writes, plus one until the publisher has passed the message to all queues.</summary>
    private int _openParts = 1;
    private volatile bool _isRefused;
    private long _bodyCrc = -1;

    /// <summary>The message; empty once all writes have completed.</summary>
    public AmqpMessage Message { get; private set; } = message.Retain();

    /// <summary>The CRC-32C of the body. The first queue calculates it, and the other queues and all retries reuse it.</summary>
    public uint BodyCrc
    {
        get
        {
            if (Volatile.Read(ref _bodyCrc) < 0)
                Volatile.Write(ref _bodyCrc, Crc32C.Compute(Message.Body.Span));
            return (uint)Volatile.Read(ref _bodyCrc);
        }
    }

    /// <summary>Whether this is a dead letter or a due message, which has already waited for room under an operator's limit.</summary>
    public bool IsFromOutbox { get; init; }

    /// <summary>Whether the write may wait briefly for more messages, because more are expected and no client awaits a confirm.</summary>
    public bool MayLinger { get; init; }

    public bool IsDone => Volatile.Read(ref _openParts) == 0;

    /// <summary>Whether at least one queue may not have stored the message.</summary>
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
        Message.Release();
        Message = default;
        memory.Budget.Release(memory.Bytes);
        onDone();
    }
}
