using System.Net;
using LogCluster.Comparison.Brokers;
using LogCluster.Comparison.Responses;
using LogCluster.Core;
using LogCluster.Core.Security;
using LogCluster.Protocol;
using LogCluster.Rules;
using static LogCluster.Comparison.Scenarios.Requests;

namespace LogCluster.Comparison.Scenarios;

/// <summary>
/// Every API against every permission: on the broker's listener, on the controller's, and there in an Envelope. Each caller has its own
/// loopback address, which its ACLs name, and its own topic, group and transactional id.
/// </summary>
internal static class AccessCalls
{
    private const int ControllerPortOffset = 1_000;
    private const int TriesMax = 400;

    private static readonly ResourceType[] Types =
    [
        ResourceType.Cluster,
        ResourceType.Topic,
        ResourceType.Group,
        ResourceType.TransactionalId,
    ];

    private static readonly AclOperation[] Operations =
    [
        .. Enum.GetValues<AclOperation>().Where(operation => operation is >= AclOperation.All and <= AclOperation.IdempotentWrite),
    ];

    private enum Route
    {
        Broker,
        Controller,
        Envelope,
    }

    /// <summary>The cluster is open only until the first call has covered all resources with ACLs for 127.0.0.1.</summary>
    public static IReadOnlyList<string> Properties { get; } =
    [
        $"authorizer.class.name={AccessPolicy.ClassName}",
        "allow.everyone.if.no.acl.found=true",
        "offsets.topic.num.partitions=1",
        "transaction.state.log.num.partitions=1",
        "log.retention.ms=-1",
    ];

    /// <summary>Nothing; each permission alone; and all but each, which shows the APIs that need several.</summary>
    private static IEnumerable<(string Label, Grant[] Grants)> Permissions =>
        [
            ("nothing", []),
            .. from type in Types from operation in Operations select ($"only {operation} on {type}", new Grant[] { new(type, operation) }),
            .. from type in Types
            from operation in Operations
            select ($"all but {operation} on {type}", (Grant[])[.. Everything, new(type, operation, PermissionType.Deny)]),
        ];

    private static IEnumerable<Grant> Everything => Types.Select(type => new Grant(type, AclOperation.All));

    public static IReadOnlyList<Call> Make()
    {
        var callers = (
            from route in Enum.GetValues<Route>()
            from permission in Permissions
            where route == Route.Broker || permission.Grants is not [.., { Type: ResourceType.TransactionalId }]
            select (Route: route, permission.Label, permission.Grants)
        )
            .Select(
                (caller, index) =>
                    new Client(caller.Route, caller.Label, caller.Grants, $"n{index:000}", new IPAddress([127, 0, 1, (byte)(index + 1)]))
            )
            .ToList();
        var acls = Everything
            .Select(grant => grant.For(Acl.Wildcard, IPAddress.Loopback))
            .Concat(callers.SelectMany(caller => caller.Grants.Select(grant => grant.For(caller.Name, caller.Address))));
        var calls = new CallList();
        calls.Add("of all callers", 3, new CreateAclsRequest { Creations = [.. acls.Select(acl => acl.ToCreation())] });
        calls.Add("of all callers", 7, Create([.. callers.Select(caller => NewTopic(caller.Name))]));
        foreach (var caller in callers.Where(caller => caller.Route == Route.Broker))
        {
            var probes = new AccessProbes(caller.Name, Uuid.Zero);
            foreach (var probe in new[] { probes.Find(0), probes.Find(1), probes.Commit, probes.Init })
                calls.Add(probe.Api.Key, probe.Version, $"prepares {caller.Name}", peer => SucceedAsync(peer, probe));
        }

        return [.. calls.Calls, .. callers.SelectMany(CallsOf)];
    }

    private static IEnumerable<Call> CallsOf(Client caller) =>
        from entry in new AccessProbes(caller.Name, Uuid.Zero).All.Index()
        let probe = entry.Item
        where
            caller.Route switch
            {
                Route.Broker => probe.Api.Listeners.HasFlag(ApiListeners.Broker),
                Route.Controller => probe.Api.Listeners.HasFlag(ApiListeners.Controller),
                _ => probe.Api.IsForwardable,
            }
        select new Call(
            probe.Api.Key,
            probe.Version,
            $"{caller.Route} {probe.Label}".TrimEnd() + $": {caller.Label}",
            IsRead: false,
            peer => CallAsync(peer, caller, new AccessProbes(caller.Name, peer.TopicId(caller.Name)).All.ElementAt(entry.Index))
        );

    private static Task<ResponseLines> CallAsync(Peer peer, Client caller, AccessProbe probe)
    {
        var isForwarded = caller.Route == Route.Envelope;
        if (isForwarded)
            probe = probe.Forwarded(Principal.Anonymous, caller.Address.GetAddressBytes());
        return peer.CallFromAsync(
            isForwarded ? IPAddress.Loopback : caller.Address,
            peer.Port + (caller.Route == Route.Broker ? 0 : ControllerPortOffset),
            probe.Bytes,
            probe.Read
        );
    }

    private static async Task<ResponseLines> SucceedAsync(Peer peer, AccessProbe probe)
    {
        for (var tries = 0; ; tries++)
        {
            var response = await peer.CallFromAsync(IPAddress.Loopback, peer.Port, probe.Bytes, probe.Read);
            if (
                tries == TriesMax
                || response.Lines.All(line => !line.Key.EndsWith("ErrorCode", StringComparison.Ordinal) || line.Value == "None")
            )
                return response;
            await RealTime.PassAsync(50);
        }
    }

    private sealed record Client(Route Route, string Label, Grant[] Grants, string Name, IPAddress Address);

    private sealed record Grant(ResourceType Type, AclOperation Operation, PermissionType Permission = PermissionType.Allow)
    {
        public Acl For(string name, IPAddress host) =>
            new(
                Type,
                Type == ResourceType.Cluster ? Resource.Cluster.Name : name,
                Type == ResourceType.Cluster || name == Acl.Wildcard ? PatternType.Literal : PatternType.Prefixed,
                $"{Principal.Anonymous}",
                $"{host}",
                Operation,
                Permission
            );
    }
}
