using LogCluster.Core;
using LogCluster.Core.Security;
using LogCluster.DeliveryEngine.Queues;
using LogCluster.DeliveryEngine.Routing;
using LogCluster.Metadata.Images;
using LogCluster.Node.Authorization;
using LogCluster.Protocol.Amqp;
using LogCluster.QueueService.Messages;
using LogCluster.QueueService.Runtime;
using LogCluster.QueueService.Topologies;

namespace LogCluster.QueueService.Publishing;

/// <summary>
/// Routes messages out of a queue: through its dead-letter exchange or, for a delay queue, through its exchange's bindings. Each dead
/// letter needs the permissions of the user who set the dead-letter exchange, and of the one who set its key
/// (docs/internals/access.md#owners-of-background-work).
/// </summary>
internal readonly struct ForwardingRoute(AmqpQueue queue, QueueOptions options, TopologyCache topology, AmqpContext node)
{
    /// <summary>The user whose permissions apply; null if the node's permissions apply.</summary>
    private Sender? Owner { get; } = SenderOf(options.DeadLetterOwner);

    /// <summary>The user whose quota is charged for the forwarded copies.</summary>
    public Sender? Payer => queue.IsDelayQueue ? SenderOf(queue.Record.Creator) : Owner;

    /// <summary>The name of the queue's automatic dead-letter queue if it has yet to be created or restricted; otherwise null.</summary>
    public string? MissingQueue => options.OwnDeadLetterQueue is { } name && FindPrepared(name) is null ? name : null;

    /// <summary>Whether unroutable dead letters are retained. Without a parking queue, they would block an automatic deletion.</summary>
    private bool RetainsUnroutable =>
        ExchangeName is not null
        && !queue.IsDelayQueue
        && (options.ParkingQueue is not null || queue.Record is { Node: < 0, IsAutoDelete: false });

    private string? ExchangeName =>
        queue.IsDelayQueue ? queue.Record.Copy?.Exchange ?? queue.Record.DelayedExchange
        : options.OwnDeadLetterQueue is not null ? ""
        : options.DeadLetterExchange;

    /// <summary>Builds the message that the target queues receive. The caller must release it.</summary>
    /// <param name="annotations">The encoded annotations that consumers have added.</param>
    public AmqpMessage Compose(AmqpMessage message, DeathReason reason, ReadOnlyMemory<byte> annotations = default)
    {
        if (queue.HasEnvelopes)
        {
            var (original, body) = DeliveryDelays.ContentOf(message, node.Clock.DeliveryMs);
            return original.WithBody(body.Span, node.Budgets.Bodies);
        }

        var head = annotations.IsEmpty ? message.WithoutBody() : message.WithoutBody().With(message.Properties.Annotate(annotations));
        head =
            reason == DeathReason.Due
                ? DelayedExchanges.AsDue(head)
                : DeadLetters.Compose(head, reason, queue.Name, options, node.Runtime.TimestampMs);
        return head.WithBody(message.Body.Span, node.Budgets.Bodies);
    }

    /// <summary>Returns the target queues recorded when a delayed message was published; null if the message must be routed now.</summary>
    public List<AmqpQueue>? FixedTargetsOf(AmqpMessage? stored) =>
        queue.HasEnvelopes && stored is { } waiting ? DeliveryDelays.TargetsOf(waiting, queue, FindQueue) : null;

    /// <summary>Returns the target queues of a composed message, or the reason why it is blocked, usually a missing permission.</summary>
    public RoutingResult Find(AmqpMessage message)
    {
        var work = new RoutingWork(RoutingTable.StepsMax);
        var keys = options.OwnDeadLetterQueue is { } own ? [own] : message.ListKeys();
        var found = queue.IsDelayQueue && DelayInstructions.IsCheckBack(message.Properties) ? FindCheckQueue() : Find(message, keys, work);
        if (queue.Record.Copy is { } copy)
        {
            // The original delay queue serves the exchange's other queues.
            var isRouted = found.Targets.Exists(target => target.Name == copy.SavedQueue || target.Name == copy.Queue);
            found = found with { Targets = isRouted && DeliveryDelays.TargetOf(queue.Record, FindQueue) is { } restored ? [restored] : [] };
        }

        var steps = work.ChargedSteps + RoutingTable.ChargedStepsOf(keys);
        return found with { PauseMs = node.RoutingThrottle.Charge((Payer?.Caller.Principal ?? Principal.Anonymous).Name, steps) };
    }

    /// <summary>Returns the parking queue as the target of an unroutable dead letter, or the reason why the letter must wait.</summary>
    /// <param name="create">Starts creating the parking queue. Returns false once that has failed.</param>
    public RoutingResult Park(RoutingResult unroutable, Func<AmqpQueue, bool> create)
    {
        if (options.ParkingQueue is not { } name)
            return unroutable;
        if (FindPrepared(name) is not { } parking)
            return create(queue) ? unroutable : new([], CannotCreate(name), unroutable.PauseMs);
        var denial = FindDenial(queue.Record.Owner, [parking]) ?? FindRisk(parking);
        return new(denial is null ? [parking] : [], denial, unroutable.PauseMs);
    }

    /// <summary>
    /// Returns whether messages dead-lettered for this reason are forwarded. An automatic dead-letter queue receives only poison messages.
    /// </summary>
    public bool Forwards(DeathReason reason) =>
        options.OwnDeadLetterQueue is null || reason is DeathReason.Rejected or DeathReason.DeliveryLimit;

    /// <summary>Returns the missing permission that blocks all messages, or null.</summary>
    public string? FindDenial() => FindDenial(EntriesOf((options.OwnDeadLetterQueue ?? options.DeadLetterKey) is { } key ? [key] : []));

    private RoutingResult Find(AmqpMessage message, List<string> keys, RoutingWork work)
    {
        var (targets, entries) = (new List<AmqpQueue>(), EntriesOf(keys));
        if ((FindDenial(entries) ?? FindTopicDenial(message)) is { } denial)
            return new(targets, denial);
        if (options.OwnDeadLetterQueue is { } own && (FindPrepared(own) is { } ready ? FindRisk(ready) : CannotCreate(own)) is { } obstacle)
            return new(targets, obstacle);

        // A history that fills a whole frame has gone on for long enough.
        if (!message.Properties.AreDeliverable)
            return new(targets, null);
        var closed = entries is [AmqpExchange exchange] ? topology.Route(exchange, keys, message.Properties, targets, work) : null;
        if (work.IsExceeded)
            return new(targets, $"they are too costly to route with the bindings of {entries[0]}");
        if (closed is not null && targets is [])
            return new(targets, $"the user who created their route to {closed} no longer has the required permission");
        if (
            Payer is { } sender
            && new AmqpAccess(node.Services.Authorizer, sender.Caller, sender.Request).FindForbiddenTopic(targets, keys) is { } topic
        )
            return new([], $"{sender.Caller.Principal} has no write topic permission for '{Excerpt.Of(topic)}'");
        targets.AddRange(entries.OfType<AmqpQueue>());
        if (targets is [] && RetainsUnroutable && node.Failpoints.RetainsUnroutable)
        {
            return new(targets, $"the dead-letter exchange '{ExchangeName}' is missing, or routes them to no queue")
            {
                IsUnroutable = !new QueueArguments(queue.Arguments).IsAutoCreated,
            };
        }

        var circle = options.OwnDeadLetterQueue is null ? DeadLetters.QueuesOfCircle(message) : [];
        targets.RemoveAll(target => circle.Contains(target.Name));
        return new(targets, null);
    }

    /// <summary>Routes a check-back on behalf of the exchange's creator. Without a check queue, only the check-back is discarded.</summary>
    private RoutingResult FindCheckQueue()
    {
        if (queue.Arguments.Find(DelayInstructions.CheckQueueArgument)?.Text is not { } name || FindQueue(name) is not { } target)
            return new([], null);
        if (Payer is not { } creator || topology.FindExchange(queue.VirtualHost, ExchangeName!) is not { } exchange)
            return new([], null);
        var access = AmqpAccess.OfOwner(node.Services.Authorizer, queue.Record.Creator, creator.Request);
        var denial = access.FindDenial(AclOperation.Read, exchange.Protection)
            ?? access.FindDenial(AclOperation.Write, target.DirectProtection);
        return denial is null ? new([target], null) : new([], $"{creator.Caller.Principal} {denial}");
    }

    private static string CannotCreate(string name) =>
        $"the queue '{name}' is missing, and a permission or limit prevents its automatic creation";

    private AmqpQueue? FindQueue(string name) => topology.FindQueue(queue.VirtualHost, name);

    private AmqpQueue? FindPrepared(string name) => FindQueue(name) is { } found && DeadLetterAccess.Remembers(found, queue) ? found : null;

    /// <summary>Returns why a declared queue cannot serve as an automatic dead-letter queue, or null.</summary>
    private static string? FindRisk(AmqpQueue target) =>
        (target.IsInMemory || target.Record.IsAutoDelete) && !new QueueArguments(target.Arguments).IsAutoCreated
            ? $"the queue '{target.Name}' is temporary, and would lose them. Delete it, or declare it as durable"
            : null;

    private static Sender? SenderOf(string caller) =>
        caller.Length == 0 ? null : new(RouteOwner.CallerOf(caller)!, AmqpContext.ClientId, "AMQP dead letters");

    private string? FindDenial(List<Destination> entries) =>
        FindDenial(options.DeadLetterOwner, entries) ?? FindDenial(options.DeadLetterKeyOwner, entries);

    private string? FindDenial(string stored, List<Destination> entries)
    {
        if (SenderOf(stored) is not { } owner)
            return null;
        var access = AmqpAccess.OfOwner(node.Services.Authorizer, stored, owner.Request);
        var denial = access.FindDenial(AclOperation.Read, queue.Protection);
        // The virtual host owns only what the user was authorized for, and the source may be newer than the route.
        var user = access with { HasEveryPermission = access.HasTag(AmqpAccess.Administrator) };
        foreach (var source in DeadLetterAccess.ProtectionsOf(queue, topology, node))
            denial ??= user.FindDenial(AclOperation.Read, source);
        foreach (var entry in entries)
            denial ??= access.FindDenial(AclOperation.Write, ProtectionOf(entry));
        return denial is null ? null : $"{owner.Caller.Principal} {denial}";
    }

    /// <summary>
    /// Returns a denial if the owner of a policy that diverts a subscription's message may not read the message's topic; otherwise null.
    /// </summary>
    private string? FindTopicDenial(AmqpMessage letter)
    {
        if (!queue.StoresTopic || options.OwnDeadLetterQueue is not null || SenderOf(options.PolicyOwner) is not { } owner)
            return null;
        var access = new AmqpAccess(node.Services.Authorizer, owner.Caller, owner.Request);
        return
            !access.HasTag(AmqpAccess.Administrator)
            && access.TopicPermissionIn(queue.VirtualHost) is { } permission
            && DeadLetters.FormerTopicsOf(letter, queue.Name).Find(key => !permission.Permits(PermissionKind.Read, key)) is { } topic
            ? $"{owner.Caller.Principal} has no read topic permission for '{Excerpt.Of(topic)}'"
            : null;
    }

    private Protection ProtectionOf(Destination entry) =>
        entry is not AmqpQueue named ? entry.Protection
        : named.Name == AutoCreatedQueues.DeadLetterQueueOf(queue.Name) || named.Name == options.ParkingQueue
            ? named.DirectProtection with
            {
                NeedsResource = named.Protection.NeedsResource,
            }
        : named.DirectProtection;

    /// <summary>Returns the first routing hop: the exchange or, for the default exchange, the queues named by the keys.</summary>
    private List<Destination> EntriesOf(List<string> keys)
    {
        List<Destination> entries = [];
        if (ExchangeName is { } name && topology.FindExchange(queue.VirtualHost, name) is { } exchange)
            entries.Add(exchange);
        foreach (var key in ExchangeName == "" ? keys.Distinct(StringComparer.Ordinal) : [])
        {
            if (topology.FindQueue(queue.VirtualHost, key) is { } named)
                entries.Add(named);
        }

        return entries;
    }
}

/// <summary>The outcome of routing one dead letter or due message. Without a target or a denial, the message is discarded.</summary>
/// <param name="Denial">A clause that explains why the message must wait, or null.</param>
/// <param name="PauseMs">How long the caller must pause after expensive routing.</param>
internal readonly record struct RoutingResult(List<AmqpQueue> Targets, string? Denial, long PauseMs = 0)
{
    /// <summary>Whether the denial is a declared queue's missing exchange or binding, which the application may intend.</summary>
    public bool IsUnroutable { get; init; }
}
