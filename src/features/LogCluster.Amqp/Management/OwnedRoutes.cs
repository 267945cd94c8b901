using LogCluster.QueueService.Publishing;
using LogCluster.QueueService.Topologies;

namespace LogCluster.Amqp.Management;

/// <summary>
/// Lists stopped routes for <c>health</c>. Also lists the routes that depend on a user's permissions, to preview deleting that user. These
/// calls are LogCluster extensions.
/// </summary>
internal sealed class OwnedRoutes(ApiCall call)
{
    public ManagementResponse ListStopped()
    {
        var stopped = All()
            .Where(route => !route.Works())
            .Select(route =>
                $"{route.Description} has stopped, because its owner {RouteOwner.CallerOf(route.Owner)?.Principal} no longer has the "
                + "required permissions. Declare it again as a user who has them"
            );
        var invalid = call
            .Topology.Policies.Where(policy => !policy.HasValidPattern && call.Hosts(host: null).Contains(policy.Record.VirtualHost))
            .Select(policy =>
                $"{Destination.Describe("policy", policy.Record.Name, policy.Record.VirtualHost)} matches nothing, because "
                + "its pattern is no longer supported. Set it again"
            );
        return ManagementResponse.Of(stopped.Concat(invalid).ToJson());
    }

    public ManagementResponse ListDependingOn(string user)
    {
        call.Users.RequireReading();
        return ManagementResponse.Of(
            All()
                .Where(route => RouteOwner.CallerOf(route.Owner)?.Principal.Name == user && !OutlivesOwner(route))
                .Select(route => route.Description)
                .ToJson()
        );
    }

    private bool OutlivesOwner(Route route) =>
        !route.Source.NeedsResource
        && !route.Target.NeedsResource
        && (
            RouteOwner.IsVirtualHost(route.Owner)
            || AmqpAccess
                .OfOwner(call.Node.Services.Authorizer, route.Owner, "AMQP")
                .HadPermissionAtUpgrade(route.Source.Permission, route.Target.Permission)
        );

    private IEnumerable<Route> All()
    {
        var authorizer = call.Node.Services.Authorizer;
        foreach (var entry in authorizer.Policy is null ? [] : call.Visible<Destination>(host: null))
        {
            foreach (var (source, binding) in call.Topology.BindingsTo(entry).Where(binding => call.Sees(binding.Source)))
                yield return new(
                    $"the binding from exchange '{source.Name}' to {entry}",
                    binding.Owner,
                    source.Protection,
                    entry.Protection,
                    () => RouteOwner.Of(binding).MayRoute(authorizer, (AmqpExchange)source, entry)
                );
            if (
                entry is AmqpExchange { Alternate: { } name } exchange
                && call.Topology.FindExchange(entry.VirtualHost, name) is { } alternate
            )
                yield return new($"the alternate exchange of {entry}", $"{exchange.Owner}", entry.Protection, alternate.Protection, () =>
                    exchange.Owner.MayRoute(authorizer, exchange, alternate)
                );
            if (entry is AmqpQueue { Options: { DeadLetterExchange: { } next } options } queue)
                yield return new(
                    $"dead-lettering from {entry}",
                    options.DeadLetterOwner,
                    entry.Protection,
                    new(default, AmqpName.OfExchange(entry.VirtualHost, next)),
                    () => new ForwardingRoute(queue, options, call.Topology, call.Node).FindDenial() is null
                );
        }
    }

    private sealed record Route(string Description, string Owner, Protection Source, Protection Target, Func<bool> Works);
}
