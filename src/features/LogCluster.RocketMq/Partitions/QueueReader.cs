using LogCluster.RocketMq.Clients;
using LogCluster.RocketMq.Runtime;
using LogCluster.RocketMq.Topics;
using LogCluster.RocketMq.Wire;

namespace LogCluster.RocketMq.Partitions;

/// <summary>
/// Forwards reads to the partition leader, and again after a leader change. Throws <see cref="RemotingException"/>. Thread-safe.
/// </summary>
internal sealed class QueueReader(RocketMqContext node)
{
    /// <summary>The size of the messages that any request may hold without reserving memory for deliveries.</summary>
    public const int UnreservedBytes = 4 << 10;

    private const int QuotaPollMs = 100;

    /// <summary>The size of the largest message whose frame a client accepts.</summary>
    private const int MessageBytesMax = CommandCodec.FrameBytesMax - UnreservedBytes;

    public NodeId LeaderOf(MessageQueue queue) => node.Cluster.LeaderOf(node.Image.FindTopic(queue.TopicId), queue.Partition);

    /// <summary>
    /// Returns a queue's offset range, and the record at a time or an offset. An offset beyond the end selects the last record.
    /// </summary>
    public async Task<RecordLocation> LocateAsync(Request request, MessageQueue queue, long timestampMs = -1, long offset = -1)
    {
        if (!queue.Exists)
            return new();
        var call = new LocateOffset
        {
            Caller = $"{request.Sender.Caller}",
            TopicId = queue.TopicId,
            Partition = queue.Partition,
            TimestampMs = timestampMs,
            Offset = offset,
        };
        var location = await node.RetryRequestAsync(
            async () =>
                await node.Links.CallAsync<RecordLocation>(LeaderOf(queue), call) ?? new() { ErrorCode = ErrorCode.LeaderNotAvailable },
            one => one.ErrorCode
        );
        return location.ErrorCode == ErrorCode.None
            ? location
            : throw RemotingException.Of(location.ErrorCode, $"find an offset in {queue}");
    }

    /// <summary>
    /// Reads within the memory that the caller has reserved, and charges the quota. The only error is OFFSET_OUT_OF_RANGE.
    /// </summary>
    /// <param name="pull">The position, the limits and the filter.</param>
    public async Task<PulledMessages> PullAsync(Request request, MessageQueue queue, PullMessages pull)
    {
        (pull.Caller, pull.TopicId, pull.Partition, pull.StoreHost) = (
            $"{request.Sender.Caller}",
            queue.TopicId,
            queue.Partition,
            request.Client.StoreHost
        );
        var pulled = await node.RetryRequestAsync(
            async () =>
                await node.Links.CallAsync<PulledMessages>(LeaderOf(queue), pull) ?? new() { ErrorCode = ErrorCode.LeaderNotAvailable },
            one => one.ErrorCode,
            pull.WaitMs + RocketMqContext.RetryMs
        );
        if (pulled.ErrorCode == ErrorCode.PolicyViolation)
            throw new RemotingException(
                ResponseCode.SystemError,
                $"The SQL92 filter is too expensive for the message at offset {pull.Offset} of {queue}. Use fewer text comparisons."
            );
        if (pulled.ErrorCode is not (ErrorCode.None or ErrorCode.OffsetOutOfRange))
            throw RemotingException.Of(pulled.ErrorCode, $"read {queue}");
        node.Services.Quotas.ChargePushed(request.QuotaClient, pulled.ScannedBytes);
        if (pulled.Count > 0)
            request.Client.Connection.Activity.OnTopic(queue.Topic, pulled.Messages.Length);
        return pulled;
    }

    /// <summary>Reserves memory and reads. If the first message exceeds the byte limit, reads again with enough memory for it.</summary>
    public async Task<PulledMessages> ReserveAndPullAsync(Request request, MessageQueue queue, PullMessages pull)
    {
        while (true)
        {
            if (pull.BytesMax > UnreservedBytes)
                await request.ReserveDeliveryAsync(2L * pull.BytesMax);
            var pulled = await PullAsync(request, queue, pull);
            if (pulled.Count == 0)
                request.ReleaseDelivery();
            if (pulled is not { Count: 0, NeededBytes: > 0 })
                return pulled;
            if (pulled.NeededBytes > MessageBytesMax)
                throw new RemotingException(
                    ResponseCode.SystemError,
                    $"The record at offset {pulled.NextOffset} of {queue} exceeds the frame size of RocketMQ clients. "
                        + "Reset the offset to skip it."
                );
            (pull.Offset, pull.BytesMax, pull.WaitMs) = (pulled.NextOffset, pulled.NeededBytes, 0);
        }
    }

    /// <summary>Returns the encoded message at an offset.</summary>
    public async Task<ReadOnlyMemory<byte>> ReadOneAsync(Request request, MessageQueue queue, long offset)
    {
        var pull = new PullMessages
        {
            Offset = offset,
            EndOffset = offset + 1,
            CountMax = 1,
            BytesMax = UnreservedBytes,
        };
        return queue.Exists && await ReserveAndPullAsync(request, queue, pull) is { Count: 1 } pulled
            ? pulled.Messages
            : throw new RemotingException(ResponseCode.NotFound, $"There is no message at offset {offset} of {queue}.");
    }

    /// <summary>Waits while the caller is above its fetch quota. Returns false if it still is at the deadline.</summary>
    public async ValueTask<bool> WaitForQuotaAsync(Request request, long deadlineMs)
    {
        while (node.Services.Quotas.IsOverFetchQuota(request.QuotaClient))
        {
            if (!await node.PauseAsync(QuotaPollMs) || node.MonotonicMs >= deadlineMs || request.Client.IsClosed)
                return false;
        }

        return true;
    }
}
