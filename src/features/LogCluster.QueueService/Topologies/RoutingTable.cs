using System.Collections.Immutable;
using LogCluster.Core;
using LogCluster.DeliveryEngine.Routing;
using LogCluster.Node.Authorization;
using LogCluster.Protocol.Amqp;

namespace LogCluster.QueueService.Topologies;

/// <summary>A snapshot of the routing data of a <see cref="Topology"/>. Immutable, so a message is routed without a lock.</summary>
internal sealed record RoutingTable
{
    /// <summary>
    /// The maximum <see cref="RoutingWork"/> steps per message, enough for a fanout to as many queues as a node supports.
    /// </summary>
    public const int StepsMax = 1_000_000;

    /// <summary>The routing work charged per denial, which is evaluated and audited every time.</summary>
    private const int DenialSteps = 100;

    /// <summary>
    /// The routing work charged per CC or BCC key: decoding and, for the default exchange, queue lookup and authorization.
    /// </summary>
    private const int KeySteps = 200;

    private const int FreeKeysMax = 8;

    public static RoutingTable Empty { get; } = new();

    private ImmutableDictionary<Uuid, Destination> ById { get; init; } = ImmutableDictionary<Uuid, Destination>.Empty;

    /// <summary>The exchanges and delay queues, which other exchanges reference by name.</summary>
    private ImmutableDictionary<(string VirtualHost, string Name, bool IsQueue), Destination> ByName { get; init; } =
        ImmutableDictionary<(string, string, bool), Destination>.Empty;

    private ImmutableDictionary<Uuid, ExchangeRoutes> RoutesFrom { get; init; } = ImmutableDictionary<Uuid, ExchangeRoutes>.Empty;

    /// <summary>Returns the work charged for a message's routing keys, in addition to the <see cref="RoutingWork"/> in exchanges.</summary>
    public static long ChargedStepsOf(List<string> keys) => Math.Max(0L, keys.Count - FreeKeysMax) * KeySteps;

    /// <summary>Adds or replaces a queue or an exchange. Call it again when the policy of an exchange has changed.</summary>
    /// <param name="bindings">The outgoing bindings, used only for a new exchange.</param>
    public RoutingTable With(Destination destination, IEnumerable<AmqpBinding> bindings)
    {
        var table = this with
        {
            ById = ById.SetItem(destination.Id, destination),
            ByName = destination is AmqpQueue { IsDelayQueue: false } ? ByName : ByName.SetItem(NameOf(destination), destination),
        };
        if (destination is not AmqpExchange exchange)
            return table;
        var index = RoutesFrom.GetValueOrDefault(exchange.Id)?.Index
            ?? bindings.Aggregate(IBindingIndex.For(exchange.Record.Type, exchange.Arguments), (some, binding) => some?.With(binding));
        return table with { RoutesFrom = RoutesFrom.SetItem(exchange.Id, new(index, exchange.Alternate, exchange.Owner)) };
    }

    public RoutingTable Without(Destination destination) =>
        this with
        {
            ById = ById.Remove(destination.Id),
            ByName = ByName.Remove(NameOf(destination)),
            RoutesFrom = RoutesFrom.Remove(destination.Id),
        };

    public RoutingTable With(AmqpBinding binding) => Change(binding.Record.Source, index => index.With(binding));

    public RoutingTable Without(AmqpBinding binding) => Change(binding.Record.Source, index => index.Without(binding));

    /// <summary>Returns whether anything is bound to amq.topic with exactly this key. Matching wildcards do not count.</summary>
    public bool HasExactSubscription(string virtualHost, string topic) =>
        ByName.GetValueOrDefault((virtualHost, Subscription.Exchange, false)) is { } exchange
        && RoutesFrom[exchange.Id].Index is TopicBindings index
        && index.Find(topic).Any(binding => ById.ContainsKey(binding.Record.Target));

