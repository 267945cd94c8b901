using LogCluster.Core;
using LogCluster.Protocol.Amqp;
using LogCluster.QueueService.Publishing;
using LogCluster.QueueService.Runtime;
using LogCluster.QueueService.Topologies;

namespace LogCluster.QueueService.Forwarding;

/// <summary>
/// Reads the batches of a <see cref="DeadLetterOutbox"/> within the memory budget. A batch stays in memory only if it is small relative to
/// the queue budget. Larger batches are planned <i>unread</i>: each attempt acquires memory, reads the batch and releases it. A letter for
/// many queues is therefore copied for a few at a time, and a stuck target holds no memory.
/// </summary>
internal sealed class OutboxReader(OutboxLetters letters, DeadLetterRouter router, AmqpContext node)
{
    private long _chargedBytes;

    /// <summary>Whether an attempt to send an unread batch is waiting for memory.</summary>
    public bool AwaitsMemory { get; private set; }

    private static int LetterBatchBytes => Knob.Of(256 << 10);

    private long RoomBytes => Math.Min(LetterBatchBytes, router.BatchMemory.Budget.FreeBytes / 16);

    public static long SizeOf(List<AmqpMessage> messages) => messages.Sum(message => (long)message.Bytes.Length);

    /// <summary>Returns whether the first letters are small enough to stay in memory until they are delivered.</summary>
    public bool Fit(int count) => router.SizeOf(letters.First(count)) <= Math.Max(RoomBytes, DeadLetterRouter.KeptLetterBytesMax);

    /// <summary>Plans a batch of the first letters without loading their content.</summary>
    public UnreadBatch PlanUnread(int count, AmqpQueue target) => new(target, count, router.SizeOf(letters.First(count)));

    /// <summary>Reads as many leading letters as fit the target and the memory. Returns none if the first is undeliverable.</summary>
    public List<AmqpMessage> ReadNext(Room room, int countMax)
    {
        var roomBytes = Math.Min(RoomBytes, room.BodyBytes);
        var lengthMax = Math.Min(room.Messages, Math.Min(countMax, OutboxLetters.LettersPerBatch));
        List<AmqpMessage> batch = [];
        foreach (var (_, message) in router.Compose([.. letters.Listed]))
        {
            roomBytes -= message?.Bytes.Length ?? 0;
            if (message is not { } found || (batch.Count > 0 && (roomBytes < 0 || batch.Count == lengthMax)))
                break;
            batch.Add(found.Unpooled());
        }

        return batch;
    }

    /// <summary>
    /// Reads the first letters. Returns null if the log has lost one, because the target could not deduplicate a partial batch.
    /// </summary>
    /// <param name="retain">Retains a borrowed message, so that it stays valid after the read.</param>
    public List<AmqpMessage>? ReadFirst(int count, Func<AmqpMessage, AmqpMessage> retain)
    {
        var messages = router.Compose(letters.First(count)).Select(one => one.Message).OfType<AmqpMessage>().Select(retain).ToList();
        return messages.Count == count ? messages : null;
    }

    /// <summary>Sets the memory that the current batch occupies.</summary>
    public void Charge(long bytes)
    {
        router.BatchMemory.Set(router.BatchMemory.Bytes + bytes - _chargedBytes);
        _chargedBytes = bytes;
    }

    /// <summary>Waits for memory, reads and prepares the batch in a step, and sends it.</summary>
    /// <returns>INVALID_RECORD if the log has lost a letter, so that the batch is planned again.</returns>
    public async Task<ErrorCode> WithinBudgetAsync<T>(UnreadBatch unread, Func<List<AmqpMessage>, T> prepare, Func<T, Task<ErrorCode>> send)
        where T : class
    {
        var budget = node.Budgets.AmqpBatches.ShareOf(router.User);
        var bytes = 2 * unread.SizeBytes;
        AwaitsMemory = true;
        await budget.AcquireAsync(bytes);
        AwaitsMemory = false;
        T? batch = null;
        var retained = new List<AmqpMessage>();
        try
        {
            if (
                !await router.Steps.RunAndReplicateAsync(() =>
                    batch = ReadFirst(unread.Count, Retain) is { } messages ? prepare(messages) : null
                )
            )
                return ErrorCode.RequestTimedOut;
            return batch is null ? ErrorCode.InvalidRecord : await send(batch);
        }
        finally
        {
            retained.ForEach(static message => message.Release());
            budget.Release(bytes);
        }

        AmqpMessage Retain(AmqpMessage message)
        {
            retained.Add(message.Retain());
            return retained[^1];
        }
    }
}

/// <summary>A planned batch of the first letters of an outbox, whose content is not in memory.</summary>
internal sealed record UnreadBatch(AmqpQueue Target, int Count, long SizeBytes);
