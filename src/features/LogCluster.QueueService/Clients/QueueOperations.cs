using LogCluster.Core.Security;
using LogCluster.Core.Waiting;
using LogCluster.Metadata.Controllers;
using LogCluster.Metadata.Images;
using LogCluster.Protocol;
using LogCluster.Protocol.Amqp;
using LogCluster.QueueService.Links;
using LogCluster.QueueService.Publishing;
using LogCluster.QueueService.Runtime;
using LogCluster.QueueService.Topologies;
using LogCluster.Rules;

namespace LogCluster.QueueService.Clients;

/// <summary>Declares, purges and deletes queues for one client. Performs the same checks as RabbitMQ, in the same order.</summary>
internal sealed class QueueOperations(ClientSession session)
{
    private const string Kind = "queue";

    private AmqpContext Node => session.Node;

    public async Task<(string Name, QueueCounts Counts)> DeclareAsync(QueueRequest request)
    {
        var name = Declarations.Strip(request.Name);
        if (name.StartsWith(ReplyConsumer.PseudoQueue, StringComparison.Ordinal))
        {
            session.RequireVirtualHost();
            var exists = ReplyConsumer.TryParse(name) is { } address
                ? await ReplyConsumer.SendAsync(address, default, session)
                : name == ReplyConsumer.PseudoQueue;
            return exists ? (name, new() { Consumers = 1 }) : throw session.NotFound(Kind, name);
        }

        if (request is { Passive: false, IsForLink: false } && Declarations.IsReserved(name))
            throw Declarations.Reserved(Kind, name);
        if (!request.Passive && name.Length == 0)
            name = $"{Declarations.GeneratedPrefix}{Node.NewId()}";
        var counts = await session.Waits.RetryAsync(() => TryDeclareAsync(name, request), "the leader of a queue");
        return (name, counts);
    }

    /// <summary>
    /// Creates a missing queue on first use, with the same checks as an explicit declaration; see <see cref="AutoCreatedQueues"/>.
    /// </summary>
    public async Task AutoCreateAsync(string name, bool hasSingleActiveConsumer = false, bool isTentative = false)
    {
        if (session.Topology.FindQueue(session.VirtualHost, name) is { } known)
        {
            if (IsNewSubscriber(known))
                await session.ChangeAsync(OwnerChangeOf(known));
            else if (known.Options.OwnDeadLetterQueue is not null)
                await AdoptDeadLettersAsync(known);
            return;
        }

        if (!Node.Config.AmqpAutoCreateQueuesEnable || Declarations.IsReserved(name))
            throw session.NotFound(Kind, name);
        var request = QueueRequest.AutoCreating(name) with { IsTentative = isTentative };
        if (hasSingleActiveConsumer)
            request = request with { Arguments = FieldTable.Of([.. request.Arguments.Fields, Field.Of("x-single-active-consumer", true)]) };
        CheckArguments(name, request);
        await DeclareAsync(request);
    }

    /// <summary>Dry-runs the declaration of a named queue, and throws any error that this node can predict.</summary>
    public void Check(QueueRequest request)
    {
        var name = Declarations.Strip(request.Name);
        if (Declarations.IsReserved(name))
            throw Declarations.Reserved(Kind, name);
        var known = session.FindQueue(name, AclOperation.Describe);
        request = Normalized(request, known);
        if (known is not null)
        {
            RequireSame(session.Unlocked(known), request);
            return;
        }

        CheckArguments(name, request);
        _ = Plan(name, request, ResourceNames.OfQueue(session.VirtualHost, name, Node.Config.AmqpVirtualHosts, mustHash: false));
    }

    /// <summary>
    /// Returns whether this client's sends to a bare name go to the topic, although a queue has that name. A sender that precedes a topic's
    /// subscribers creates such a queue. It yields to an exact subscription until it is consumed.
    /// </summary>
    public async Task<bool> YieldsToTopicAsync(string name) =>
        session.Topology.FindQueue(session.VirtualHost, name) is { Record.IsTentative: true } queue
        && session.Topology.HasExactSubscription(session.VirtualHost, name)
        && session.Topology.FindExchange(session.VirtualHost, Subscription.Exchange) is { } topics
        && session.Permissions.MayPublish(topics, name)
        && (await CountAsync(queue, purges: false)).IsUntouched;