    /// <summary>
    /// Routes a message and adds each target queue once. Each exchange is visited once, so cycles terminate. If the work limit is exceeded,
    /// no queue is added.
    /// </summary>
    /// <returns>A target that was skipped because the route's owner has lost a permission; null if there was none.</returns>
    public Destination? Route(
        Uuid exchangeId,
        List<string> keys,
        MessageProperties properties,
        Authorizer authorizer,
        List<AmqpQueue> queues,
        RoutingWork work
    )
    {
        if (ById.GetValueOrDefault(exchangeId) is not AmqpExchange first)
            return null;
        // The value is the result of the target's selector, which several matching bindings must not evaluate again.
        var visited = new Dictionary<Destination, bool> { [first] = true };
        List<AmqpExchange> exchanges = [first];
        List<AmqpBinding> matches = [];
        Destination? denied = null;
        JmsFields? fields = null;
        for (var i = 0; i < exchanges.Count && !work.IsExceeded; i++)
        {
            var exchange = exchanges[i];
            // A client must not choose the targets of a delayed message.
            if (exchange.Name == DeliveryDelays.Exchange)
                continue;
            if (exchange.DelayQueue is { } name && work.TryRead(properties.Bytes.Length) && DelayedExchanges.DelayMsOf(properties) > 0)
            {
                if (ByName.GetValueOrDefault((exchange.VirtualHost, name, true)) is AmqpQueue { Phase: QueuePhase.Ready } delayQueue)
                    queues.Add(delayQueue);
                continue;
            }

            var routes = RoutesFrom[exchange.Id];
            var index = routes.Index ?? throw AmqpException.Precondition($"this node is too old for the type of {exchange}");
            matches.Clear();
            index.Match(keys, properties, matches, work);
            var hasRoute = false;
            foreach (var binding in matches)
                hasRoute |= TryVisit(exchange, ById.GetValueOrDefault(binding.Record.Target), binding.Owner);
            if (!hasRoute && routes.Alternate is { } alternate)
                TryVisit(exchange, ByName.GetValueOrDefault((exchange.VirtualHost, alternate, false)), routes.Owner);
        }

        if (work.IsExceeded)
            queues.Clear();
        return denied;

        bool TryVisit(AmqpExchange source, Destination? target, RouteOwner owner)
        {
            if (target is null or AmqpQueue { Phase: not QueuePhase.Ready } || work.IsExceeded)
                return false;
            if (!owner.MayRoute(authorizer, source, target))
            {
                denied = target;
                work.TrySpend(DenialSteps);
                return false;
            }

            if (target is AmqpQueue { Subscription: not null } subscribed && !subscribed.MayReceive(source, keys[0], authorizer))
                return false;
            if (visited.TryGetValue(target, out var isSelected))
                return isSelected;
            visited[target] = isSelected = IsSelectedBy(target);
            if (!isSelected)
                return false;
            if (target is AmqpQueue queue)
                queues.Add(queue);
            else
                exchanges.Add((AmqpExchange)target);
            return true;
        }

        // The SelectorBudget bounds this work. An abandoned evaluation would have to lose or reject the message.
        bool IsSelectedBy(Destination target)
        {
            if (target is not AmqpQueue { Subscription.Selector.Length: > 0, Selector: { } selector })
                return true;
            var isMatch = selector.Matches(fields ??= new(properties) { StepsMax = long.MaxValue });
            work.AddSelector(fields.Steps);
            return isMatch;
        }
    }

    private static (string, string, bool) NameOf(Destination destination) =>
        (destination.VirtualHost, destination.Name, destination is AmqpQueue);

    /// <summary>
    /// Updates an exchange's binding index. Compaction may put a binding before its exchange; it is then indexed when the exchange is
    /// added.
    /// </summary>
    private RoutingTable Change(Uuid exchange, Func<IBindingIndex, IBindingIndex> change) =>
        RoutesFrom.GetValueOrDefault(exchange) is { Index: { } index } routes
            ? this with
            {
                RoutesFrom = RoutesFrom.SetItem(exchange, routes with { Index = change(index) }),
            }
            : this;

    /// <summary>
    /// The outgoing routes of an exchange. The alternate exchange and its owner are copied, because a policy changes them.
    /// </summary>
    /// <param name="Index">Null for a type that this version does not know.</param>
    private sealed record ExchangeRoutes(IBindingIndex? Index, string? Alternate, RouteOwner Owner);
}
