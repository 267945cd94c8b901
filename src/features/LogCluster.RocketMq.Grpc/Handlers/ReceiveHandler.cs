using Grpc.Core;
using LogCluster.RocketMq.Grpc.Clients;
using LogCluster.RocketMq.Grpc.Leases;
using LogCluster.RocketMq.Grpc.Runtime;
using LogCluster.RocketMq.Grpc.Wire;
using LogCluster.RocketMq.Runtime;

namespace LogCluster.RocketMq.Grpc.Handlers;

/// <summary>
/// Handles ReceiveMessage, a long poll over all partitions of a topic and the group's retry topic. It asks the leaders in turn for a lease,
/// and responds with the first lease that yields messages. If no leader has any, it waits for all of them. A wait acquires nothing, so an
/// abandoned poll hides no message. Thread-safe.
/// </summary>
internal sealed class ReceiveHandler(GrpcContext grpc, RouteHandler routes, LeasedMessages messages)
{
    /// <summary>The longest invisible duration, as in RocketMQ.</summary>
    public const int InvisibleMsMax = 12 * 3_600_000;

    /// <summary>The longest poll, which is also the default.</summary>
    public const int PollMsMax = 20_000;

    private const int BatchSizeMax = 1_024;

    /// <summary>The time that a poll leaves before the call's deadline, so that its response arrives.</summary>
    private const int ResponseMs = 500;

    private const int MissingTopicPollMs = 200;

    /// <summary>The longest random pause of members with different filters, so that the nearest one does not always win.</summary>
    private const int ContestedPauseMsMax = 100;

    private static readonly V2.Status NoMessage = new() { Code = V2.Code.MessageNotFound, Message = "There is no new message." };

    private RocketMqContext Node => grpc.Node;

    /// <summary>Sends the messages, and returns the final status of the call.</summary>
    public async Task<V2.Status> ReceiveAsync(
        GrpcCall call,
        V2.ReceiveMessageRequest receive,
        IServerStreamWriter<V2.ReceiveMessageResponse> stream,
        ServerCallContext context
    )
    {
        var (name, filter) = (Fields.TopicOf(receive.MessageQueue?.Topic), Fields.FilterOf(receive.FilterExpression));
        var (member, leaseMs) = (call.Client.MemberOf(call.GroupOf(receive.Group)), LeaseMsOf(receive));
        if (receive.BatchSize <= 0)
            throw new StatusException(V2.Code.BadRequest, "The batch size must be positive.");
        var (deadlineMs, aborted) = (Node.MonotonicMs + PollMsOf(receive, context), context.CancellationToken);
        member.Renewal.OnReceive(name, receive.AttemptId);
        do
        {
            if (routes.FindOrExpect(call, name, AclOperation.Read) is not { } topic)
            {
                await Node.PauseAsync(MissingTopicPollMs, aborted);
                continue;
            }

            var subscription = await member.SubscribeAsync(topic, filter);
            if (!await messages.WaitForQuotaAsync(call.Request, deadlineMs))
                break;
            var (leaders, hasLeased) = (LeadersOf(call, member, topic), false);
            foreach (var led in leaders.Where(led => !subscription.IsWaitingFor(led.Key)))
            {
                aborted.ThrowIfCancellationRequested();
                var leaseId = member.NewLeaseId();
                if (
                    await member.Router.AcquireAsync(led, leaseId, Math.Min(receive.BatchSize, BatchSizeMax), leaseMs) is not [_, ..] ranges
                )
                    continue;
                var delivery = new LeaseDelivery(grpc, messages, call.Request, member, subscription, stream)
                {
                    LeaseId = leaseId,
                    LeaseMs = leaseMs,
                };
                await delivery.RunAsync(ranges);
                if (receive.AutoRenew && delivery is { SentCount: > 0, IsSettled: true })
                    member.Renewal.Add(
                        name,
                        receive.AttemptId,
                        leaseId,
                        ranges.Select(one => new TopicIdPartition(one.TopicId, one.Partition))
                    );
                if (delivery.SentCount > 0 || delivery.Failure is not null)
                    return delivery.SentCount > 0 ? StatusException.Ok : delivery.Failure!;
                hasLeased = true;
            }

            call.Request.ReleaseDelivery();
            if (!hasLeased)
                await WaitAsync(member, subscription, leaders, deadlineMs, aborted);
        } while (Node.MonotonicMs < deadlineMs && !Node.IsStopped && !call.Client.Ended.IsCancellationRequested);
        return NoMessage;
    }

    private static int LeaseMsOf(V2.ReceiveMessageRequest receive) =>
        receive.AutoRenew ? AutoRenewal.LeaseMs
        : Fields.MsOf(receive.InvisibleDuration, InvisibleMsMax) is > 0 and var leaseMs ? leaseMs
        : throw new StatusException(V2.Code.IllegalInvisibleTime, "The invisible duration must be between 1 ms and 12 hours.");

    private long PollMsOf(V2.ReceiveMessageRequest receive, ServerCallContext context)
    {
        var wantedMs = receive.LongPollingTimeout is null ? PollMsMax : Fields.MsOf(receive.LongPollingTimeout, int.MaxValue);
        var leftMs = (long)(context.Deadline - Node.Time.GetUtcNow().UtcDateTime).TotalMilliseconds - ResponseMs;
        return wantedMs is null
            ? throw new StatusException(V2.Code.IllegalPollingTime, "The long polling timeout must not be negative.")
            : Math.Min(Math.Min(wantedMs.Value, PollMsMax), leftMs);
    }

    /// <summary>Groups the partitions by leader. They take turns at being first, so that a backlog in one starves no other.</summary>
    private List<IGrouping<NodeId, TopicIdPartition>> LeadersOf(GrpcCall call, GroupMember member, TopicImage topic)
    {
        var partitions = member.PartitionsOf(topic).ToList();
        if (
            Node.Image.FindTopic(RocketMqTopics.RetriesOf(member.Group)) is { } retries
            && retries.Id != topic.Id
            && call.Request.Access.Allows(AclOperation.Read, Resource.Topic(retries.Name))
        )
            partitions.AddRange(member.PartitionsOf(retries));
        var first = Node.NextRandom(Math.Max(1, partitions.Count));
        return [.. partitions.Skip(first).Concat(partitions.Take(first)).GroupBy(member.Router.LeaderOf)];
    }

    private async Task WaitAsync(
        GroupMember member,
        Subscription subscription,
        List<IGrouping<NodeId, TopicIdPartition>> leaders,
        long deadlineMs,
        CancellationToken aborted
    )
    {
        var leftMs = deadlineMs - Node.MonotonicMs;
        if (leftMs <= 0)
            return;
        using var end = CancellationTokenSource.CreateLinkedTokenSource(aborted);
        var waits = leaders.Select(led => subscription.WaitFor(led.Key, () => member.Router.WaitAsync(led)));
        await Task.WhenAny([.. waits, Node.PauseAsync(leftMs, end.Token)]);
        await end.CancelAsync();
        aborted.ThrowIfCancellationRequested();
        if (subscription.IsContested)
            await Node.PauseAsync(Node.NextRandom(ContestedPauseMsMax), aborted);
    }
}
