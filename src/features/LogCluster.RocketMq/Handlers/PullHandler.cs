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
/// 1. A consumer that has guessed its start position must first move to the offset of its group.
/// 2. A paused group, or a retry topic that does not exist yet, returns nothing after a wait.
/// 3. After an offset reset, or if the topic was recreated, the client must first move to the right offset.
/// 4. The offset that the pull carries is committed.
/// 5. The leader reads and filters. Without messages it waits in steps, and holds almost no memory meanwhile.
/// 6. The pull fails at a message that only other members subscribe to, because the client would commit past it.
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
    /// <summary>The most messages in one response. Applications rely on this default of RocketMQ.</summary>
    private const int CountMax = 32;

    private const int BytesMax = 256 << 10;
    private const int WaitMsMax = 60_000;

    /// <summary>The interval at which a pull without a readable queue checks again.</summary>
    private const int PollMs = 500;

    /// <summary>The fixed wait of the C++ push consumer, which identifies it on a connection without a heartbeat.</summary>
    private const int CppPushWaitMs = 15_000;

    private readonly StartOffsets _starts = new(node, reader, coordinator);

    public async Task<Command> PullAsync(Request request)
    {
        var header = new PullHeader(request.Command);
        var (offset, deadlineMs) = (header.Offset, node.MonotonicMs + Math.Min(header.WaitMs, WaitMsMax));
        var queue = topics.QueueOf(request, AclOperation.Read);
        var group = groups.Enter(request, Names.KafkaGroup(request.Command["consumerGroup"]));
        if (group.View is null)
            await group.FlushAsync();
        var (revision, member) = (group.Revision, group.MemberOf(request.Client));
        if (member is { IsBroadcasting: true } && !node.Image.ConfigOfGroup(group.Id, node.Config).RocketmqBroadcastEnable)
            throw new RemotingException(
                ResponseCode.NoPermission,
                $"The group {group.Id} forbids broadcasting. Set its rocketmq.broadcast.enable, or run mqadmin updateSubGroup -d true."
            );
        var filter = FilterOf(header, group, member, queue);
        var others = SharesQueues(header, member, queue) ? group.ShareFilter(request.Client, filter) : [];
        request.Reserve(
            (filter.Expression.Length + others.Sum(other => other.Subscription.Expression.Length)) * MessageFilter.BytesPerCharacter
        );
        var isReadable = queue.Exists && !node.Image.IsHidden(queue.Topic);
        if (
            isReadable
            && MayHaveGuessed(request, header, member)
            && !group.HasPositionIn(request.Client, queue)
            && await FindStartAsync(request, group, member, queue) is { } start
            && start != offset
        )
            return Respond(ResponseCode.OffsetMoved, start);
        if (group.View?.IsPaused == true || !isReadable)
        {
            await WaitAsync(request, deadlineMs, until: () => node.Image.FindTopic(queue.Topic) is not null);
            return Respond(ResponseCode.NoNewMessage, offset);
        }

        if (!group.TryUse(request.Client, queue))
        {
            var restart = await _starts.FindRestartAsync(request, group.Id, queue);
            if (restart != offset || (header.Commit > restart && !request.Command.Dialect.RetainsCommitAfterMove))
                return Respond(ResponseCode.OffsetMoved, restart);
            group.Forget(request.Client, queue);
        }

        if (group.AcceptPosition(request.Client, queue, offset, header.Commit) is { } reset)
            return Respond(ResponseCode.OffsetMoved, reset);
        var pulled = await ReadAsync(request, header, queue, filter, others, deadlineMs, () =>
            group.Revision == revision && group.TryUse(request.Client, queue)
        );
        var isBlocked = pulled.WantedBy >= 0 && pulled.NextOffset == offset;
        if (isBlocked)
            await WaitAsync(request, Math.Min(deadlineMs, node.MonotonicMs + RocketMqContext.WaitMsMax), until: () =>
                group.Revision != revision
            );
        if (group.Revision != revision)
            return Respond(ResponseCode.NoNewMessage, offset);
        if (isBlocked)
            throw Blocked(queue, offset, others[pulled.WantedBy]);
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

    private static RemotingException Blocked(MessageQueue queue, long offset, MemberList.Filter other) =>
        new(
            ResponseCode.SystemError,
            $"Cannot skip offset {offset} of {queue}, because the member {other.ClientId} subscribes to that message. "
                + "Give all members of the group the same subscription, or use a separate group for each subscription."
        );

    /// <summary>Returns the subscription in the pull, or else in the connection's last heartbeat. Own retries are not filtered.</summary>
    private static RocketMqGroup.Subscription FilterOf(
        PullHeader header,
        LocalGroup group,
        RocketMqGroup.Client? member,
        MessageQueue queue
    ) =>
        RocketMqTopics.IsRetry(queue.Topic) && RocketMqTopics.GroupOf(queue.Topic) == group.Id
            ? new()
            : header.SubscriptionTo(queue.Topic)
                ?? member?.Subscriptions.Find(subscription => subscription.Topic == queue.Topic)
                ?? throw new RemotingException(
                    ResponseCode.NoSubscription,
                    $"No heartbeat on this connection has subscribed to {Names.WireTopic(queue.Topic)}."
                );

    /// <summary>Returns false for broadcasting consumers and manual pull consumers, which manage their own positions.</summary>
    private static bool SharesQueues(PullHeader header, RocketMqGroup.Client? member, MessageQueue queue) =>
        member is null
        || (
            !member.IsBroadcasting
            && member.Subscriptions.Find(subscription => subscription.Topic == queue.Topic) is { } subscribed
            && (!subscribed.IsPlaceholder || header.IsLite || member.ConsumeType != Heartbeat.PullConsumer)
        );

    /// <summary>Returns whether a consumer may lack its group's offset. If it had a positive offset, it would commit it.</summary>
    private static bool MayHaveGuessed(Request request, PullHeader header, RocketMqGroup.Client? member) =>
        request.Command.Dialect.IgnoresOffsetQueryFailures
        && header.Commit is null
        && (member is null ? header.WaitMs == CppPushWaitMs : member is { ConsumeType: Heartbeat.PushConsumer, IsBroadcasting: false });

    /// <summary>Returns the group's offset. A consumer without a heartbeat may be broadcasting, so only a stored commit moves it.</summary>
    private Task<long?> FindStartAsync(Request request, LocalGroup group, RocketMqGroup.Client? member, MessageQueue queue) =>
        member is null ? coordinator.FindCommitAsync(group.Id, queue) : _starts.FindAsync(request, group.Id, queue);

    /// <summary>Waits for at least one interval, so that the client does not spin.</summary>
    private async Task WaitAsync(Request request, long deadlineMs, Func<bool> until)
    {
        while (node.MonotonicMs < deadlineMs && await node.PauseAsync(PollMs))
        {
            if (request.Client.IsClosed || until())
                return;
        }
    }

    private async Task<PulledMessages> ReadAsync(
        Request request,
        PullHeader header,
        MessageQueue queue,
        RocketMqGroup.Subscription filter,
        List<MemberList.Filter> others,
        long deadlineMs,
        Func<bool> isWanted
    )
    {
        var (offset, wantedBytes) = (header.Offset, Math.Min(header.BytesMax, BytesMax));
        var bytesMax = Math.Min(wantedBytes, node.Services.Quotas.FetchBytesMax(request.QuotaClient));
        for (var waitMs = 0; await reader.WaitForQuotaAsync(request, deadlineMs); )
        {
            var pull = new PullMessages
            {
                Offset = offset,
                CountMax = Math.Min(header.CountMax, CountMax),
                BytesMax = waitMs == 0 ? bytesMax : Math.Min(bytesMax, QueueReader.UnreservedBytes),
                WaitMs = waitMs,
                FilterType = filter.Type,
                Filter = filter.Expression,
                OtherFilters = others.ConvertAll(other => new PullMessages.OtherFilter
                {
                    Type = other.Subscription.Type,
                    Expression = other.Subscription.Expression,
                }),
            };
            var pulled = await reader.ReserveAndPullAsync(request, queue, pull);
            waitMs = (int)Math.Min(deadlineMs - node.MonotonicMs, RocketMqContext.WaitMsMax);
            var hasResult = pulled.ErrorCode != ErrorCode.None || pulled.NextOffset > offset || pulled.WantedBy >= 0;
            if (!isWanted() || hasResult || waitMs <= 0 || request.Client.IsClosed)
                return pulled;
        }

        return new() { NextOffset = offset };
    }

    /// <summary>
    /// Responds to an offset outside the log. A position beyond the end is from another log, and a negative one from a failed offset query,
    /// so both continue at the committed offset.
    /// </summary>
    private async Task<Command> CorrectAsync(Request request, LocalGroup group, MessageQueue queue, long offset)
    {
        var range = await reader.LocateAsync(request, queue);
        var next = offset >= 0 && offset < range.StartOffset ? range.StartOffset : await _starts.FindRestartAsync(request, group.Id, queue);
        return Respond(ResponseCode.OffsetMoved, next, new() { StartOffset = range.StartOffset, EndOffset = range.EndOffset });
    }
}
