using Grpc.Core;
using LogCluster.DeliveryEngine.Queues;
using LogCluster.RocketMq.Clients;
using LogCluster.RocketMq.Grpc.Leases;
using LogCluster.RocketMq.Grpc.Runtime;
using LogCluster.RocketMq.Grpc.Wire;
using LogCluster.RocketMq.Messages;
using LogCluster.RocketMq.Topics;

namespace LogCluster.RocketMq.Grpc.Handlers;

/// <summary>
/// Delivers the records of one lease to a consumer. Each record has exactly one of these outcomes:
/// <code>
/// the consumer wants it                it is sent, and stays leased
/// it has no attempt left               it is copied to the dead-letter topic, and then accepted
/// only another member wants it         it is returned, without counting an attempt
/// no filter matches it, or it is gone  it is accepted
/// reading or copying it fails          it is postponed; the records after it are returned
/// </code>
/// If a settlement fails, the lease expires and the records are delivered again. Not thread-safe.
/// </summary>
internal sealed class LeaseDelivery(
    GrpcContext grpc,
    LeasedMessages messages,
    Request request,
    GroupMember member,
    Subscription subscription,
    IServerStreamWriter<V2.ReceiveMessageResponse> stream
)
{
    /// <summary>The time for which a message that another member wants is hidden, so that this member gets past it.</summary>
    private const int OtherMemberDelayMs = 250;

    /// <summary>The same for a redriven message, whose consumer may not be running.</summary>
    private const int OtherMemberRetryDelayMs = 1_000;

    private const int FailureDelayMs = 10_000;
    private const int UnflushedBytesMax = 32 << 10;

    private static readonly WriteOptions Buffered = new(WriteFlags.BufferHint);

    private readonly List<(ReceiptHandle Handle, LeaseAction Action, int DelayMs)> _settlements = [];
    private int _unflushedBytes;

    /// <summary>Whether the coordinator has listed the filters during this delivery; null until it is asked.</summary>
    private bool? _hasCurrentFilters;

    public required string LeaseId { get; init; }

    public required int LeaseMs { get; init; }

    public int SentCount { get; private set; }

    /// <summary>The reason why a record could not be delivered; null if there is none.</summary>
    public V2.Status? Failure { get; private set; }

    /// <summary>Whether the lease holds only records that were sent, so that it may be renewed.</summary>
    public bool IsSettled { get; private set; } = true;

    public async Task RunAsync(List<AcquiredLease.Range> ranges)
    {
        foreach (var range in ranges)
        {
            var next = Failure is null ? await DeliverAsync(range) : range.FirstOffset;
            for (; next <= range.LastOffset; next++)
                Settle(range, next, LeaseAction.Return);
        }

        await Task.WhenAll(
            _settlements.GroupBy(one => (one.Handle.Partition, one.Action, one.DelayMs), one => one.Handle).Select(SendAsync)
        );
        grpc.Node.Metrics.OnDelivered(SentCount);
    }

    /// <summary>Delivers a range until a record fails. Returns the first offset without an outcome.</summary>
    private async Task<long> DeliverAsync(AcquiredLease.Range range)
    {
        if (grpc.Node.Image.FindTopic(range.TopicId) is not { } topic)
            return range.LastOffset + 1;
        var (queue, offset) = (new MessageQueue(topic.Name, topic.Id, range.Partition), range.FirstOffset);
        try
        {
            while (offset <= range.LastOffset)
            {
                var (read, nextOffset) = await messages.ReadAsync(request, queue, offset, range.LastOffset + 1);
                for (var index = 0; offset < nextOffset; offset++)
                {
                    if (index < read.Count && read[index].Offset == offset)
                        await DeliverAsync(range, topic.Name, read[index++]);
                    else
                        Settle(range, offset, LeaseAction.Accept);
                }
            }

            return offset;
        }
        catch (Exception e) when (StatusException.StatusOf(e) is { } status)
        {
            Failure = status;
            Settle(range, offset, status.Code == V2.Code.HaNotAvailable ? LeaseAction.Return : LeaseAction.Postpone, FailureDelayMs);
            return offset + 1;
        }
    }

    private async ValueTask DeliverAsync(AcquiredLease.Range range, string topic, Message message)
    {
        var isRetry = topic == RocketMqTopics.RetriesOf(member.Group);
        var interest = isRetry ? member.InterestInRetry(message) : await InterestInAsync(topic, message);
        var failures = range.DeliveryCount - 1;
        if (interest == Interest.OtherMember)
        {
            if (isRetry)
                subscription.OnContested(grpc.Node.MonotonicMs);
            Settle(range, message.Offset, LeaseAction.Return, isRetry ? OtherMemberRetryDelayMs : OtherMemberDelayMs);
        }
        else if (interest == Interest.None)
        {
            Settle(range, message.Offset, LeaseAction.Accept);
        }
        else if (failures > 0 && failures > grpc.ConfigOf(member.Group).RocketmqGrpcRetriesMax)
        {
            await messages.DeadLetterAsync(request, member.Group, topic, message, failures);
            Settle(range, message.Offset, LeaseAction.Accept);
        }
        else
        {
            await SendAsync(range, topic, message);
        }
    }

    /// <summary>Applies the filters. Only filters newer than the lease may skip a message, because a member may have joined.</summary>
    private async ValueTask<Interest> InterestInAsync(string topic, Message message)
    {
        var interest = subscription.InterestIn(message);
        if (interest != Interest.None || _hasCurrentFilters == true)
            return interest;
        _hasCurrentFilters ??= await member.RefreshFiltersAsync(topic, subscription);
        return _hasCurrentFilters.Value ? subscription.InterestIn(message) : Interest.OtherMember;
    }

    private Task SendAsync(AcquiredLease.Range range, string topic, Message message)
    {
        var sent = MessageMapper.ToConsumer(message, topic);
        var system = sent.SystemProperties;
        system.ReceiptHandle = $"{HandleOf(range, message.Offset)}";
        (system.QueueId, system.DeliveryAttempt, system.InvisibleDuration) = (
            range.Partition,
            range.DeliveryCount,
            Fields.DurationOf(LeaseMs)
        );
        SentCount++;
        _unflushedBytes += Message.OverheadBytes + message.Body.Length;
        var flushes = _unflushedBytes > UnflushedBytesMax;
        (stream.WriteOptions, _unflushedBytes) = flushes ? (null, 0) : (Buffered, _unflushedBytes);
        return stream.WriteAsync(new() { Message = sent }, CancellationToken.None);
    }

    private ReceiptHandle HandleOf(AcquiredLease.Range range, long offset) => new(new(range.TopicId, range.Partition), offset, LeaseId);

    private void Settle(AcquiredLease.Range range, long offset, LeaseAction action, int delayMs = 0) =>
        _settlements.Add((HandleOf(range, offset), action, delayMs));

    private async Task SendAsync(IGrouping<(TopicIdPartition Partition, LeaseAction Action, int DelayMs), ReceiptHandle> same)
    {
        try
        {
            await member.Router.SettleAsync([.. same], same.Key.Action, same.Key.DelayMs);
        }
        catch (Exception e) when (StatusException.StatusOf(e) is not null)
        {
            IsSettled = false;
        }
    }
}
