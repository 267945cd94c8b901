using LogCluster.Amqp.Publishing;
using LogCluster.Amqp.Runtime;
using LogCluster.Amqp.Sessions;
using LogCluster.Amqp.Topologies;
using LogCluster.Amqp.Wire;
using LogCluster.Core.Security;
using LogCluster.Core.Waiting;
using LogCluster.Metadata.Controllers;
using LogCluster.Metadata.Images;
using LogCluster.Protocol;

namespace LogCluster.Amqp.Channels;

/// <summary>Declares, purges and deletes the queues of one channel, with RabbitMQ's checks in RabbitMQ's order.</summary>
internal sealed class QueueMethods(Session session)
{
    private const string Kind = "queue";

    private string? _lastDeclared;

    private AmqpContext Node => session.Node;

    /// <summary>An empty name stands for the queue that the channel has declared last.</summary>
    public string NameOf(string given) =>
        given.Length > 0 ? given : _lastDeclared ?? throw new AmqpException(ReplyCode.NotFound, "no previously declared queue");

    /// <summary>Finds a queue whose messages the client may take.</summary>
    public AmqpQueue Readable(string given)
    {
        var name = NameOf(given);
        var queue = session.FindQueue(name, AclOperation.Read) ?? throw session.NotFound(Kind, name);
        session.Rights.RequireReading(queue);
        return session.Unlocked(queue);
    }

    public async Task<(string Name, QueueCounts Counts)> DeclareAsync(ClientMethod.DeclareQueue method)
    {
        var name = Declarations.Strip(method.Name);
        if (name.StartsWith(ReplyConsumer.PseudoQueue, StringComparison.Ordinal))
        {
            var exists = ReplyConsumer.TryParse(name) is { } address
                ? await ReplyConsumer.SendAsync(address, default, session)
                : name == ReplyConsumer.PseudoQueue;
            return exists ? (_lastDeclared = name, new() { Consumers = 1 }) : throw session.NotFound(Kind, name);
        }

        if (!method.Passive && Declarations.IsReserved(name))
            throw Declarations.Reserved(Kind, name);
        if (!method.Passive && name.Length == 0)
            name = $"amq.gen-{Node.NewId()}";
        var counts = await session.Waits.RetryAsync(() => TryDeclareAsync(name, method), "the leader of a queue");
        return (_lastDeclared = name, counts);
    }

    /// <summary>Returns the number of dropped messages.</summary>
    public async Task<long> PurgeAsync(ClientMethod.PurgeQueue method)
    {
        var queue = Readable(method.Name);
        var counts = await CountAsync(queue, purges: true);
        session.Rights.Audit($"purged {queue}");
        return counts.Messages;
    }

    /// <summary>Returns the number of messages that waited.</summary>
    public async Task<long> DeleteAsync(ClientMethod.DeleteQueue method)
    {
        var name = NameOf(Declarations.Strip(method.Name));
        var queue = session.Topology.FindQueue(session.VirtualHost, name);
        var resource = queue is null ? session.ResourceOf(name) : Resource.Topic(queue.Record.Resource);
        session.Rights.Require(Destination.Describe(Kind, name, session.VirtualHost), AclOperation.Delete, resource);
        if (queue is null)
            return 0;
        if (session.Unlocked(queue).Record.OwnsTopic && !Node.Config.DeleteTopicEnable)
            throw new AmqpException(ReplyCode.AccessRefused, $"{queue} is a topic, and delete.topic.enable is false");
        // A queue without a leader can still be deleted.
        var counts =
            method.IfEmpty || method.IfUnused ? await CountAsync(queue, purges: false) : await TryCountAsync(queue, purges: false) ?? new();
        if (method.IfEmpty && counts.Messages > 0)
            throw AmqpException.Precondition($"{queue} not empty");
        if (method.IfUnused && counts.Consumers > 0)
            throw AmqpException.Precondition($"{queue} in use");
        await session.ChangeAsync(new TopologyRemoval { Id = queue.Id });
        session.ExclusiveQueues.Remove(name);
        session.Rights.Audit($"deleted {queue}");
        return counts.Messages;
    }

    /// <summary>Null while the queue has no owner, or is on its way out.</summary>
    private async Task<QueueCounts?> TryDeclareAsync(string name, ClientMethod.DeclareQueue method)
    {
        var isMissing = session.FindQueue(name, AclOperation.Describe) is null;
        if (method.Passive && isMissing)
            throw session.NotFound(Kind, name);
        await (isMissing ? CreateAsync(name, method) : session.ConfirmKnownAsync());
        if (session.Topology.FindQueue(session.VirtualHost, name) is not { } queue || queue.IsLost(Node.Image))
            return null;
        session.Unlocked(queue);
        if (!method.Passive)
            RequireSame(queue, method);
        if (!method.Passive)
            await AdoptDeadLettersAsync(queue);
        return await TryCountAsync(queue, purges: false);
    }

    /// <summary>As with a binding, the owner changes only when the old one has lost its rights, and the new one has them.</summary>
    private async Task AdoptDeadLettersAsync(AmqpQueue queue)
    {
        var change = new QueueRecord
        {
            Id = queue.Id,
            Arguments = queue.Record.Arguments,
            Owner = session.Rights.AsOwner,
        };
        if (change.Owner != queue.Record.Owner && !MayDeadLetter(queue.Record) && MayDeadLetter(change))
            await session.ChangeAsync(change);

        bool MayDeadLetter(QueueRecord record) =>
            new QueueTerms(record, policy: null) is not { DeadLetterExchange: not null } terms
            || new OnwardRoute(queue, terms, session.Topology, Node).FindDenial() is null;
    }

