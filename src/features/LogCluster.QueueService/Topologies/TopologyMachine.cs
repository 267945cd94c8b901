using LogCluster.Core;
using LogCluster.Core.Security;
using LogCluster.Metadata.Configuration;
using LogCluster.Metadata.Images;
using LogCluster.Protocol;
using LogCluster.Protocol.Amqp;
using LogCluster.QueueService.Runtime;
using LogCluster.StateMachines;

namespace LogCluster.QueueService.Topologies;

/// <summary>
/// The state machine that decides topology changes on the leader. Commands are idempotent: each creates an object unless the name exists,
/// or deletes one by id. The frontend then checks the result in its own cache. A command returns null, or the reason for its rejection.
/// </summary>
internal sealed class TopologyMachine(AmqpContext node) : IStateMachine
{
    private static int TombstonesPerTurn => Knob.Of(1_000);

    /// <summary>The deleted objects that may still have bindings.</summary>
    private readonly Stack<Uuid> _deleted = new();

    private ICommandHost _host = null!;

    public Topology State { get; private set; } = new();

    public bool HasDerivedState => true;

    /// <summary>True until <see cref="Sweep"/> has deleted the bindings of all deleted objects.</summary>
    public bool MustSweep => _deleted.Count > 0;

    public static ChangeResult Refusal(ReplyCode code, string text) => new() { Refusal = (short)code, Text = text };

    public void Attach(ICommandHost host) => _host = host;

    public void Apply(AppliedRecord record) => State.Apply((record.Key ?? default).Span, (record.Value ?? default).Span);

    public void OnApplied(long nextOffset) { }

    public void Reset()
    {
        State = new();
        _deleted.Clear();
    }

    public Decision<NoReply> OnLeading(HostTimers timers)
    {
        foreach (var id in State.BindingsFrom.Keys.Concat(State.BindingsTo.Keys).Where(id => State.Find(id) is null))
            _deleted.Push(id);
        return default(NoReply);
    }

    public ChangeResult? Declare(ExchangeRecord exchange)
    {
        if (State.Find(exchange.Id) is AmqpExchange known)
        {
            var changed = CopyOf(known.Record);
            changed.Owner = exchange.Owner;
            Write(changed.Id, changed);
        }

        if (!exchange.Id.IsZero || State.FindExchange(exchange.VirtualHost, exchange.Name) is not null)
            return null;
        if (
            new AmqpExchange(exchange).DelayQueue is { } name
            && State.FindQueue(exchange.VirtualHost, name) is not { Phase: QueuePhase.Ready }
        )
            return Refusal(ReplyCode.NotFound, "the exchange has just been deleted");
        exchange = CopyOf(exchange);
        exchange.Id = node.NewId();
        return Create(exchange.Id, exchange.Owner, exchange);
    }

    public ChangeResult? Declare(QueueRecord queue)
    {
        if (State.Find(queue.Id) is AmqpQueue { Phase: QueuePhase.Ready } known)
        {
            var changed = CopyOf(known.Record);
            if (queue.ParkedFrom is [])
                changed.Owner = queue.Owner;
            changed.ParkedFrom =
            [
                .. changed
                    .ParkedFrom.Union(queue.ParkedFrom, StringComparer.Ordinal)
                    .Where(name =>
                        State.FindQueue(known.VirtualHost, name) is not null
                        || name == AutoCreatedQueues.SourceOf(known.Name)
                        || name == AutoCreatedQueues.ParkedSourceOf(known.Name)
                    ),
            ];
            Write(changed.Id, changed);
        }

        // A restore has made the topic and the group first, and they have the id.
        var isRestored = !queue.Id.IsZero && queue.Phase == (sbyte)QueuePhase.Creating && State.Find(queue.Id) is null;
        if (!(queue.Id.IsZero || isRestored) || State.FindQueue(queue.VirtualHost, queue.Name) is not null)
            return null;
        if (
            !isRestored
            && queue.DelayedExchange.Length == 0
            && AmqpLimits.Find(node.Image, new(CatalogKind.Limit, "", queue.VirtualHost, AmqpLimits.Queues)) is { } limit
            && State.Queues.Count(other =>
                other.VirtualHost == queue.VirtualHost && other is { IsDelayQueue: false, Phase: not QueuePhase.Deleting }
            ) >= limit
        )
            return Refusal(
                ReplyCode.PreconditionFailed,
                $"cannot declare queue '{queue.Name}': queue limit in vhost '{queue.VirtualHost}' ({limit}) is reached"
            );
        if (
            !isRestored
            && Subscription.Of(queue) is { } wanted
            && SelectorBudget.FaultOf(wanted, queue.VirtualHost, Caller.TryParse(queue.Creator)?.Principal, () => State.Queues) is { } fault
        )
            return Refusal(ReplyCode.PreconditionFailed, fault);
        queue = CopyOf(queue);
        queue.Id = isRestored ? queue.Id : node.NewId();
        queue.Phase = (sbyte)(queue.Topic.Length == 0 ? QueuePhase.Ready : QueuePhase.Creating);
        return Create(queue.Id, queue.Owner, queue);
    }

