using LogCluster.DeliveryEngine.Queues;
using LogCluster.Protocol;
using LogCluster.QueueService.Links;
using LogCluster.QueueService.Runtime;
using LogCluster.QueueService.Topologies;

namespace LogCluster.QueueService.Publishing;

/// <summary>
/// Refuses the messages for which a queue with <c>x-overflow=reject-publish</c> has no room. The writer asks before each batch, so only
/// writers on several nodes can together exceed a limit. Thread-safe.
/// </summary>
internal sealed class LengthGuard(WriterTable writers, TopologyCache topology, NodeLinks links, AmqpContext node)
{
    private const int RetryPauseMs = 50;
    private const int MemoryWaitMsMax = 30_000;

    /// <summary>Shortens a batch to its first messages that have one fate. False if those are refused.</summary>
    public async ValueTask<bool> AdmitAsync(AmqpQueue queue, List<Publication> batch)
    {
        while (!node.IsStopped && topology.OptionsOf(queue.Id) is { Overflow: Overflow.Reject or Overflow.RejectAndDeadLetter } options)
        {
            if (await links.CallAsync<QueueRoom>(queue.LeaderOf(0, node), new QueueRoom { Queue = queue.Id }) is not { } room)
            {
                await node.PauseAsync(RetryPauseMs);
                continue;
            }

            var isAdmitted = Shorten(batch, room);
            if (!isAdmitted && options is { Overflow: Overflow.RejectAndDeadLetter, DeadLetterExchange: not null })
                await DeadLetterAsync(batch, new(queue, options, topology, node));
            return isAdmitted;
        }

        return true;
    }

    private bool Shorten(List<Publication> batch, QueueRoom room)
    {
        var (count, bytes) = (room.Messages, room.BodyBytes);
        var isAdmitted = Fits(batch[0]);
        var length = 0;
        for (; length < batch.Count && Fits(batch[length]) == isAdmitted; length++)
        {
            if (isAdmitted && node.Rules.CountsBatchAgainstLength)
                (count, bytes) = (count - 1, bytes - batch[length].Message.Body.Length);
        }

        batch.RemoveRange(length, batch.Count - length);
        return isAdmitted;

        bool Fits(Publication publication) => count > 0 && publication.Message.Body.Length <= bytes;
    }

    /// <summary>
    /// Each full queue makes its own copy of a message, beyond the budget. So it waits while the copies of others are as large as that
    /// budget. The wait has an end, because those copies may need this very queue.
    /// </summary>
    private async ValueTask WaitForMemoryAsync()
    {
        var (budget, endMs) = (node.Budgets.AmqpPublishes, node.MonotonicMs + MemoryWaitMsMax);
        while (budget.UsedBytes > 2 * budget.LimitBytes && node.MonotonicMs < endMs && !node.IsStopped)
            await node.PauseAsync(RetryPauseMs);
    }

    /// <summary>The nack waits for the dead letter, which holds the publisher back.</summary>
    private async ValueTask DeadLetterAsync(List<Publication> batch, OnwardRoute route)
    {
        foreach (var refused in batch)
        {
            await WaitForMemoryAsync();
            var letter = route.Compose(refused.Message, DeathReason.Overflow);
            var (targets, _, pauseMs) = route.Find(letter);
            refused.BeginPart();
            writers.Forward(letter, targets, onDone: () => refused.EndPart(isTaken: false));
            if (pauseMs > 0 && !node.IsStopped)
                await node.PauseAsync(pauseMs);
        }
    }
}
