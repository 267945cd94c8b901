using LogCluster.DeliveryEngine.Queues;
using LogCluster.QueueService.Runtime;
using LogCluster.QueueService.Topologies;

namespace LogCluster.QueueService.Publishing;

/// <summary>
/// Rejects the messages for which a <see cref="QueueCapacityCheck"/> finds no room. The writer checks before each batch, so only concurrent
/// writers on several nodes can exceed a limit. Thread-safe.
/// </summary>
internal sealed class LengthGuard(WriterTable writers, TopologyCache topology, AmqpContext node)
{
    private const int RetryPauseMs = 50;
    private const int MemoryWaitMsMax = 30_000;

    /// <summary>Truncates a batch to the prefix that is entirely accepted or entirely rejected. Returns whether it is accepted.</summary>
    public async ValueTask<bool> AdmitAsync(AmqpQueue queue, List<Publication> batch)
    {
        while (!node.IsStopped && QueueCapacityCheck.MayReject(queue, topology) && topology.OptionsOf(queue.Id) is { } options)
        {
            if (await writers.Rooms.ForPublishersAsync(queue) is not { } room)
            {
                await node.PauseAsync(RetryPauseMs);
                continue;
            }

            var isAdmitted = Shorten(batch, queue, room);
            if (!isAdmitted && !room.IsBlocked && options is { Overflow: Overflow.RejectAndDeadLetter, DeadLetterExchange: not null })
                await DeadLetterAsync(batch, new(queue, options, topology, node));
            return isAdmitted;
        }

        return true;
    }

    private bool Shorten(List<Publication> batch, AmqpQueue queue, Room room)
    {
        var (count, bytes) = (room.Messages, room.BodyBytes);
        var isAdmitted = Fits(batch[0]);
        var length = 0;
        for (; length < batch.Count && Fits(batch[length]) == isAdmitted; length++)
        {
            if (isAdmitted && node.Failpoints.CountsBatchAgainstLength)
                (count, bytes) = (count - 1, bytes - batch[length].Message.Body.Length);
        }

        batch.RemoveRange(length, batch.Count - length);
        return isAdmitted;

        bool Fits(Publication publication) =>
            publication.IsFromOutbox
                ? topology.OptionsOf(queue.Id)?.OperatorLimit is not null || HasRoom(publication)
                : HasRoom(publication) && !writers.Rooms.Blocks(room, queue, publication.Message);

        bool HasRoom(Publication publication) => count > 0 && publication.Message.Body.Length <= bytes;
    }

    /// <summary>
    /// Waits while the publish budget is overdrawn by more than its size, because each full queue copies a message outside that limit. The
    /// wait times out, since those copies may depend on this queue.
    /// </summary>
    private async ValueTask WaitForMemoryAsync()
    {
        var (budget, endMs) = (node.Budgets.AmqpPublishes, node.MonotonicMs + MemoryWaitMsMax);
        while (budget.UsedBytes > 2 * budget.CurrentLimitBytes && node.MonotonicMs < endMs && !node.IsStopped)
            await node.PauseAsync(RetryPauseMs);
    }

    /// <summary>Dead-letters rejected messages. Each nack waits for its dead letter, which applies backpressure to the publisher.</summary>
    private async ValueTask DeadLetterAsync(List<Publication> batch, ForwardingRoute route)
    {
        foreach (var refused in batch)
        {
            await WaitForMemoryAsync();
            var letter = route.Compose(refused.Message, DeathReason.Overflow);
            var (targets, _, pauseMs) = route.Find(letter);
            refused.BeginPart();
            writers.Forward(letter, targets, onDone: () => refused.EndPart(isTaken: false));
            letter.Release();
            if (pauseMs > 0 && !node.IsStopped)
                await node.PauseAsync(pauseMs);
        }
    }
}