    public ChangeResult? Declare(BindingRecord binding)
    {
        if (State.Find(binding.Source) is null || State.Find(binding.Target) is null or AmqpQueue { Phase: not QueuePhase.Ready })
            return Refusal(ReplyCode.NotFound, "the source or destination of the binding has just been deleted");
        var known = State.FindBinding(binding)?.Record;
        if (known is not null && known.Id != binding.Id)
            return null;
        if (State.Find(binding.Source) is AmqpExchange { Record.IsAbandoned: true } reused)
            SetAbandoned(reused, isAbandoned: false);
        binding = CopyOf(binding);
        binding.Id = known?.Id ?? node.NewId();
        if (known is null)
            return Create(binding.Id, binding.Owner, binding);
        Write(binding.Id, binding);
        return null;
    }

    public ChangeResult? Declare(PolicyRecord policy)
    {
        policy = CopyOf(policy);
        policy.Id = State
            .Policies.FirstOrDefault(known => known.Identity == (policy.VirtualHost, policy.Name, policy.IsOperator))
            ?.Record.Id
            ?? node.NewId();
        return RefusalForTiering(policy.Id, policy) ?? Create(policy.Id, policy.Owner, policy);
    }

    public ChangeResult? Remove(TopologyRemoval removal, NodeId sender)
    {
        switch (State.Find(removal.Id))
        {
            case AmqpExchange exchange when removal.IfUnused && State.BindingsFrom[exchange.Id].Count > 0:
                return Refusal(ReplyCode.PreconditionFailed, $"{exchange} in use");
            case AmqpQueue queue when removal.IsFromLeader && queue.LeaderOf(0, node) != sender:
                return Refusal(ReplyCode.PreconditionFailed, $"{queue} has another leader");
            case AmqpQueue queue when removal.Step != SealStep.Delete:
                ChangeSeal(queue, removal);
                break;
            case AmqpQueue { Phase: QueuePhase.Ready } queue when !removal.Seal.IsZero && removal.Seal != queue.Record.Seal:
                return Refusal(ReplyCode.PreconditionFailed, $"{queue} may not be empty: the check took too long, or ran twice at once");
            case AmqpQueue queue when removal.IfUnused && !AutoCreatedQueues.IsOrphaned(queue, State.FindQueue):
                return Refusal(ReplyCode.PreconditionFailed, $"{queue} in use");
            case AmqpQueue { IsDelayQueue: true } queue
                when State.FindExchange(queue.VirtualHost, queue.Record.DelayedExchange) is { DelayQueue: not null } delayed:
                Delete(delayed.Id);
                break;
            case AmqpQueue { IsInMemory: false } queue:
                Move(queue, QueuePhase.Deleting, queue.Record.TopicId);
                break;
            case { } other:
                Delete(other.Id);
                break;
            case null when State.FindBinding(removal.Id) is { } binding:
                Unbind(binding);
                break;
            case null when State.Policies.Any(policy => policy.Record.Id == removal.Id):
                if (RefusalForTiering(removal.Id, replacement: null) is { } refusal)
                    return refusal;
                Write(removal.Id, null);
                break;
        }

        return null;
    }

    /// <summary>Moves a queue to a new phase, unless its phase has changed since the caller read it.</summary>
    public void Move(AmqpQueue queue, QueuePhase phase, Uuid topicId)
    {
        if ((State.Find(queue.Id) as AmqpQueue)?.Phase != queue.Phase || queue.Phase == phase)
            return;
        var record = CopyOf(queue.Record);
        record.Phase = (sbyte)phase;
        record.TopicId = topicId;
        record.MetadataOffset = Math.Max(record.MetadataOffset, node.Image.NextOffset);
        Write(queue.Id, record);
        if (phase != QueuePhase.Deleting || record.RestoreSerial == 0)
            return;
        foreach (var copy in State.Queues.Where(other => DeliveryDelays.IsCopyFor(other.Record, record)).ToList())
            Move(copy, QueuePhase.Deleting, copy.Record.TopicId);
    }

