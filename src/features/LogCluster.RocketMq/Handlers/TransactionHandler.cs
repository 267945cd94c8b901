using System.Globalization;
using System.IO.Hashing;
using System.Text;
using LogCluster.Core.Wire;
using LogCluster.DeliveryEngine.Exchanges;
using LogCluster.Records;
using LogCluster.RocketMq.Clients;
using LogCluster.RocketMq.Messages;
using LogCluster.RocketMq.Partitions;
using LogCluster.RocketMq.Runtime;
using LogCluster.RocketMq.Topics;
using LogCluster.RocketMq.Wire;

namespace LogCluster.RocketMq.Handlers;

/// <summary>
/// Handles transactional messages, which are prepared messages of their topic's exchange. The first commit or rollback wins.
/// <para>
/// Older clients name no topic when they end a transaction, but all echo two numbers of the send response. The queue offset identifies the
/// exchange. The physical offset is a random <em>token</em>. The message id is not unique, because applications reuse message objects.
/// </para>
/// </summary>
internal sealed class TransactionHandler(RocketMqContext node, TopicDirectory topics, MessageStore store, ClientTable clients)
    : ICheckBackSender
{
    private const int Unknown = 0;
    private const int Commit = 8;
    private const int Rollback = 12;

    /// <summary>Offers a check-back to the local producers of the gRPC protocol, and returns whether one has accepted it.</summary>
    public Func<OfferCheckBack, bool>? OfferToGrpc { get; set; }

    /// <summary>
    /// Returns whether a client may get a check-back. Producer groups have no ACLs, so the producer must be allowed to write to the topic,
    /// and must have the user that sent the message, unless that was anonymous.
    /// </summary>
    public static bool MayCheck(RemotingClient client, OfferCheckBack offer) =>
        client.IsProducerOf(offer.ProducerGroup)
        && client.AcceptsPushes
        && (offer.User == $"{client.Connection.Caller.Principal}" || offer.User == $"{Principal.Anonymous}")
        && client.Allows(AclOperation.Write, offer.Topic);

    /// <summary>Stores a half message, and returns the two numbers that identify it.</summary>
    public async Task<(long Handle, long Token)> PrepareAsync(
        Request request,
        TopicImage topic,
        int partition,
        Message message,
        List<(string, string)> timing
    )
    {
        var group = Names.Identifier(message[PropertyNames.ProducerGroup] ?? new SendHeader(request.Command).ProducerGroup);
        message.Properties[PropertyNames.ProducerGroup] = group;
        message.Properties.TryAdd(PropertyNames.UniqueKey, $"{message.BornMs:X16}{node.NextRandom():X8}{node.NextRandom():X8}");
        request.Client.AddProducerGroup(group);
        var user = $"{request.Sender.Caller.Principal}";
        var token = NewToken(message);
        List<(string, string)> instructions =
        [
            .. timing,
            (QueueHeaders.Action, "prepare"),
            (QueueHeaders.MessageId, IdOf(token, group)),
            (MessageRecords.ProducerHeader, user),
        ];
        if (SendHandler.NumberOf(message, PropertyNames.FirstCheckSeconds) is > 0 and var seconds)
            instructions.Add((QueueHeaders.FirstCheckMs, $"{Math.Min(seconds, int.MaxValue / 1_000) * 1_000}"));
        var (exchange, _) = await store.DeferAsync(request, topic, partition, message, instructions);
        return (TopicDirectory.HandleOf(exchange), token);
    }

    /// <summary>Handles request 37. If it fails, a check-back repeats the decision.</summary>
    public async Task<Command> EndAsync(Request request)
    {
        var command = request.Command;
        var action = command.Int("commitOrRollback") switch
        {
            Unknown => null,
            Commit => "commit",
            Rollback => "rollback",
            var other => throw RemotingException.Invalid($"The transaction state {other} is unknown."),
        };
        if (action is null)
            return Command.Success();
        var exchange = topics.FindExchange(command.Long("tranStateTableOffset"))
            ?? throw new RemotingException(ResponseCode.NotFound, "The topic of the transaction is unknown.");
        await DecideAsync(request, exchange, command.Long("commitLogOffset"), Names.Identifier(command["producerGroup"]), action);
        return Command.Success();
    }

    /// <summary>Stores the decision about a half message.</summary>
    /// <param name="action">The exchange action: commit or rollback.</param>
    public async Task DecideAsync(Request request, TopicImage exchange, long token, string group, string action)
    {
        request.Require(AclOperation.Write, RocketMqTopics.OwnerOf(exchange.Name)!.Value);
        if (token <= 0)
            throw RemotingException.Invalid("The request does not identify a half message: its commitLogOffset is missing.");
        var id = IdOf(token, group);
        await store.InstructAsync(
            request,
            exchange,
            new(null, null, [RecordHeader.OfText(QueueHeaders.Action, action), RecordHeader.OfText(QueueHeaders.MessageId, id)])
        );
    }

    public void Send(string exchange, ExchangeMessage message)
    {
        if (message.Checks > 1 && !node.Failpoints.RepeatsCheckBacks)
            return;
        var memory = node.Budgets.Deliveries.ShareOf(Tenants.UserOf(exchange));
        var bytes = (2L * (message.Value?.Length ?? 0)) + QueueReader.UnreservedBytes;
        if (node.Image.FindTopic(exchange) is not { } topic || BuildCheckBack(topic, message) is not { } offer || !memory.TryAcquire(bytes))
            return;
        node.Spawn(async () =>
        {
            await clients.OfferAsync(offer, isRandomOrder: true);
            memory.Release(bytes);
        });
    }

    /// <summary>Pushes a check-back to a random local producer that may get it.</summary>
    public Task<OfferResult> AcceptAsync(OfferCheckBack offer)
    {
        var producers = clients.Where(client => MayCheck(client, offer));
        var isAccepted =
            producers.Count > 0
                ? producers[node.NextRandom() % producers.Count].TryPush(CommandCodec.Read(offer.Frame))
                : OfferToGrpc?.Invoke(offer) == true;
        return Task.FromResult(new OfferResult { IsAccepted = isAccepted });
    }

    private static string IdOf(long token, string group) => $"{token}:{group}";

    private long NewToken(Message message) =>
        node.Failpoints.IssuesUniqueTokens
            ? ((long)node.NextRandom() << 31) + node.NextRandom() + 1
            : Crc32.HashToUInt32(Encoding.UTF8.GetBytes(message[PropertyNames.UniqueKey]!));

    private OfferCheckBack? BuildCheckBack(TopicImage exchange, ExchangeMessage pending)
    {
        if (
            HeaderOf(QueueHeaders.MessageId).Split(':', 2) is not [var token, var group]
            || RocketMqTopics.OwnerOf(exchange.Name) is not { Name: var topic }
        )
            return null;
        var message = MessageRecords.From(pending);
        message.Properties[PropertyNames.IsHalfMessage] = "true";
        message.Properties[PropertyNames.CheckCount] = $"{pending.Checks}";
        using var body = new WireWriter();
        new MessageCodec(
            topic,
            int.TryParse(HeaderOf(QueueHeaders.Partition), CultureInfo.InvariantCulture, out var index) ? index : 0,
            storeHost: 0,
            node.ClusterName
        ).Write(body, message);
        var id = message[PropertyNames.UniqueKey] ?? "";
        var command = new Command(RequestCode.CheckTransaction)
        {
            ["topic"] = Names.WireTopic(topic),
            ["tranStateTableOffset"] = $"{TopicDirectory.HandleOf(exchange)}",
            ["commitLogOffset"] = token,
            ["msgId"] = id,
            ["transactionId"] = id,
            ["offsetMsgId"] = id,
            Body = body.WrittenMemory,
        };
        return new()
        {
            Topic = topic,
            ProducerGroup = group,
            User = HeaderOf(MessageRecords.ProducerHeader),
            Frame = CommandCodec.ToBytes(command),
        };

        string HeaderOf(string name) =>
            Encoding.UTF8.GetString((pending.Headers.FindLast(header => header.Name == name)?.Value ?? default).Span);
    }
}
