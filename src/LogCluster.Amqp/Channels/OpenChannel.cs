using LogCluster.Amqp.Sessions;
using LogCluster.Amqp.Wire;
using LogCluster.Messaging.Queues;

namespace LogCluster.Amqp.Channels;

/// <summary>Carries out the methods of one channel between its open and its close, one at a time.</summary>
internal sealed class OpenChannel(IChannel channel, Session session)
{
    private readonly QueueMethods _queues = new(session);
    private ReplyConsumer? _replies;

    public ChannelPublisher Publisher { get; } = new(channel, session);

    public ChannelConsumers Consumers { get; } = new(channel, session);

    /// <inheritdoc cref="ChannelPublisher.Publish"/>
    public void Publish(ClientMethod.Publish method) => Publisher.Publish(method, _replies?.Address);

    public void Settle(ClientMethod.Settle method)
    {
        var outcome =
            method.Id == MethodId.BasicAck ? Settlement.Accepted
            : method.Requeue ? Settlement.Requeued
            : Settlement.Rejected;
        foreach (var delivery in Consumers.Unsettled.Select(method.Tag, method.Multiple))
        {
            if (Publisher.IsTransactional)
                delivery.Pending = outcome;
            else
                Consumers.Settle(delivery, outcome);
        }
    }

    /// <summary>Any other method. It sees the effects of all earlier publishes and settlements of the channel.</summary>
    public async Task ExecuteAsync(ClientMethod method)
    {
        await Publisher.DrainAsync();
        await session.WaitForTopologyAsync();
        Consumers.Flush();
        switch (method)
        {
            case ClientMethod.DeclareQueue declare:
                var (name, counts) = await _queues.DeclareAsync(declare);
                Respond(method)?.Text(name).Long(counts.Messages).Long(counts.Consumers).End();
                break;
            case ClientMethod.PurgeQueue purge:
                var purged = await _queues.PurgeAsync(purge);
                Respond(method)?.Long(purged).End();
                break;
            case ClientMethod.DeleteQueue delete:
                var deleted = await _queues.DeleteAsync(delete);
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
                if (!await Consumers.TryGetAsync(_queues.Readable(get.Queue), get))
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

    /// <summary>Gives back what the client holds, and confirms what it has published.</summary>
    public async Task CloseAsync()
    {
        _replies?.End();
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

    /// <summary>The methods whose response has no fields.</summary>
    private Task ExecutePlainAsync(ClientMethod method)
    {
        switch (method)
        {
            case ClientMethod.DeclareExchange declare:
                return new ExchangeMethods(session).DeclareAsync(declare);
            case ClientMethod.DeleteExchange delete:
                return new ExchangeMethods(session).DeleteAsync(delete);
            case ClientMethod.Bind { IsToQueue: true, Target: "" } bind:
                var queue = _queues.NameOf("");
                return new ExchangeMethods(session).BindAsync(bind with { Target = queue, Key = bind.Key.Length > 0 ? bind.Key : queue });
            case ClientMethod.Bind bind:
                return new ExchangeMethods(session).BindAsync(bind);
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

    /// <summary>The publishes come first, so an interrupted commit may repeat work, but loses none.</summary>
    private async Task CommitAsync()
    {
        await Publisher.CommitAsync();
        foreach (var delivery in Consumers.Unsettled.All.Where(delivery => delivery.Pending is not null).ToList())
            Consumers.Settle(delivery, delivery.Pending!.Value);
    }

    private async Task ConsumeAsync(ClientMethod.Consume method)
    {
        var name = _queues.NameOf(method.Queue);
        var tag = method.Tag.Length > 0 ? method.Tag : $"amq.ctag-{session.Node.NewId()}";
        if (Consumers.Has(tag) || _replies?.Tag == tag)
            throw new AmqpException(ReplyCode.NotAllowed, $"attempt to reuse consumer tag '{tag}'");
        if (name == ReplyConsumer.PseudoQueue)
        {
            if (!method.NoAck || _replies is not null)
                throw AmqpException.Precondition(method.NoAck ? "reply consumer already set" : "reply consumer cannot acknowledge");
            _replies = new(tag, Consumers, session);
        }
        else
        {
            var queue = _queues.Readable(name);
            foreach (var argument in method.Arguments.Fields)
            {
                if (ChannelConsumer.FaultOf(argument) is { } fault)
                    throw AmqpException.Precondition($"invalid arg '{argument.Name}' for {queue}: {fault}");
            }

            if (method.Exclusive && queue.PartitionCount(session.Node.Image) > 1)
                throw AmqpException.Precondition($"{queue} has several partitions, so no consumer can have it alone");
            await Consumers.ConsumeAsync(queue, tag, method);
        }

        Respond(method)?.Text(tag).End();
    }

    private Task CancelAsync(string tag)
    {
        if (_replies?.Tag != tag)
            return Consumers.CancelAsync(tag);
        _replies.End();
        _replies = null;
        return Task.CompletedTask;
    }

    private FrameWriter? Respond(ClientMethod method) => method.NoWait ? null : channel.Method(method.ResponseId);
}
