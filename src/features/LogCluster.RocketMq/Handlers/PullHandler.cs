using LogCluster.Metadata.Controllers;
using LogCluster.RocketMq.Clients;
using LogCluster.RocketMq.Groups;
using LogCluster.RocketMq.Messages;
using LogCluster.RocketMq.Partitions;
using LogCluster.RocketMq.Runtime;
using LogCluster.RocketMq.Topics;
using LogCluster.RocketMq.Wire;

namespace LogCluster.RocketMq.Handlers;

/// <summary>
/// Handles the pulls 11 and 361.
/// <code>
/// 1. A paused group, or a retry topic that does not exist yet, returns nothing after a wait.
/// 2. After an offset reset, or if the topic was recreated, the client must first move to the right offset.
/// 3. The offset that the pull carries is committed.
/// 4. The leader reads and filters. Without messages it waits in steps, and holds almost no memory meanwhile.
/// </code>
/// </summary>
internal sealed class PullHandler(
    RocketMqContext node,
    TopicDirectory topics,
    QueueReader reader,
    LocalGroups groups,
    GroupCommands coordinator
)
{
    private const int CommitsFlag = 1;
    private const int WaitsFlag = 2;
    private const int HasSubscriptionFlag = 4;
    private const int HasFilterClassFlag = 8;

    /// <summary>The most messages in one response. Applications rely on this default of RocketMQ.</summary>
    private const int CountMax = 32;

    private const int BytesMax = 256 << 10;
    private const int WaitMsMax = 60_000;

    /// <summary>The interval at which a pull without a readable queue checks again.</summary>
    private const int PollMs = 500;

    public async Task<Command> PullAsync(Request request)
    {
        var command = request.Command;
        var (flags, offset) = (command.Int("sysFlag"), command.Long("queueOffset"));
        var deadlineMs = node.MonotonicMs + ((flags & WaitsFlag) == 0 ? 0 : Math.Clamp(command.Long("suspendTimeoutMillis"), 0, WaitMsMax));
        var queue = topics.QueueOf(request, AclOperation.Read);
        var group = groups.Enter(request, Names.KafkaGroup(command["consumerGroup"]));
        if (group.View is null)
            await group.FlushAsync();
        var revision = group.Revision;
        var filter = FilterOf(request, group, queue, flags);
        request.Reserve(filter.Expression.Length * MessageFilter.BytesPerCharacter);
        if (group.View?.IsPaused == true || !queue.Exists || node.Image.IsHidden(queue.Topic))
        {
            await WaitUntilReadableAsync(request, queue, deadlineMs);
            return Respond(ResponseCode.NoNewMessage, offset);
        }

        long? committed = (flags & CommitsFlag) != 0 && command.Long("commitOffset") is >= 0 and var given ? given : null;
        if (!group.TryUse(request.Client, queue))
        {
            if (await FindRestartAsync(request, group, queue) is var restart && (restart != offset || committed > restart))
                return Respond(ResponseCode.OffsetMoved, restart);
            group.Forget(request.Client, queue);
        }

        if (group.FollowReset(request.Client, queue, offset, committed) is { } reset)
            return Respond(ResponseCode.OffsetMoved, reset);
        if (committed is not null)
            group.Commit(request.Client, queue, committed.Value);
        var pulled = await ReadAsync(request, queue, filter, deadlineMs, () =>
            group.Revision == revision && group.TryUse(request.Client, queue)
        );
        if (group.Revision != revision)
            return Respond(ResponseCode.NoNewMessage, offset);
        if (pulled.ErrorCode == ErrorCode.OffsetOutOfRange)
            return await CorrectAsync(request, group, queue, offset);
        node.Metrics.OnDelivered(pulled.Count);
        var code =
            pulled.Count > 0 ? ResponseCode.Success
            : pulled.NextOffset > offset ? ResponseCode.PullAgain
            : ResponseCode.NoNewMessage;
        return Respond(code, pulled.NextOffset, pulled);
    }

    private static Command Respond(ResponseCode code, long nextOffset, PulledMessages? pulled = null) =>
        new(code)
        {
            ["suggestWhichBrokerId"] = "0",
            ["nextBeginOffset"] = $"{nextOffset}",
            ["minOffset"] = $"{pulled?.StartOffset ?? 0}",
            ["maxOffset"] = $"{Math.Max(nextOffset, pulled?.EndOffset ?? 0)}",
            Body = pulled?.Messages ?? default,
        };

    /// <summary>Returns the subscription in the pull, or else in the connection's last heartbeat. Own retries are not filtered.</summary>
    private static RocketMqGroup.Subscription FilterOf(Request request, LocalGroup group, MessageQueue queue, int flags) =>
        (flags & HasFilterClassFlag) != 0 ? throw RemotingException.Unsupported("filter classes")
        : RocketMqTopics.IsRetry(queue.Topic) && RocketMqTopics.GroupOf(queue.Topic) == group.Id ? new()
        : (flags & HasSubscriptionFlag) != 0
            ? Heartbeat.SubscriptionOf(
                queue.Topic,
                request.Command.Optional("expressionType"),
                request.Command.Optional("subscription") ?? ""
            )
        : group.MemberOf(request.Client)?.Subscriptions.Find(subscription => subscription.Topic == queue.Topic)
            ?? throw new RemotingException(
                ResponseCode.NoSubscription,
                $"No heartbeat on this connection has subscribed to {Names.WireTopic(queue.Topic)}."
            );

    /// <summary>Waits for one interval, and longer for a missing topic, so that the client does not spin.</summary>
    private async Task WaitUntilReadableAsync(Request request, MessageQueue queue, long deadlineMs)
    {
        while (node.MonotonicMs < deadlineMs && await node.PauseAsync(PollMs))
        {
            if (request.Client.IsClosed || node.Image.FindTopic(queue.Topic) is not null)
                return;
        }
    }

    private async Task<PulledMessages> ReadAsync(
        Request request,
        MessageQueue queue,
        RocketMqGroup.Subscription filter,
        long deadlineMs,
        Func<bool> isWanted
    )
    {
        var (offset, countMax) = (request.Command.Long("queueOffset"), request.Command.Int("maxMsgNums"));
        if (countMax <= 0)
            throw RemotingException.Invalid("The field maxMsgNums must be positive.");
        var wantedBytes = request.Command.Int("maxMsgBytes", fallback: 0) is > 0 and < BytesMax and var limit ? limit : BytesMax;
        var bytesMax = Math.Min(wantedBytes, node.Services.Quotas.FetchBytesMax(request.QuotaClient));
        for (var waitMs = 0; await reader.WaitForQuotaAsync(request, deadlineMs); )
        {
            var pull = new PullMessages
            {
                Offset = offset,
                CountMax = Math.Min(countMax, CountMax),
                BytesMax = waitMs == 0 ? bytesMax : Math.Min(bytesMax, QueueReader.UnreservedBytes),
                WaitMs = waitMs,
                FilterType = filter.Type,
                Filter = filter.Expression,
            };
            var pulled = await reader.ReserveAndPullAsync(request, queue, pull);
            waitMs = (int)Math.Min(deadlineMs - node.MonotonicMs, RocketMqContext.WaitMsMax);
            if (!isWanted() || pulled.ErrorCode != ErrorCode.None || pulled.NextOffset > offset || waitMs <= 0 || request.Client.IsClosed)
                return pulled;
        }

        return new() { NextOffset = offset };
    }

    /// <summary>Responds to an offset outside the log. A position beyond the end is from another log, so it must skip nothing.</summary>
    private async Task<Command> CorrectAsync(Request request, LocalGroup group, MessageQueue queue, long offset)
    {
        var range = await reader.LocateAsync(request, queue);
        var next = offset < range.StartOffset ? range.StartOffset : await FindRestartAsync(request, group, queue);
        return Respond(ResponseCode.OffsetMoved, next, new() { StartOffset = range.StartOffset, EndOffset = range.EndOffset });
    }

    /// <summary>Returns where a client with an invalid position continues: at the committed offset, or else at the log start.</summary>
    private async Task<long> FindRestartAsync(Request request, LocalGroup group, MessageQueue queue)
    {
        var committed = await coordinator.FindOffsetAsync(group.Id, queue);
        var range = await reader.LocateAsync(request, queue);
        return committed >= range.StartOffset && committed <= range.EndOffset ? committed.Value : range.StartOffset;
    }
}
