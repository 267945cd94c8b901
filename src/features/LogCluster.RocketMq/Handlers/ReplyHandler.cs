using System.Globalization;
using System.Text;
using LogCluster.Core.Buffers;
using LogCluster.RocketMq.Clients;
using LogCluster.RocketMq.Messages;
using LogCluster.RocketMq.Runtime;
using LogCluster.RocketMq.Wire;

namespace LogCluster.RocketMq.Handlers;

/// <summary>
/// Handles request-reply. The requester's node remembers each request until its timeout, and pushes the first reply without storing it.
/// The replier requires READ on the request's topic. Thread-safe.
/// </summary>
internal sealed class ReplyHandler(RocketMqContext node, ClientTable clients)
{
    private const int AwaitedBytes = 2 << 10;
    private const int TimeoutMsMax = 3_600_000;

    private readonly Dictionary<(string ClientId, string CorrelationId), Awaited> _awaited = [];

    /// <summary>Remembers a message if it is a request. A consumer that forwards a request does not become its requester.</summary>
    public void Expect(Request request, string topic, Message message)
    {
        if (
            message[PropertyNames.ReplyTo] is not { } replyTo
            || message[PropertyNames.CorrelationId] is not { } correlationId
            || (request.Client.Id ?? replyTo) != replyTo
        )
            return;
        var key = (Names.Identifier(replyTo), Names.Identifier(correlationId));
        var unitMs = request.Command.Dialect.ReplyTimeoutUnitMs;
        var timeoutMs = long.TryParse(message[PropertyNames.ReplyTimeoutMs], CultureInfo.InvariantCulture, out var ttl)
            ? Math.Clamp(ttl + 1, 1, TimeoutMsMax / unitMs) * unitMs
            : RocketMqContext.OneWayRetryMs;
        var memory = node.Budgets.Clients.ShareOf(request.Sender.Caller.Principal);
        lock (_awaited)
        {
            if (_awaited.GetValueOrDefault(key) is { Client.IsClosed: false })
                return;
            Remove(key);
            if (!memory.TryAcquire(AwaitedBytes))
                throw Request.OutOfMemory(memory);
            _awaited[key] = new(request.Client, topic, memory, ScheduleRemoval(key, timeoutMs));
        }
    }

    /// <summary>Handles the requests 324 and 325.</summary>
    public async Task<Command> ReplyAsync(Request request)
    {
        var header = new SendHeader(request.Command);
        var properties = MessageCodec.ReadProperties(header.Properties);
        var connection = request.Client.Connection;
        if (Encoding.UTF8.GetByteCount(header.Properties) > Message.PropertyBytesMax)
            throw new RemotingException(ResponseCode.MessageIllegal, $"The properties of a reply exceed {Message.PropertyBytesMax} bytes.");
        var push = new Command(RequestCode.PushReply)
        {
            ["producerGroup"] = header.ProducerGroup,
            ["topic"] = Names.Identifier(header.Topic),
            ["defaultTopic"] = Names.DefaultTopic,
            ["defaultTopicQueueNums"] = "1",
            ["queueId"] = "0",
            ["sysFlag"] = $"{header.SystemFlags}",
            ["bornTimestamp"] = $"{header.BornMs}",
            ["flag"] = $"{header.Flag}",
            ["properties"] = header.Properties,
            ["bornHost"] = $"{connection.Remote}",
            ["storeHost"] = $"{connection.Local}",
            ["storeTimestamp"] = $"{node.Runtime.TimestampMs}",
            Body = request.Command.Body,
        };
        var offer = new OfferReply
        {
            Caller = $"{request.Sender.Caller}",
            ClientId = properties.GetValueOrDefault(PropertyNames.ReplyTo, ""),
            CorrelationId = properties.GetValueOrDefault(PropertyNames.CorrelationId, ""),
            Frame = CommandCodec.ToBytes(push),
        };
        await node.Services.Quotas.PayAsync(request.Sender, QuotaKeys.Produce, offer.Frame.Length, () => node.IsStopped);
        return await clients.OfferAsync(offer) is not null
            ? SendHandler.RespondPending(request, partition: 0, offset: 0)
            : throw new RemotingException(
                ResponseCode.SystemError,
                "No requester awaits this reply, or the replier may not read the request's topic."
            );
    }

    /// <summary>Pushes a reply if its requester is connected to this node.</summary>
    public Task<OfferResult> AcceptAsync(OfferReply offer)
    {
        var (key, access) = (
            (offer.ClientId, offer.CorrelationId),
            node.Services.Authorizer.AccessOf(RocketMqContext.SenderOf(offer.Caller, "RocketMQ SendReply"))
        );
        Awaited? awaited;
        lock (_awaited)
            awaited = _awaited.GetValueOrDefault(key);
        var isPushed =
            awaited is not null
            && access.Check(AclOperation.Read, Resource.Topic(awaited.Topic)) is null
            && awaited.Client.TryPush(CommandCodec.Read(offer.Frame));
        if (isPushed)
            Remove(key);
        return Task.FromResult(new OfferResult { IsAccepted = isPushed });
    }

    private ITimer ScheduleRemoval((string, string) key, long afterMs) =>
        node.Time.CreateTimer(_ => Remove(key), null, TimeSpan.FromMilliseconds(afterMs), Timeout.InfiniteTimeSpan);

    private void Remove((string, string) key)
    {
        lock (_awaited)
        {
            if (!_awaited.Remove(key, out var awaited))
                return;
            awaited.Timeout.Dispose();
            awaited.Memory.Release(AwaitedBytes);
        }
    }

    private sealed record Awaited(RemotingClient Client, string Topic, MemoryBudget Memory, ITimer Timeout);
}
