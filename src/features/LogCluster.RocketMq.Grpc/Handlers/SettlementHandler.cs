using LogCluster.DeliveryEngine.Queues;
using LogCluster.RocketMq.Grpc.Clients;
using LogCluster.RocketMq.Grpc.Leases;
using LogCluster.RocketMq.Grpc.Runtime;
using LogCluster.RocketMq.Grpc.Wire;
using LogCluster.RocketMq.Topics;

namespace LogCluster.RocketMq.Grpc.Handlers;

/// <summary>
/// Handles acknowledgements, changes of the invisible duration and explicit dead letters. Any connection of an authorized user may settle a
/// message, and a repeated acknowledgement succeeds. Thread-safe.
/// </summary>
internal sealed class SettlementHandler(GrpcContext grpc, TopicDirectory topics, LeasedMessages messages)
{
    private static StatusException Expired =>
        new(
            V2.Code.InvalidReceiptHandle,
            "The receipt handle has expired, because its invisible duration has passed or the partition leader has changed."
        );

    public async Task<V2.AckMessageResponse> AcknowledgeAsync(GrpcCall call, V2.AckMessageRequest ack)
    {
        var router = RouterOf(call, call.GroupOf(ack.Group));
        if (ack.Entries.Count == 0)
            throw new StatusException(V2.Code.BadRequest, "The request contains no receipt handle.");
        var results = ack
            .Entries.Select(entry => new V2.AckMessageResultEntry { MessageId = entry.MessageId, ReceiptHandle = entry.ReceiptHandle })
            .ToList();
        var valid = new List<(V2.AckMessageResultEntry Result, ReceiptHandle Handle)>();
        foreach (var result in results)
        {
            try
            {
                valid.Add((result, Resolve(call, result.ReceiptHandle).Handle));
            }
            catch (Exception e) when (StatusException.StatusOf(e) is { } status)
            {
                result.Status = status;
            }
        }

        await Task.WhenAll(valid.GroupBy(one => one.Handle.Partition).Select(same => AcceptAsync(router, [.. same])));
        var overall = results.TrueForAll(result => result.Status.Code == results[0].Status.Code)
            ? results[0].Status
            : new() { Code = V2.Code.MultipleResults, Message = "The entries have different results." };
        return new() { Status = overall, Entries = { results } };
    }

    /// <summary>Keeps a message invisible for a new duration. Push consumers report a failure this way, with their backoff.</summary>
    public async Task<V2.ChangeInvisibleDurationResponse> ChangeInvisibleAsync(GrpcCall call, V2.ChangeInvisibleDurationRequest change)
    {
        var (router, handle) = (RouterOf(call, call.GroupOf(change.Group)), Resolve(call, change.ReceiptHandle).Handle);
        var delayMs = Fields.MsOf(change.InvisibleDuration, ReceiveHandler.InvisibleMsMax)
            ?? throw new StatusException(V2.Code.IllegalInvisibleTime, "The invisible duration must be between 0 and 12 hours.");
        return await router.SettleAsync([handle], LeaseAction.Postpone, delayMs) is [LeaseOutcome.Applied]
            ? new() { Status = StatusException.Ok, ReceiptHandle = change.ReceiptHandle }
            : throw Expired;
    }

    /// <summary>Dead-letters a message. FIFO push consumers retry locally, and call this after their last attempt.</summary>
    public async Task<V2.StatusResponse> DeadLetterAsync(GrpcCall call, V2.ForwardMessageToDeadLetterQueueRequest forward)
    {
        var group = call.GroupOf(forward.Group);
        var (router, (handle, queue)) = (RouterOf(call, group), Resolve(call, forward.ReceiptHandle));
        // The lease must outlast the copy.
        var outcome = (await router.SettleAsync([handle], LeaseAction.Postpone, AutoRenewal.LeaseMs))[0];
        if (outcome == LeaseOutcome.Applied)
        {
            foreach (var message in (await messages.ReadAsync(call.Request, queue, handle.Offset, handle.Offset + 1)).Messages)
                await messages.DeadLetterAsync(call.Request, group, queue.Topic, message, forward.DeliveryAttempt);
            outcome = (await router.SettleAsync([handle], LeaseAction.Accept))[0];
        }

        return new() { Status = StatusOf(outcome) };
    }

    private static V2.Status StatusOf(LeaseOutcome outcome) => outcome == LeaseOutcome.Expired ? Expired.Status : StatusException.Ok;

    private static async Task AcceptAsync(LeaseRouter router, List<(V2.AckMessageResultEntry Result, ReceiptHandle Handle)> entries)
    {
        try
        {
            var outcomes = await router.SettleAsync(entries.ConvertAll(entry => entry.Handle), LeaseAction.Accept);
            foreach (var (entry, outcome) in entries.Zip(outcomes))
                entry.Result.Status = StatusOf(outcome);
        }
        catch (Exception e) when (StatusException.StatusOf(e) is { } status)
        {
            entries.ForEach(entry => entry.Result.Status = status);
        }
    }

    private LeaseRouter RouterOf(GrpcCall call, string group) => new(grpc, call.Request.Sender.Caller, group);

    /// <summary>Parses a receipt handle, and checks READ on its topic.</summary>
    private (ReceiptHandle Handle, MessageQueue Queue) Resolve(GrpcCall call, string text)
    {
        var handle = ReceiptHandle.Parse(text);
        return grpc.Node.Image.FindTopic(handle.Partition.TopicId) is { } topic && handle.Partition.Partition < topic.Partitions.Count
            ? (handle, topics.QueueOf(call.Request, topic.Name, handle.Partition.Partition, AclOperation.Read))
            : throw new StatusException(V2.Code.InvalidReceiptHandle, "The topic of the receipt handle no longer exists.");
    }
}