    /// <summary>Purges a queue and returns the number of dropped messages.</summary>
    public async Task<long> PurgeAsync(string name)
    {
        var queue = session.Readable(name);
        session.Permissions.RequireDiscarding(queue, session.Topology);
        await session.WaitForPublishesAsync(session.PublishesTo(queue));
        var counts = await CountAsync(queue, purges: true);
        session.Permissions.Audit($"purged {queue} of {counts.Messages} messages");
        return counts.Messages;
    }

    /// <summary>Deletes a queue and returns the number of ready messages that it contained.</summary>
    /// <param name="force">Whether to discard the dead letters that wait at an operator's length limit.</param>
    public async Task<long> DeleteAsync(string name, bool ifUnused, bool ifEmpty, bool force = false)
    {
        var queue = session.Topology.FindQueue(session.VirtualHost, name);
        var protection = queue?.OwnProtection ?? session.ProtectionOf(name);
        session.Permissions.Require(Destination.Describe(Kind, name, session.VirtualHost), AclOperation.Delete, protection);
        if (queue is null)
            return 0;
        session.Permissions.RequireDiscarding(queue, session.Topology);
        if (session.Unlocked(queue).Record.OwnsTopic && !Node.Config.DeleteTopicEnable)
            throw new AmqpException(ReplyCode.AccessRefused, $"{queue} is a topic, and delete.topic.enable is false");
        // A queue without a leader can still be deleted.
        var counts = ifEmpty || ifUnused ? await CountAsync(queue, purges: false) : await TryCountAsync(queue, purges: false) ?? new();
        if (ifEmpty)
            RequireEmpty(queue, counts);
        if (ifUnused && counts.Consumers > 0)
            throw AmqpException.Precondition($"{queue} in use");
        if (!force)
            await session.FlushBeforeDeletionAsync(queue, queue);
        // An older topology leader would take a seal for a deletion.
        if (ifEmpty && Node.Image.IsFinalizedAt(ReleaseLevel.V013))
            await DeleteSealedAsync(queue);
        else
            await session.ChangeAsync(new TopologyRemoval { Id = queue.Id });
        session.ExclusiveQueues.Remove(name);
        session.Permissions.Audit($"deleted {queue} with {counts.Messages} ready messages");
        return counts.Messages;
    }

    private static void RequireEmpty(AmqpQueue queue, QueueCounts counts)
    {
        if (counts.Messages > 0)
            throw AmqpException.Precondition($"{queue} not empty");
        if (counts.HasDeadLetters)
            throw AmqpException.Precondition($"{queue} not empty: its dead letters have not reached their target queues");
        if (counts.HasUnfinished)
            throw AmqpException.Precondition($"{queue} not empty: it has unacknowledged, uncommitted or retrying messages");
    }

    /// <summary>Deletes a queue unless a message has arrived since it was counted; see <see cref="QueueSeals"/>.</summary>
    private async Task DeleteSealedAsync(AmqpQueue queue)
    {
        var seal = Node.NewId();
        await session.ChangeAsync(QueueSeals.ChangeOf(queue.Id, seal, SealStep.Seal));
        try
        {
            RequireEmpty(queue, await CountAsync(queue, purges: false));
        }
        catch (AmqpException)
        {
            await session.ChangeAsync(QueueSeals.ChangeOf(queue.Id, seal, SealStep.Unseal));
            throw;
        }

        (await session.ChangeAsync(QueueSeals.ChangeOf(queue.Id, seal, SealStep.Delete))).ThrowIfRefused();
    }

