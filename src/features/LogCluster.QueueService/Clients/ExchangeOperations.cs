using LogCluster.Core.Security;
using LogCluster.Metadata.Images;
using LogCluster.Protocol;
using LogCluster.Protocol.Amqp;
using LogCluster.QueueService.Topologies;
using LogCluster.Rules;

namespace LogCluster.QueueService.Clients;

/// <summary>Declares, deletes and binds exchanges. Performs the same checks as RabbitMQ, in the same order.</summary>
internal readonly struct ExchangeOperations(ClientSession session)
{
    private const string Kind = "exchange";

    private static readonly (string Name, string Type)[] Standard =
    [
        ("amq.direct", "direct"),
        ("amq.fanout", "fanout"),
        ("amq.topic", "topic"),
        ("amq.headers", "headers"),
        ("amq.match", "headers"),
    ];

    public static IReadOnlyList<string> Types { get; } = ["direct", "fanout", "topic", "headers", HashIndex.Type, DelayedExchanges.Type];

    public static bool IsDeletable(string name) => !Declarations.IsReserved(name) || name == DeliveryDelays.Exchange;

    /// <summary>Creates a virtual host's standard exchanges if they are missing, as on its first connection.</summary>
    public async Task DeclareStandardAsync()
    {
        foreach (var (name, type) in Standard)
        {
            if (session.Topology.FindExchange(session.VirtualHost, name) is null)
                await session.ChangeAsync(
                    RecordOf(name, new(name, type, Durable: true, AutoDelete: false, Internal: false, default), owner: "")
                );
        }
    }

    /// <summary>
    /// Creates a temporary topic as a direct exchange, so that no wildcard matches it. The exchange is named after an exclusive queue,
    /// which receives no messages. That queue identifies the connection that may subscribe, and its binding keeps the auto-delete exchange
    /// alive.
    /// </summary>
    public async Task CreateTemporaryTopicAsync(string queue)
    {
        session.FindExchange(queue, AclOperation.Read);
        session.FindQueue(queue, AclOperation.Write);
        var request = new ExchangeRequest(queue, "direct", Durable: false, AutoDelete: true, Internal: false, default);
        (
            await session.ChangeAsync(RecordOf(queue, request, session.Permissions.AsOwnerOf(session.ProtectionOf(queue), next: null)))
        ).ThrowIfRefused();
        await BindAsync(new(queue, queue, IsToQueue: true, Key: "owner", default));
    }

    public async Task DeclareAsync(ExchangeRequest request)
    {
        if (!request.Passive && FaultOf(request.Type, request.Arguments) is { } fault)
            throw AmqpException.Precondition(fault);
        var name = NameOf(request.Name);
        if (request.Passive)
        {
            _ = session.GuardPassive(session.Topology.FindExchange(session.VirtualHost, name), Kind, name)
                ?? throw session.NotFound(Kind, name);
            return;
        }

        if (session.Topology.FindExchange(session.VirtualHost, name) is null)
            await CreateAsync(name, request);
        else
            await session.ConfirmKnownAsync();
        if (session.FindExchange(name, AclOperation.Describe) is not { } current)
            return;
        RequireSame(current, request);
        // As with a binding, declaring it again transfers the route to the alternate exchange.
        var owner = session.Permissions.AsOwnerOf(current.Protection, current.Alternate);
        if (
            current.Arguments.Find(AmqpExchange.AlternateArgument)?.Text is { } other
            && session.Topology.FindExchange(session.VirtualHost, other) is { } alternate
            && (
                RouteOwner.IsReplaced(current.Record.Owner, owner)
                || !current.Owner.MayRoute(session.Node.Services.Authorizer, current, alternate)
            )
            && new RouteOwner(owner).MayRoute(session.Node.Services.Authorizer, current, alternate)
        )
            await session.ChangeAsync(new ExchangeRecord { Id = current.Id, Owner = owner });
    }

    /// <summary>Dry-runs an exchange declaration, and throws any error that this node can predict.</summary>
    public void Check(ExchangeRequest request)
    {
        if (FaultOf(request.Type, request.Arguments) is { } fault)
            throw AmqpException.Precondition(fault);
        var name = NameOf(request.Name);
        if (session.FindExchange(name, AclOperation.Describe) is { } current)
            RequireSame(current, request);
        else if (!Array.Exists(Standard, standard => standard == (name, request.Type)))
            CheckNew(name, request);
    }

    /// <summary>Dry-runs a binding, whose source and target may not exist yet, and throws any error that this node can predict.</summary>
    /// <param name="exchanges">The exchanges that will be declared before the binding, by name.</param>
    /// <param name="queues">The names of the queues that will be declared before the binding.</param>
    public void Check(BindingRequest request, IReadOnlyDictionary<string, ExchangeRequest> exchanges, IReadOnlySet<string> queues)
    {
        var (type, arguments) = Foresee(request.Source, AclOperation.Read, exchanges);
        if (!request.IsToQueue)
            _ = Foresee(request.Target, AclOperation.Write, exchanges);
        else if (session.FindQueue(request.Target, AclOperation.Write) is { } queue)
            session.Unlocked(queue);
        else if (!queues.Contains(request.Target))
            throw session.NotFound("queue", request.Target);
        if (FaultOf(IBindingIndex.RoutingTypeOf(type, arguments), request) is { } fault)
            throw AmqpException.Precondition(fault);
    }

    public async Task DeleteAsync(string given, bool ifUnused, bool force = false)
    {
        var name = NameOf(given);
        if (!IsDeletable(name))
            throw new AmqpException(
                ReplyCode.AccessRefused,
                $"deletion of system {Destination.Describe(Kind, name, session.VirtualHost)} not allowed"
            );
        if (session.FindExchange(name, AclOperation.Delete) is not { } exchange)
            return;
        if (!force && session.Topology.DelayQueueOf(exchange) is { } delays)
            await session.FlushBeforeDeletionAsync(delays, exchange);
        (await session.ChangeAsync(new TopologyRemoval { Id = exchange.Id, IfUnused = ifUnused })).ThrowIfRefused();
        session.Permissions.Audit($"deleted {exchange}");
    }

    /// <summary>Binds or unbinds a queue or an exchange.</summary>
    public async Task BindAsync(BindingRequest request)
    {
        var targetName = request.IsToQueue ? Declarations.Strip(request.Target) : NameOf(request.Target);
        var source = session.FindExchange(NameOf(request.Source), AclOperation.Read);
        Destination? target = request.IsToQueue
            ? session.FindQueue(targetName, AclOperation.Write)
            : session.FindExchange(targetName, AclOperation.Write);
        if (source is not null)
            session.Permissions.RequireKey(PermissionKind.Read, source, request.Key);
        if (source is null || target is null)
        {
            if (request.Unbinds)
                return;
            throw source is null
                ? session.NotFound(Kind, request.Source)
                : session.NotFound(request.IsToQueue ? "queue" : Kind, targetName);
        }

        if (Declarations.IsGenerated(source.Name))
            session.Unlocked(session.Topology.FindQueue(session.VirtualHost, source.Name) ?? throw session.NotFound(Kind, source.Name));
        var binding = new BindingRecord
        {
            Source = source.Id,
            Target = target.Id,
            Key = request.Key,
            Arguments = request.Arguments.Bytes,
            Owner = session.Permissions.AsOwnerOfRoute(source.Protection, target.Protection),
        };
        var known = session.Topology.FindBinding(binding);
        if (target is AmqpQueue queue && (known is not null || !request.Unbinds))
            session.Unlocked(queue);
        if (request.Unbinds && known is not null && target is AmqpQueue subscribed && subscribed.IsTopicBinding(source, binding))
            throw AmqpException.Precondition(
                $"cannot unbind {target} from its topic, because the JMS subscription would miss messages; unsubscribe, or delete the queue"
            );
        if (!request.Unbinds && target is AmqpQueue { Record.Connection.IsZero: true } named && !named.IsTopicBinding(source, binding))
            session.Permissions.Require(named, AclOperation.Write, named.InboundProtection);
        if (!request.Unbinds && target is AmqpQueue selective && SelectorBudget.IsBypassedBy(selective, source, request.Key))
            throw AmqpException.Precondition($"cannot bind {target} to another topic, because its selector is costly; subscribe instead");
        if (!request.Unbinds && FaultOf(IBindingIndex.RoutingTypeOf(source.Record.Type, source.Arguments), request) is { } fault)
            throw AmqpException.Precondition(fault);
        // Binding again transfers ownership, so that a service keeps its bindings when its credentials are rotated.
        if (
            request.Unbinds
                ? known is null
                : known?.Owner.MayRoute(session.Node.Services.Authorizer, source, target) == true
                    && !RouteOwner.IsReplaced(known.Record.Owner, binding.Owner)
        )
        {
            await session.ConfirmKnownAsync();
            return;
        }

        binding.Id = known?.Record.Id ?? default;
        (await session.ChangeAsync(request.Unbinds ? new TopologyRemoval { Id = binding.Id } : binding)).ThrowIfRefused();
        session.Permissions.Audit(request.Unbinds ? $"unbound {target} from {source}" : $"bound {target} to {source}");
    }

    private static void RequireSame(AmqpExchange current, ExchangeRequest request)
    {
        current.RequireSame("type", request.Type, current.Record.Type);
        current.RequireSame("durable", request.Durable, current.Record.IsDurable);
        current.RequireSame("auto_delete", request.AutoDelete, current.Record.IsAutoDelete);
        current.RequireSame("internal", request.Internal, current.Record.IsInternal);
        current.RequireSame(AmqpExchange.AlternateArgument, request.Arguments);
        if (current.DelayQueue is null)
            return;
        current.RequireSame(DelayInstructions.DeduplicationArgument, request.Arguments);
        current.RequireSame(DelayInstructions.CheckQueueArgument, request.Arguments);
    }

    private (string Type, FieldTable Arguments) Foresee(
        string name,
        AclOperation operation,
        IReadOnlyDictionary<string, ExchangeRequest> planned
    ) =>
        session.FindExchange(NameOf(name), operation) is { } known ? (known.Record.Type, known.Arguments)
        : planned.TryGetValue(name, out var request) ? (request.Type, request.Arguments)
        : Array.Find(Standard, standard => standard.Name == name).Type is { } type ? (type, default)
        : throw session.NotFound(Kind, name);

    private void CheckNew(string name, ExchangeRequest request)
    {
        if (Declarations.IsReserved(name) && !ReferenceEquals(request, ExchangeRequest.OfDeliveryDelays))
            throw Declarations.Reserved(Kind, name);
        session.FindExchange(name, AclOperation.Describe);
        session.FindExchange(name, AclOperation.Create);
        var described = Destination.Describe(Kind, name, session.VirtualHost);
        if (request.Arguments.Find(AmqpExchange.AlternateArgument) is { } alternate)
        {
            session.FindExchange(name, AclOperation.Read);
            session.FindExchange(
                alternate.Text ?? throw AmqpException.Precondition($"invalid arg '{alternate.Name}' for {described}: it must be a string"),
                AclOperation.Write
            );
        }

        if (request.Type != DelayedExchanges.Type)
            return;
        var planned = new FieldTable(PlanDelayQueue(name, request.Arguments, mustHash: false).Arguments);
        if (
            planned.Fields.Select(field => field.Name).FirstOrDefault() is { } argument
            && session.Node.Image.FindObstacle(ReleaseLevel.V013) is { } obstacle
        )
            throw AmqpException.Precondition($"the arg '{argument}' for {described} is not available, because {obstacle}");
        if (planned.Find(DelayInstructions.CheckQueueArgument)?.Text is { } checkQueue)
        {
            session.FindExchange(name, AclOperation.Read);
            session.FindDirectTarget(checkQueue);
        }
    }

    private ExchangeRecord RecordOf(string name, ExchangeRequest request, string owner) =>
        new()
        {
            VirtualHost = session.VirtualHost,
            Name = name,
            Resource = session.ResourceOf(name).Name,
            Type = request.Type,
            IsDurable = request.Durable,
            IsAutoDelete = request.AutoDelete,
            IsInternal = request.Internal,
            Arguments = request.Arguments.Bytes,
            Owner = owner,
        };

    private async Task CreateAsync(string name, ExchangeRequest request)
    {
        CheckNew(name, request);
        var alternate = request.Arguments.Find(AmqpExchange.AlternateArgument)?.Text;
        var record = RecordOf(name, request, session.Permissions.AsOwnerOf(session.ProtectionOf(name), alternate));
        AmqpPolicy.CheckCost(session.Topology.Policies, new AmqpExchange(record));
        (request.Type == DelayedExchanges.Type ? await CreateDelayedAsync(record) : await session.ChangeAsync(record)).ThrowIfRefused();
        session.Permissions.Audit($"declared {Destination.Describe(Kind, name, session.VirtualHost)}");
    }

    /// <summary>
    /// Creates a delayed exchange, creating its delay queue first so that the queue exists before any message arrives. Retries if an old
    /// queue is being deleted.
    /// </summary>
    private async Task<ChangeResult> CreateDelayedAsync(ExchangeRecord exchange)
    {
        for (var mustHash = false; ; )
        {
            var result = await session.ChangeAsync(PlanDelayQueue(exchange.Name, new(exchange.Arguments), mustHash));
            if (result.Refusal == 0)
                result = await session.ChangeAsync(exchange);
            if (result.NameCollides && !mustHash)
                mustHash = true;
            else if (result.Refusal != (short)ReplyCode.NotFound)
                return result;
        }
    }

    private QueueRecord PlanDelayQueue(string exchange, FieldTable arguments, bool mustHash)
    {
        var delayed = session.ResourceOf(AmqpTopics.DelayedOf(exchange), mustHash);
        var due = session.ResourceOf(AmqpTopics.DueOf(exchange), mustHash);
        var described = Destination.Describe(Kind, exchange, session.VirtualHost);
        var protection = session.ProtectionOf(exchange) with { Operation = AclOperation.Create };
        session.Permissions.RequireCreation(described, protection with { Resource = delayed }, delayed.Name, session.VirtualHost);
        session.Permissions.RequireCreation(described, protection with { Resource = due }, due.Name, session.VirtualHost);
        session.Permissions.Require(described, AclOperation.Read, protection with { Resource = Resource.Group(due.Name) });
        return new()
        {
            VirtualHost = session.VirtualHost,
            Name = DelayedExchanges.QueueNameOf(exchange),
            Resource = due.Name,
            IsDurable = true,
            Topic = due.Name,
            OwnsTopic = true,
            MetadataOffset = session.Node.Image.NextOffset,
            Creator = $"{session.Connection.Caller}",
            DelayedExchange = exchange,
            DelayTopic = delayed.Name,
            Arguments = DelayInstructions.ArgumentsOf(arguments).Bytes,
        };
    }

    public static string? FaultOf(string type, FieldTable arguments) =>
        IBindingIndex.For(type, arguments) switch
        {
            null when type == DelayedExchanges.Type =>
                $"Invalid argument, '{DelayedExchanges.TypeArgument}' must be an existing exchange type",
            null => $"invalid exchange type '{type}'; valid types are {string.Join(", ", Types)}",
            HashIndex when HashIndex.FaultOf(arguments) is { } fault => fault,
            _ when type == DelayedExchanges.Type => DelayInstructions.FaultOf(arguments),
            _ => DelayInstructions.ArgumentsOf(arguments).Fields.Select(field => field.Name).FirstOrDefault() is { } argument
                ? $"invalid arg '{argument}': it requires the exchange type {DelayedExchanges.Type}"
                : null,
        };

    private static string? FaultOf(string? routingType, BindingRequest bind) =>
        routingType switch
        {
            "headers" when !HeaderBindings.IsValid(bind.Arguments) => "x-match must be all, any, all-with-x or any-with-x",
            HashIndex.Type when HashIndex.WeightOf(bind.Key) is null =>
                "the key of the binding is its weight, and must be a positive number",
            _ => null,
        };

    private static string NameOf(string given) =>
        Declarations.Strip(given) is { Length: > 0 } name
            ? name
            : throw new AmqpException(ReplyCode.AccessRefused, "operation not permitted on the default exchange");
}
