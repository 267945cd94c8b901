using LogCluster.RocketMq.Clients;
using LogCluster.RocketMq.Partitions;
using LogCluster.RocketMq.Runtime;
using LogCluster.RocketMq.Topics;

namespace LogCluster.RocketMq.Groups;

/// <summary>Finds the offset at which a consumer starts to read a queue. Thread-safe.</summary>
internal sealed class StartOffsets(RocketMqContext node, QueueReader reader, GroupCommands coordinator)
{
    /// <summary>The age up to which a new group reads a queue from its first message, regardless of the client's start position.</summary>
    private const long YoungQueueMs = 86_400_000;

    /// <summary>Returns the offset for a consumer that has just been allocated a queue; null if the client should choose.</summary>
    public async Task<long?> FindAsync(Request request, string group, MessageQueue queue) =>
        await coordinator.FindOffsetAsync(group, queue) ?? (await StartsAtZeroAsync(request, queue) ? 0 : null);

    /// <summary>Returns where a client with an invalid position continues: at the committed offset, or else at the log start.</summary>
    public async Task<long> FindRestartAsync(Request request, string group, MessageQueue queue)
    {
        var committed = await coordinator.FindOffsetAsync(group, queue);
        var range = await reader.LocateAsync(request, queue);
        return committed >= range.StartOffset && committed <= range.EndOffset ? committed.Value : range.StartOffset;
    }

    private async Task<bool> StartsAtZeroAsync(Request request, MessageQueue queue) =>
        RocketMqTopics.IsRetry(queue.Topic)
        || (
            await reader.LocateAsync(request, queue, timestampMs: 0) is { StartOffset: 0 } first
            && (first.TimestampMs < 0 || node.Clock.DeliveryMs - first.TimestampMs < YoungQueueMs)
        );
}
