using LogCluster.Core;
using LogCluster.Core.Security;
using LogCluster.Protocol.Amqp;
using LogCluster.QueueService.Topologies;
using LogCluster.Rules;

namespace LogCluster.QueueService.Clients;

/// <summary>Creates, replaces and deletes topic subscriptions for one client. Throws <see cref="AmqpException"/>.</summary>
internal readonly struct SubscriptionOperations(ClientSession session)
{
    /// <summary>How long a non-durable shared subscription survives if no leader has seen its consumers leave.</summary>
    private const int OrphanedMs = 60_000;

    /// <summary>Returns the stored subscription with this client id and name, or throws if there is none.</summary>
    public Subscription Find(Subscription named) =>
        session.FindQueue(named.QueueName, AclOperation.Read)?.Subscription
        ?? throw session.NotFound("subscription", Excerpt.Of(named.Name));

    /// <summary>
    /// Creates the queue of a durable or shared subscription. An unused subscription is replaced if its topic or filter differs.
    /// </summary>
    public async Task DeclareAsync(Subscription wanted)
    {
        var (name, queues) = (wanted.QueueName, new QueueOperations(session));
        var known = session.FindQueue(name, AclOperation.Read)?.Subscription;
        if (known == wanted)
        {
            await queues.AutoCreateAsync(name);
            return;
        }

        if (known is not null && known.IsShared != wanted.IsShared)
            throw AmqpException.Precondition(
                $"the subscription '{Excerpt.Of(wanted.Name)}' exists, and is {(known.IsShared ? "" : "not ")}shared"
            );
        if (known is not null)
        {
            // Nothing is deleted unless its replacement can be created and bound.
            _ = session.FindQueue(name, AclOperation.Create);
            _ = session.FindQueue(name, AclOperation.Write);
            var (user, topology) = (session.Connection.Caller.Principal, session.Topology);
            if (SelectorBudget.FaultOf(wanted, session.VirtualHost, user, () => topology.Queues) is { } fault)
                throw AmqpException.Precondition(fault);

            // Release 0.11.0 took such a topic literally, so an unchanged client must not discard its messages.
            await (AddressSyntax.IsStructured(known.Topic) ? queues.DeleteAsync(name, ifUnused: true, ifEmpty: true) : DeleteAsync(known));
        }

        // A non-durable subscription is replicated too, so that it survives the node of its first consumer.
        var request = wanted.IsDurable
            ? QueueRequest.AutoCreating(name)
            : new(name, Durable: true, Exclusive: false, AutoDelete: true, FieldTable.Of(Field.Of("x-expires", OrphanedMs)));
        await queues.DeclareAsync(request with { IsForLink = true, Subscription = wanted });
        if (Find(wanted) != wanted)
            throw InUse(wanted);
    }

    /// <summary>
    /// Binds a subscription's queue to its topic. If the user lacks write permission on the queue, an existing binding is left unchanged.
    /// </summary>
    public Task BindAsync(string name, (string Exchange, string Key) topic) =>
        session.Readable(name) is var queue && !session.Permissions.Allows(AclOperation.Write, queue.Protection) && IsBound(queue, topic)
            ? session.ConfirmKnownAsync()
            : new ExchangeOperations(session).BindAsync(new(topic.Exchange, name, IsToQueue: true, topic.Key, default));

    /// <summary>Binds an ordinary queue to a topic. A consumer that may not do so can still use an existing binding.</summary>
    public async Task BindConsumerQueueAsync(string name, string topic)
    {
        // The consumers of two topics would take each other's messages.
        var queue = session.Readable(name);
        var isBound = IsBound(queue, (Subscription.Exchange, topic));
        if (!isBound && session.Topology.BindingsTo(queue).Exists(binding => binding.Source.Name == Subscription.Exchange))
            throw AmqpException.Precondition($"{queue} is bound to another topic; choose another queue name, or bind it explicitly");
        try
        {
            await BindAsync(name, (Subscription.Exchange, topic));
        }
        catch (AmqpException e) when (e.Code == ReplyCode.AccessRefused && isBound)
        {
            await session.ConfirmKnownAsync();
        }
    }

    /// <summary>Deletes a subscription with its messages, unless it has a consumer.</summary>
    public async Task DeleteAsync(Subscription subscription)
    {
        try
        {
            await new QueueOperations(session).DeleteAsync(subscription.QueueName, ifUnused: true, ifEmpty: false);
        }
        catch (AmqpException e) when (e is { Code: ReplyCode.PreconditionFailed, Condition: null })
        {
            throw InUse(subscription);
        }
    }

    public static AmqpException InUse(Subscription subscription) =>
        new(ReplyCode.ResourceLocked, $"the subscription '{Excerpt.Of(subscription.Name)}' is in use; close its other consumers first");

    private bool IsBound(AmqpQueue queue, (string Exchange, string Key) topic) =>
        session.Topology.BindingsTo(queue).Exists(binding => (binding.Source.Name, binding.Record.Key) == topic);
}
