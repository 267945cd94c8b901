using LogCluster.Core;
using LogCluster.Core.Buffers;
using LogCluster.Core.Waiting;
using LogCluster.Protocol.Amqp;
using LogCluster.QueueService.Runtime;

namespace LogCluster.QueueService.Clients;

/// <summary>
/// Limits the bytes that a connection has read but not finished processing. At the limit it stops reading, which applies TCP backpressure.
/// Messages are counted separately from other methods, so a blocked publisher can still acknowledge until its next publish. The receive
/// loop admits bytes, and the strand releases them.
/// </summary>
/// <param name="budget">The share of the connection's user in the budget for publishes.</param>
/// <param name="onWaiting">Called when the receiving loop begins to wait.</param>
public sealed class InboundLimiter(MemoryBudget budget, AmqpContext node, Action onWaiting, CancellationToken closing)
{
    private const long NotWaiting = long.MaxValue;

    /// <summary>Limits one connection to 1/N of the free budget, so that blocked connections leave memory for others.</summary>
    private const int BudgetParts = 16;

    /// <summary>The number of large messages that may be pending, so that their writes overlap a flush.</summary>
    private const int PendingLargeMessages = 4;

    private static readonly TimeSpan CheckInterval = TimeSpan.FromSeconds(1);

    private static int PendingMethodBytes => Knob.Of(256 << 10);

    private static int PendingMessageBytes => Knob.Of(2 << 20);

    private readonly OffsetMonitor _releasedMethods = new(node.Time);
    private readonly OffsetMonitor _releasedMessages = new(node.Time);
    private (long Methods, long Messages) _admitted;
    private (long Methods, long Messages) _released;
    private long _waitingSinceMs = NotWaiting;

    public MemoryBudget Budget => budget;

    public BodyPool Bodies => node.Budgets.Bodies;

    /// <summary>The user's share of the memory for link transfers that are not published yet.</summary>
    public required MemoryBudget TransferBudget { get; init; }

    /// <summary>The monotonic time at which the receive loop blocked; <see cref="long.MaxValue"/> while it is reading.</summary>
    public long WaitingSinceMs => Volatile.Read(ref _waitingSinceMs);

    public ValueTask AdmitMethodAsync(int bytes)
    {
        var needed = _admitted.Methods - PendingMethodBytes;
        _admitted.Methods += bytes;
        return _releasedMethods.Current >= needed ? default : WaitAsync(_releasedMethods, needed, 0, 0);
    }

    /// <summary>
    /// Waits until a message fits the limit, and acquires its bytes from <see cref="Budget"/>. The message's last owner releases them.
    /// </summary>
    /// <param name="incompleteBytes">The bytes of messages that are still arriving on other channels.</param>
    public ValueTask AdmitMessageAsync(int bytes, long incompleteBytes)
    {
        var needed = _admitted.Messages - incompleteBytes - PendingBytesMax(bytes);
        _admitted.Messages += bytes;
        if (_releasedMessages.Current < needed)
            return WaitAsync(_releasedMessages, needed, bytes, incompleteBytes);
        return Budget.TryAcquire(bytes) ? default : WaitAsync(_releasedMessages, needed, bytes, incompleteBytes);
    }

    /// <summary>Acquires bytes from <see cref="TransferBudget"/>, which the caller must release.</summary>
    /// <param name="incompleteBytes">The bytes that the connection holds for incomplete deliveries.</param>
    public ValueTask AdmitTransferAsync(int bytes, long incompleteBytes) =>
        TransferBudget.TryAcquire(bytes) ? default : WaitAsync(_releasedMethods, needed: 0, bytes, incompleteBytes, TransferBudget);

    /// <summary>Returns how many bytes a connection or a link may have in flight before it publishes a message of this size.</summary>
    internal long PendingBytesMax(int messageBytes) =>
        Math.Min(Math.Max(PendingMessageBytes, (long)PendingLargeMessages * messageBytes), Budget.FreeBytes / BudgetParts);

    public void ReleaseMethod(int bytes) => _released.Methods += bytes;

    public void ReleaseMessage(int bytes) => _released.Messages += bytes;

    /// <summary>Releases a message that is not sent to any queue, and returns its bytes to the budget.</summary>
    public void Drop(AmqpMessage message)
    {
        ReleaseMessage(message.MemoryBytes);
        Budget.Release(message.MemoryBytes);
        message.Release();
    }

    /// <summary>Publishes this turn's released byte counts to the receive loop, which may then resume reading.</summary>
    public void Flush()
    {
        _releasedMethods.Advance(_released.Methods);
        _releasedMessages.Advance(_released.Messages);
    }

    private async ValueTask WaitAsync(OffsetMonitor released, long needed, int budgetBytes, long incompleteBytes, MemoryBudget? from = null)
    {
        Volatile.Write(ref _waitingSinceMs, node.MonotonicMs);
        onWaiting();
        try
        {
            while (await released.WaitForAsync(needed, CheckInterval) != WaitOutcome.Reached)
                closing.ThrowIfCancellationRequested();
            if (budgetBytes > 0)
                await (from ?? Budget).AcquireAsync(budgetBytes, incompleteBytes, closing);
        }
        catch (OperationCanceledException e)
        {
            throw new IOException("The connection was closed while it waited for memory.", e);
        }
        finally
        {
            Volatile.Write(ref _waitingSinceMs, NotWaiting);
        }
    }
}