    public void Delete(Uuid id)
    {
        if (State.Find(id) is AmqpExchange { DelayQueue: { } name } exchange && State.FindQueue(exchange.VirtualHost, name) is { } queue)
            Move(queue, QueuePhase.Deleting, queue.Record.TopicId);
        Write(id, null);
        _deleted.Push(id);
    }

    /// <summary>Deletes the next batch of bindings whose source or destination was deleted.</summary>
    public void Sweep()
    {
        for (var left = TombstonesPerTurn; left > 0 && _deleted.TryPeek(out var id); )
        {
            var bindings = State.BindingsFrom[id].Union(State.BindingsTo[id]).Take(left).ToList();
            if (bindings.Count == 0)
                _deleted.Pop();
            bindings.ForEach(Unbind);
            left -= bindings.Count;
        }
    }

    /// <summary>
    /// Rejects a policy change that would give a tiered queue a length limit. Deleting a policy can do so too, by activating a
    /// lower-priority policy.
    /// </summary>
    private ChangeResult? RefusalForTiering(Uuid policyId, PolicyRecord? replacement)
    {
        var tiered = State
            .Queues.Where(queue => queue.Record.OwnsTopic && queue.Options.Declaration.ObstacleToTiering is null)
            .Where(queue => TopicConfigs.IsTiered(node.Image.ConfigsOf(ConfigResource.Topic(queue.Record.Topic))))
            .ToList();
        if (tiered.Count == 0)
            return null;
        AmqpPolicy[] added = replacement is null ? [] : [new(replacement)];
        foreach (var known in tiered)
        {
            var queue = new AmqpQueue(known.Record);
            queue.Follow([
                .. known.MatchingPolicies.Where(policy => policy.Record.Id != policyId),
                .. added.Where(policy => policy.Matches(queue)),
            ]);
            if (queue.Options.Declaration.ObstacleToTiering is { } obstacle)
                return Refusal(
                    ReplyCode.PreconditionFailed,
                    $"policy '{(queue.OperatorPolicy ?? queue.Policy)?.Record.Name}' cannot apply to {queue}, "
                        + $"whose topic has remote.storage.enable: {obstacle}"
                );
        }

        return null;
    }

    private void ChangeSeal(AmqpQueue queue, TopologyRemoval change)
    {
        if (queue.Phase != QueuePhase.Ready || (change.Step == SealStep.Unseal && change.Seal != queue.Record.Seal))
            return;
        var changed = CopyOf(queue.Record);
        changed.Seal = change.Step == SealStep.Seal ? change.Seal : default;
        Write(changed.Id, changed);
    }

    private void Unbind(AmqpBinding binding)
    {
        Write(binding.Record.Id, null);
        if (
            State.Find(binding.Record.Source) is not AmqpExchange { Record.IsAutoDelete: true } source
            || State.BindingsFrom[source.Id].Count > 0
        )
            return;
        if (source.DelayQueue is not null && State.LimitedHosts.Contains(source.VirtualHost, StringComparer.Ordinal))
            SetAbandoned(source, isAbandoned: true);
        else
            Delete(source.Id);
    }

    private void SetAbandoned(AmqpExchange exchange, bool isAbandoned)
    {
        var changed = CopyOf(exchange.Record);
        changed.IsAbandoned = isAbandoned;
        Write(changed.Id, changed);
    }

    private ChangeResult? Create(Uuid id, string owner, IMessage value)
    {
        if (!State.HasRoom(owner, Topology.ShareOf(node.Budgets.AmqpObjects.CurrentLimitBytes)))
            return Refusal(ReplyCode.PreconditionFailed, "the nodes have no memory for more exchanges, queues and bindings");
        Write(id, value);
        return null;
    }

    private void Write(Uuid id, IMessage? value) => _host.ApplyStep([Topology.RecordOf(id, value)]);

    private static T CopyOf<T>(T record)
        where T : class, IMessage<T> => VersionPrefix.Decode<T>(VersionPrefix.Encode(record))!;
}