    /// <summary>Makes one attempt to declare a queue. Returns its counts, or null while it has no leader or is being deleted.</summary>
    private async Task<QueueCounts?> TryDeclareAsync(string name, QueueRequest request)
    {
        var known = request.Passive
            ? session.GuardPassive(session.Topology.FindQueue(session.VirtualHost, name), Kind, name)
            : session.FindQueue(name, AclOperation.Describe);
        var isMissing = known is null;
        request = Normalized(request, known);
        if (request.Passive && isMissing)
            throw session.NotFound(Kind, name);
        if (!isMissing)
            await session.ConfirmKnownAsync();
        else
            await (IsInMemory(request) ? CreateAsync(name, request) : session.Creations.RunAsync(() => CreateAsync(name, request)));
        if (session.Topology.FindQueue(session.VirtualHost, name) is not { } queue || queue.IsLost(Node.Image))
            return null;
        session.Unlocked(queue);
        if (!request.Passive)
            RequireSame(queue, request);
        if (!request.Passive)
            await AdoptDeadLettersAsync(queue);
        return await TryCountAsync(queue, purges: false);
    }

    /// <summary>
    /// Parses numeric strings, and applies the virtual host's default queue type to a new durable queue without a type.
    /// </summary>
    private QueueRequest Normalized(QueueRequest request, AmqpQueue? known)
    {
        var arguments = new QueueArguments(new QueueArguments(request.Arguments).WithParsedNumbers());
        var isQuorum =
            request is { Durable: true, Exclusive: false, AutoDelete: false, Name.Length: > 0 }
            && !arguments.NamesType
            && !arguments.IsAutoCreated
            && (new QueueArguments(known?.Arguments ?? default).IsAutoCreated || Node.DefaultsToQuorum(session.VirtualHost))
            && (known is null || new QueueArguments(known.Arguments).IsQuorum);
        return request with { Arguments = isQuorum ? arguments.AsQuorum() : arguments.Table };
    }

    /// <summary>
    /// Transfers dead-letter ownership to this user if it has all the required permissions, as for bindings.
    /// </summary>
    private async Task AdoptDeadLettersAsync(AmqpQueue queue)
    {
        if (queue.Options.DeadLetterExchange is null || queue.Options.DeadLetterOwner != queue.Record.Owner)
            return;
        if (queue.Options.OwnDeadLetterQueue is { } own && !session.Permissions.Allows(AclOperation.Create, session.ProtectionOf(own)))
            return;
        var change = OwnerChangeOf(queue);
        var replaces =
            RouteOwner.IsReplaced(queue.Record.Owner, change.Owner) && session.Permissions.Allows(AclOperation.Create, queue.OwnProtection);
        if (change.Owner != queue.Record.Owner && (replaces || !MayDeadLetter(queue.Record)) && MayDeadLetter(change))
            await session.ChangeAsync(change);

        bool MayDeadLetter(QueueRecord record) =>
            new ForwardingRoute(queue, new(record, queue.Policy), session.Topology, Node).FindDenial() is null;
    }

    /// <summary>
    /// Returns whether this user should become a subscription's owner, so that this user's topic permissions filter the messages.
    /// </summary>
    private bool IsNewSubscriber(AmqpQueue queue) =>
        queue.Subscription is not null
        && RouteOwner.IsVirtualHost(OwnerOf(queue))
        && RouteOwner.CallerOf(queue.Record.Owner)?.Principal != session.Connection.Caller.Principal
        && session.Permissions.Allows(AclOperation.Create, queue.OwnProtection)
        && (queue.Options.OwnDeadLetterQueue is not { } own || session.Permissions.Allows(AclOperation.Create, session.ProtectionOf(own)));

    private QueueRecord OwnerChangeOf(AmqpQueue queue) =>
        new()
        {
            Id = queue.Id,
            Arguments = queue.Record.Arguments,
            Name = queue.Name,
            Owner = OwnerOf(queue),
        };

    private string OwnerOf(AmqpQueue queue) =>
        queue.Options is { OwnDeadLetterQueue: { } own, DeadLetterExchange: not null }
            ? session.Permissions.AsOwnerOf(session.ProtectionOf(own), next: null)
            : session.Permissions.AsOwnerOf(queue.Protection, queue.Options.DeadLetterExchange);