    private void RequireDeadLettering(AmqpQueue queue)
    {
        if (queue.Terms.DeadLetterExchange is not { } exchange)
            return;
        session.Rights.RequireReading(queue);
        if (exchange.Length > 0)
            session.FindExchange(exchange, AclOperation.Write);
        else if (queue.Terms.DeadLetterKey is { } key)
            session.FindQueue(key, AclOperation.Write);
    }

    private static void RequireSame(AmqpQueue queue, ClientMethod.DeclareQueue method)
    {
        if (method.Exclusive == queue.Record.Connection.IsZero)
            throw Session.Locked(queue);
        queue.RequireSame("durable", method.Durable && !method.Exclusive, queue.Record.IsDurable);
        queue.RequireSame("auto_delete", method.AutoDelete, queue.Record.IsAutoDelete);
        var arguments = new QueueArguments(method.Arguments);
        queue.RequireSame("x-queue-type", arguments.Type, new QueueArguments(queue.Arguments).Type);
        foreach (var argument in QueueArguments.Compared)
            queue.RequireSame(argument, method.Arguments);
        // An unchanged program may use a queue that somebody has declared over a topic for it.
        if (arguments.Topic is not null)
            queue.RequireSame("x-topic", method.Arguments);
    }

    private async Task CreateAsync(string name, ClientMethod.DeclareQueue method)
    {
        var described = Destination.Describe(Kind, name, session.VirtualHost);
        var arguments = new QueueArguments(method.Arguments);
        arguments.Check(described);
        if (arguments.IsQuorum && (!method.Durable || method.Exclusive || method.AutoDelete || Declarations.IsReserved(name)))
            throw AmqpException.Precondition(
                $"invalid property for {described}: a quorum queue is durable, named, not exclusive and not auto-delete"
            );
        if (method.Exclusive)
            session.ExclusiveQueues.Add(name);
        var result = await session.ChangeAsync(Plan(name, method, session.ResourceOf(name)));
        if (result.NameCollides)
            result = await session.ChangeAsync(Plan(name, method, session.ResourceOf(name, mustHash: true)));
        result.ThrowIfRefused();
        session.Rights.Audit($"declared {described}");
    }

    /// <summary>Decides where a new queue keeps its messages, and checks the rights for that.</summary>
    private QueueRecord Plan(string name, ClientMethod.DeclareQueue method, Resource resource)
    {
        var image = Node.Image;
        var existing = new QueueArguments(method.Arguments).Topic;
        var isTemporary = method.Exclusive || (method.AutoDelete && !method.Durable);
        session.DependsOnNode |= isTemporary;
        var record = new QueueRecord
        {
            VirtualHost = session.VirtualHost,
            Name = name,
            Resource = resource.Name,
            IsDurable = method.Durable && !method.Exclusive,
            IsAutoDelete = method.AutoDelete,
            Arguments = method.Arguments.Bytes,
            Topic = existing ?? (isTemporary ? "" : resource.Name),
            OwnsTopic = existing is null && !isTemporary,
            Node = isTemporary ? Node.Self.Value : -1,
            Incarnation = image.Brokers.GetValueOrDefault(Node.Self)?.IncarnationId ?? default,
            Connection = method.Exclusive ? session.Id : default,
            MetadataOffset = image.NextOffset,
            Owner = session.Rights.AsOwner,
            Creator = $"{session.Connection.Caller}",
        };
        var queue = new AmqpQueue(record);
        session.Rights.Require(queue, AclOperation.Create, resource);
        if (!queue.IsInMemory)
            session.Rights.Require(queue, AclOperation.Read, Resource.Group(resource.Name));
        RequireDeadLettering(queue);
        if (existing is not null)
            record.TopicId = FindExisting(queue, image).Id;
        return record;
    }

    private TopicImage FindExisting(AmqpQueue queue, MetadataImage image)
    {
        var name = queue.Record.Topic;
        if (!ResourceNames.BelongsTo(session.VirtualHost, name, Node.Config.AmqpVirtualHosts))
            throw new AmqpException(ReplyCode.AccessRefused, $"the topic '{name}' is internal, or of another virtual host");
        session.Rights.RequireReading(queue);
        var topic = image.FindTopic(name) ?? throw session.NotFound("topic", name);
        var fault =
            image.IsExchange(name) ? "is an exchange"
            : QueueResources.QueueIdOf(ConfigResource.Topic(name), image) is not null ? "belongs to another queue, which trims it"
            : topic.Partitions.Count > 1 && new QueueArguments(queue.Arguments).HasSingleActiveConsumer
                ? "has several partitions, so no consumer can be the only active one"
            : null;
        return fault is null ? topic : throw AmqpException.Precondition($"invalid arg 'x-topic' for {queue}: the topic {fault}");
    }

    /// <summary>A queue that is deleted meanwhile counts as empty.</summary>
    private Task<QueueCounts> CountAsync(AmqpQueue queue, bool purges) =>
        session.Waits.RetryAsync(
            async () => session.Topology.FindQueue(queue.Id) is null ? new() : await TryCountAsync(queue, purges),
            "the leader of a queue"
        );

    private async Task<QueueCounts?> TryCountAsync(AmqpQueue queue, bool purges)
    {
        var parts = await Enumerable
            .Range(0, queue.PartitionCount(Node.Image))
            .Select(index =>
                session.Gateway.Links.CallAsync<QueueCounts>(
                    queue.OwnerOf(index, Node),
                    new QueueInquiry
                    {
                        Queue = queue.Id,
                        Partition = index,
                        Purges = purges,
                    }
                )
            )
            .InOrderAsync();
        return parts.Contains(null) ? null : new() { Messages = parts.Sum(part => part!.Messages), Consumers = parts[0]!.Consumers };
    }
}
