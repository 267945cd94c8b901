using LogCluster.Amqp.Wire;
using LogCluster.DeliveryEngine.Queues;
using LogCluster.Protocol.Amqp;
using LogCluster.QueueService.Clients;

namespace LogCluster.Amqp.Connections;

/// <summary>Translates the methods of an open channel into queue service calls, one method at a time.</summary>
internal sealed class OpenChannel(ChannelLine channel, ClientSession session)
{
    /// <summary>
    /// The maximum number of declarations that wait for earlier publishes. Beyond this limit, the client is assumed to declare before every
    /// publish.
    /// </summary>
    private const int WaitingDeclarationsMax = 16;

    private readonly QueueOperations _queues = new(session);
    private readonly ExchangeOperations _exchanges = new(session);
    private string? _lastDeclared;
    private int _waitingDeclarations;

    public ChannelPublisher Publisher { get; } = new(channel, session);

    public ChannelConsumers Consumers { get; } = new(channel, session);

    /// <summary>The channel's direct reply-to consumer, or null.</summary>
    public ReplyConsumer? Replies { get; private set; }

    /// <inheritdoc cref="ChannelPublisher.Publish"/>
    public void Publish(ClientMethod.Publish method)
    {
        if (method.Immediate)
            throw new AmqpException(ReplyCode.NotImplemented, "immediate=true");
        Publisher.Publish(new(method.Exchange, method.Key, method.Mandatory, method.Message, method.BodyBytes), Replies?.Address);
    }

    public void Settle(ClientMethod.Settle method)
    {
        var outcome =
            method.Id == MethodId.BasicAck ? Settlement.Accepted
            : !method.Requeue ? Settlement.Rejected
            : method.Id == MethodId.BasicNack ? Settlement.Returned
            : Settlement.Requeued;
        foreach (var delivery in Consumers.Unsettled.Select(method.Tag, method.Multiple))
        {
            if (Publisher.IsTransactional)
                delivery.Pending = outcome;
            else
                Consumers.Settle(delivery, outcome);
        }
    }

    /// <summary>
    /// Executes a method other than a publish or settlement. The method sees the effects of the channel's earlier publishes and
    /// settlements.
    /// </summary>
    public async Task ExecuteAsync(ClientMethod method)
    {
        await WaitForPublishesAsync(method);
        await session.WaitForTopologyAsync();
        Consumers.Flush();
        switch (method)
        {
            case ClientMethod.DeclareQueue declare:
                var (name, counts) = await _queues.DeclareAsync(declare.Request);
                _lastDeclared = name;
                Respond(method)?.Text(name).Long(counts.Messages).Long(counts.Consumers).End();
                break;
            case ClientMethod.PurgeQueue purge:
                var purged = await _queues.PurgeAsync(NameOf(purge.Name));
                Respond(method)?.Long(purged).End();
                break;
            case ClientMethod.DeleteQueue delete:
                var deleted = await _queues.DeleteAsync(NameOf(Declarations.Strip(delete.Name)), delete.IfUnused, delete.IfEmpty);
                Respond(method)?.Long(deleted).End();
                break;
            case ClientMethod.Consume consume:
                await ConsumeAsync(consume);
                break;
            case ClientMethod.Cancel cancel:
                await CancelAsync(cancel.Tag);
                Respond(method)?.Text(cancel.Tag).End();
                break;
            case ClientMethod.Get get:
                if (!await Consumers.TryGetAsync(NameOf(get.Queue), get.NoAck))
                    channel.Method(MethodId.BasicGetEmpty).Text("").End();
                break;
            case ClientMethod.Flow { Active: true }:
                Respond(method)?.Bit(true).End();
                break;
            case { Id: MethodId.AccessRequest }:
                Respond(method)?.Short(1).End();
                break;
            default:
                await ExecutePlainAsync(method);
                Respond(method)?.End();
                break;
        }
    }

    /// <summary>Closes the channel: requeues unacknowledged messages and confirms outstanding publishes.</summary>
    public async Task CloseAsync()
    {
        Replies?.End();
        if (session.IsLost || session.IsForced)
            Consumers.Unsettled.MarkLost();
        try
        {
            await Consumers.CloseAsync();
            await Publisher.DrainAsync();
        }
        finally
        {
            Publisher.Close();
        }
    }

    /// <summary>
    /// Waits for earlier publishes before a method runs. If a client declares before each publish, its declarations stop waiting; otherwise
    /// each flush would contain one message. Their message count may then omit in-flight messages. A passive declaration requests that
    /// count, so it always waits.
    /// </summary>
    private Task WaitForPublishesAsync(ClientMethod method)
    {
        var isDeclaration =
            method is ClientMethod.DeclareQueue { Passive: false } or ClientMethod.DeclareExchange or { Id: MethodId.QueueBind };
        Publisher.IsPacedByDeclarations = isDeclaration && _waitingDeclarations == WaitingDeclarationsMax;
        if (Publisher.IsPacedByDeclarations)
            return Task.CompletedTask;
        if (!isDeclaration)
            _waitingDeclarations = 0;
        else if (Publisher.WaitingSinceMs != long.MaxValue)
            _waitingDeclarations++;
        return Publisher.DrainAsync();
    }