    private void RequireDeadLettering(AmqpQueue queue)
    {
        if (queue.Options is not { DeadLetterExchange: { } exchange, OwnDeadLetterQueue: null })
            return;
        session.Permissions.RequireReading(queue);
        if (exchange.Length > 0)
            session.FindExchange(exchange, AclOperation.Write);
        else if (queue.Options.DeadLetterKey is { } key)
            session.FindDirectTarget(key);
        else if (session.Permissions.HasCatalogPermissionIn(session.VirtualHost))
            session.FindDirectTarget(queue.Name);
    }

    private static void RequireSame(AmqpQueue queue, QueueRequest request)
    {
        if (request.Exclusive == queue.Record.Connection.IsZero)
            throw ClientSession.Locked(queue);
        queue.RequireSame("durable", request.Durable && !request.Exclusive, queue.Record.IsDurable);
        queue.RequireSame("auto_delete", request.AutoDelete, queue.Record.IsAutoDelete);
        var arguments = new QueueArguments(request.Arguments);
        queue.RequireSame("x-queue-type", arguments.Type, new QueueArguments(queue.Arguments).Type);
        foreach (var argument in arguments.Compared)
            queue.RequireSame(argument, request.Arguments);
        // An unchanged binary may use a queue that somebody has declared over a topic, or with share group settings, for it.
        foreach (var (key, value) in arguments.GroupSettings)
            queue.RequireSame(key, value, queue.Options.Declaration.GroupSettings.FirstOrDefault(own => own.Key == key).Value ?? "none");
        if (arguments.Topic is not null)
            queue.RequireSame("x-topic", request.Arguments);
    }

    private void CheckArguments(string name, QueueRequest request)
    {
        var described = Destination.Describe(Kind, name, session.VirtualHost);
        var arguments = new QueueArguments(request.Arguments);
        var isGenerated = Declarations.IsGenerated(name) && AutoCreatedQueues.ParkedSourceOf(name) is null;
        arguments.Check(described, QueueBehavior.OfNewQueue(Node), Node.Config, hasGroup: !IsInMemory(request));
        if (arguments.FindContradiction() is { } contradiction)
            throw AmqpException.Precondition($"invalid args for {described}: {contradiction.Message}");
        if (arguments.IsAutoCreated && !AutoCreatedQueues.IsValidName(name))
            throw AmqpException.Precondition($"cannot create {described}: its name has a line break, or more than 251 bytes");
        if (arguments.IsAutoCreated && (IsTemporary(request) || arguments.Topic is not null || isGenerated))
            throw AmqpException.Precondition(
                $"invalid arg '{AutoCreatedQueues.Argument}' for {described}: it requires a named, durable queue without x-topic"
            );
        if (arguments.IsQuorum && (!request.Durable || request.Exclusive || request.AutoDelete || isGenerated))
            throw AmqpException.Precondition(
                $"invalid property for {described}: a quorum queue is durable, named, not exclusive and not auto-delete"
            );
    }

    private async Task CreateAsync(string name, QueueRequest request)
    {
        CheckArguments(name, request);
        if (request.Exclusive)
            session.ExclusiveQueues.Add(name);
        var hasSuffix = !IsInMemory(request);
        var result = await session.ChangeAsync(Plan(name, request, ResourceOf(mustHash: false)));
        if (result.NameCollides)
            result = await session.ChangeAsync(Plan(name, request, ResourceOf(mustHash: true)));
        result.ThrowIfRefused();
        session.Permissions.Audit($"declared {Destination.Describe(Kind, name, session.VirtualHost)}");

        string ResourceOf(bool mustHash) =>
            hasSuffix
                ? ResourceNames.OfQueue(session.VirtualHost, name, Node.Config.AmqpVirtualHosts, mustHash)
                : session.ResourceOf(name, mustHash).Name;
    }

    private static bool IsTemporary(QueueRequest request) => request.Exclusive || (request.AutoDelete && !request.Durable);

    private static bool IsInMemory(QueueRequest request) => IsTemporary(request) && new QueueArguments(request.Arguments).Topic is null;

