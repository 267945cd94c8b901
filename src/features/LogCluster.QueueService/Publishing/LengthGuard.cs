using LogCluster.DeliveryEngine.Queues;
using LogCluster.Node.Runtime;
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

    private static readonly RetryPolicy MemoryPolls = RetryPolicy.Every(RetryPauseMs);

    /// <summary>Truncates a batch to the prefix that is entirely accepted or entirely rejected. Returns whether it is accepted.</summary>
    public async ValueTask<bool> AdmitAsync(AmqpQueue queue, List<Publication> batch)
    {
        while (!node.IsStopped && QueueCapacityCheck.MayReject(queue, topology) && topology.OptionsOf(queue.Id) is { } options)
        {
            if (await writers.Rooms.ForPublishersAsync(queue) is not var (room, backpressure))
            {
                await node.PauseAsync(RetryPauseMs);
                continue;
            }

            var isAdmitted = await ShortenAsync(batch, queue, room, backpressure);
            await backpressure.ChargeAsync();
            if (
                !isAdmitted
                && options is { Overflow: Overflow.RejectAndDeadLetter, DeadLetterExchange: not null }
                && await backpressure.FindFullTargetsAsync() is []
            )
                await DeadLetterAsync(batch, new(queue, options, topology, node));
            return isAdmitted;
        }

        return true;
    }

    private async ValueTask<bool> ShortenAsync(List<Publication> batch, AmqpQueue queue, Room room, ForwardingBackpressure backpressure)
    {
        var (count, bytes) = (room.Messages, room.BodyBytes);
        var (isAdmitted, length) = (false, 0);
        for (; length < batch.Count; length++)
        {
            var (message, isFromOutbox) = (batch[length].Message, batch[length].IsFromOutbox);
            var hasRoom = count > 0 && message.Body.Length <= bytes;
            var full = isFromOutbox ? [] : await backpressure.FindFullTargetsAsync(message);
            var fits = isFromOutbox
                ? hasRoom || topology.OptionsOf(queue.Id)?.OperatorLimit is not null
                : hasRoom && await backpressure.AllowsAsync(full, 1);
            if (length > 0 && fits != isAdmitted)
                break;
            isAdmitted = fits;
            if (isAdmitted)
                backpressure.Use(full, 1);
            if (isAdmitted && node.Failpoints.CountsBatchAgainstLength)
                (count, bytes) = (count - 1, bytes - message.Body.Length);
        }

        batch.RemoveRange(length, batch.Count - length);
        return isAdmitted;
    }

    /// <summary>
    /// Waits while publish memory exceeds twice its budget, which can happen because each full queue copies rejected messages. The wait
    /// times out, because releasing those copies may depend on this queue.
    /// </summary>
    private Task<bool> WaitForMemoryAsync()
    {
        var budget = node.Budgets.AmqpPublishes;
        return node.PollAsync(MemoryPolls, node.MonotonicMs + MemoryWaitMsMax, () => budget.UsedBytes <= 2 * budget.CurrentLimitBytes);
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