    /// <summary>Executes a method whose response has no fields.</summary>
    private Task ExecutePlainAsync(ClientMethod method)
    {
        switch (method)
        {
            case ClientMethod.DeclareExchange declare:
                return _exchanges.DeclareAsync(declare.Request);
            case ClientMethod.DeleteExchange delete:
                return _exchanges.DeleteAsync(delete.Name, delete.IfUnused);
            case ClientMethod.Bind { IsToQueue: true, Target: "" } bind:
                var queue = NameOf("");
                return _exchanges.BindAsync(bind.Request with { Target = queue, Key = bind.Key.Length > 0 ? bind.Key : queue });
            case ClientMethod.Bind bind:
                return _exchanges.BindAsync(bind.Request);
            case ClientMethod.Qos { PrefetchBytes: 0 } qos:
                Consumers.SetPrefetch(qos.PrefetchCount, qos.Global);
                break;
            case ClientMethod.Recover { Requeue: true }:
                Consumers.Unsettled.Select(0, multiple: true).ForEach(delivery => Consumers.Settle(delivery, Settlement.Requeued));
                break;
            case { Id: MethodId.ConfirmSelect } when !Publisher.IsTransactional:
                Publisher.Confirms = true;
                break;
            case { Id: MethodId.TxSelect } when !Publisher.Confirms:
                Publisher.IsTransactional = true;
                break;
            case { Id: MethodId.TxCommit } when Publisher.IsTransactional:
                return CommitAsync();
            case { Id: MethodId.TxRollback } when Publisher.IsTransactional:
                Publisher.Rollback();
                foreach (var delivery in Consumers.Unsettled.All)
                    delivery.Pending = null;
                break;
            default:
                throw RefusalOf(method.Id);
        }

        return Task.CompletedTask;
    }

    private static AmqpException RefusalOf(MethodId id) =>
        id switch
        {
            MethodId.ChannelFlow => new(ReplyCode.NotImplemented, "active=false"),
            MethodId.BasicQos => new(ReplyCode.NotImplemented, "prefetch_size!=0"),
            MethodId.BasicRecover or MethodId.BasicRecoverAsync => new(ReplyCode.NotImplemented, "requeue=false"),
            MethodId.ConfirmSelect => AmqpException.Precondition("cannot switch from tx to confirm mode"),
            MethodId.TxSelect => AmqpException.Precondition("cannot switch from confirm to tx mode"),
            MethodId.TxCommit or MethodId.TxRollback => AmqpException.Precondition("channel is not transactional"),
            _ => new(ReplyCode.CommandInvalid, "unimplemented method"),
        };

    /// <summary>
    /// Commits the channel's transaction. Publishes are committed first, so an interrupted commit may repeat work, but loses none.
    /// </summary>
    private async Task CommitAsync()
    {
        await Publisher.CommitAsync();
        foreach (var delivery in Consumers.Unsettled.All.Where(delivery => delivery.Pending is not null).ToList())
            Consumers.Settle(delivery, delivery.Pending!.Value);
    }

    private async Task ConsumeAsync(ClientMethod.Consume method)
    {
        var name = NameOf(method.Queue);
        var tag = method.Tag.Length > 0 ? method.Tag : $"amq.ctag-{session.Node.NewId()}";
        if (Consumers.Has(tag) || Replies?.Tag == tag)
            throw new AmqpException(ReplyCode.NotAllowed, $"attempt to reuse consumer tag '{tag}'");
        if (name == ReplyConsumer.PseudoQueue)
        {
            if (!method.NoAck || Replies is not null)
                throw AmqpException.Precondition(method.NoAck ? "reply consumer already set" : "reply consumer cannot acknowledge");
            Replies = new(tag, Consumers, session);
        }
        else
        {
            await Consumers.ConsumeAsync(name, new(tag, method.NoAck, method.Exclusive, method.Arguments));
        }

        Respond(method)?.Text(tag).End();
    }

    private Task CancelAsync(string tag)
    {
        if (Replies?.Tag != tag)
            return Consumers.CancelAsync(tag);
        Replies.End();
        Replies = null;
        return Task.CompletedTask;
    }

    /// <summary>Resolves a queue name. An empty name stands for the queue that the channel has declared last.</summary>
    private string NameOf(string queue) =>
        queue.Length > 0 ? queue : _lastDeclared ?? throw new AmqpException(ReplyCode.NotFound, "no previously declared queue");

    private FrameWriter? Respond(ClientMethod method) => method.NoWait ? null : channel.Method(method.ResponseId);
}