    /// <summary>Builds the record of a new queue: chooses its storage and checks the required permissions.</summary>
    private QueueRecord Plan(string name, QueueRequest request, string resource)
    {
        var image = Node.Image;
        var (arguments, behavior) = (new QueueArguments(request.Arguments), QueueBehavior.OfNewQueue(Node));
        var existing = arguments.Topic;
        var isTemporary = IsTemporary(request);
        session.DependsOnNode |= isTemporary;
        var record = new QueueRecord
        {
            VirtualHost = session.VirtualHost,
            Name = name,
            Resource = resource,
            IsDurable = request.Durable && !request.Exclusive,
            IsAutoDelete = request.AutoDelete,
            Arguments = request.Arguments.Bytes,
            Topic = existing ?? (isTemporary ? "" : resource),
            OwnsTopic = existing is null && !isTemporary,
            Node = isTemporary ? Node.Self.Value : -1,
            Incarnation = image.Brokers.GetValueOrDefault(Node.Self)?.IncarnationId ?? default,
            Connection = request.Exclusive ? session.Id : default,
            MetadataOffset = image.NextOffset,
            Creator = $"{session.Connection.Caller}",
            HasPriority255 = arguments.PriorityMax == byte.MaxValue && (behavior.HasPriority255 || IsInMemory(request)),
            FollowsRabbit43 = arguments.IsAutoCreated
                ? arguments.IsQuorum
                : request.IsForLink || (arguments.IsQuorum && behavior.FollowsRabbit43),
            IsTentative = request.IsTentative,
            Subscription = request.Subscription?.ToRecord(Node.NextRandom()),
        };
        var queue = new AmqpQueue(record);
        if (record.OwnsTopic)
            session.Permissions.RequireCreation(queue, queue.OwnProtection, record.Topic, session.VirtualHost);
        else
            session.Permissions.Require(queue, AclOperation.Create, queue.OwnProtection);
        if (!queue.IsInMemory)
            session.Permissions.Require(queue, AclOperation.Read, queue.GroupProtection with { Operation = AclOperation.Create });
        RequireDeadLettering(queue);
        AmqpPolicy.CheckCost(session.Topology.Policies, queue);
        record.Owner = OwnerOf(queue);
        if (existing is not null)
            record.TopicId = FindExisting(queue, image).Id;
        return record;
    }

    private TopicImage FindExisting(AmqpQueue queue, MetadataImage image)
    {
        var name = queue.Record.Topic;
        var role = image.RoleOf(name);
        if (role.System is not null || !ResourceNames.BelongsTo(session.VirtualHost, name, Node.Config.AmqpVirtualHosts))
            throw new AmqpException(ReplyCode.AccessRefused, $"the topic '{name}' is internal, or of another virtual host");
        session.Permissions.RequireReading(queue);
        var topic = image.FindTopic(name) ?? throw session.NotFound("topic", name);
        var fault =
            role.Refuses(TopicOperation.UseAsQueueTopic) is { } refusal ? refusal.Message
            : topic.Partitions.Count > 1 && new QueueArguments(queue.Arguments).HasSingleActiveConsumer
                ? "the topic has several partitions, so it cannot have a single active consumer"
            : null;
        return fault is null ? topic : throw AmqpException.Precondition($"invalid arg 'x-topic' for {queue}: {fault}");
    }

    /// <summary>
    /// Returns a queue's counts and optionally purges it, retrying until its leaders respond. A deleted queue counts as empty.
    /// </summary>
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
                session.QueueFrontend.Links.CallAsync<QueueCounts>(
                    queue.LeaderOf(index, Node),
                    purges ? new PurgeMessages(queue.Id, index) : new CountMessages(queue.Id, index)
                )
            )
            .InOrderAsync();
        return parts.Contains(null)
            ? null
            : new()
            {
                Messages = parts.Sum(part => part!.Messages),
                Consumers = parts[0]!.Consumers,
                HasDeadLetters = parts.Exists(part => part!.HasDeadLetters),
                HasUnfinished = parts.Exists(part => part!.HasUnfinished),
                IsUntouched = parts.TrueForAll(part => part!.IsUntouched),
            };
    }
}
