using LogCluster.Core;
using LogCluster.Core.Security;
using LogCluster.KafkaApi.Requests;
using LogCluster.Node.Authorization;
using LogCluster.Node.Controllers;
using LogCluster.Node.Coordination;
using LogCluster.Node.Modules;
using LogCluster.Node.Rpc;
using LogCluster.Protocol;
using LogCluster.Protocol.Rpc;

namespace LogCluster.Broker;

/// <summary>Registers the handlers of the internal calls that belong to no module.</summary>
internal static class RpcHandlers
{
    public static RpcTable ForBroker(
        NodeReplicas replicas,
        NodeServices services,
        ControllerSoftware controllers,
        StrandedClients stranded,
        ClockMonitor clock
    )
    {
        var table = services.BrokerCalls;
        table.Add(RpcCalls.DescribeTraffic, request => services.Traffic.Since(request.SinceMs));
        table.Add(RpcCalls.ListClients, (_, context) =>
            Task.FromResult<RpcResult<ClientConnectionList>>(services.Clients.List(context.Sender.Caller, context.Access))
        );
        table.Add(RpcCalls.CloseConnections, (request, context) =>
        {
            var count = services.Listeners.Dismiss(request.Addresses.ToHashSet(StringComparer.Ordinal));
            services.Authorizer.Audit.Changed(
                context.Sender.Caller,
                context.Sender.Request,
                $"closed the connections of {Excerpt.OfNames(request.Addresses)}"
            );
            return Task.FromResult<RpcResult<CloseConnectionsResponse>>(new CloseConnectionsResponse { ClosedCount = count });
        });
        table.Add(RpcCalls.DescribeClock, _ => clock.Describe());
        table.Add(RpcCalls.AcceptClock, async (request, context) =>
        {
            var result = await clock.AcceptAsync(request);
            if (result.IsSuccess)
                services.Authorizer.Audit.Changed(context.Sender.Caller, context.Sender.Request, "accepted the wall clock time");
            return result;
        });
        table.Add(RpcCalls.DescribePermissions, (request, context) => Task.FromResult(OwnPermissions.Describe(context.Access, request)));
        table.Add(RpcCalls.DescribeGroupMemory, async (_, _) => await replicas.Groups.Coordinator.DescribeMemoryAsync());
        table.Add(RpcCalls.ListStrandedClients, _ => new() { Clients = stranded.List() });
        table.Add(RpcCalls.ListPartitionerConflicts, (_, context) =>
        {
            var conflicts = services.Partitioners.ListConflicts();
            conflicts.RemoveAll(conflict => !context.Access.Allows(AclOperation.Describe, Resource.Topic(conflict.Topic)));
            return Task.FromResult<RpcResult<PartitionerConflictList>>(new PartitionerConflictList { Conflicts = conflicts });
        });
        table.Add(RpcCalls.DescribeControllers, async (request, _) =>
            new ControllerSoftwareList { Controllers = await controllers.AskAsync(request.NodeIds) }
        );
        table.Add(RpcCalls.DescribeMetadataExtensions, _ => OwnMetadata.Describe(services.Metadata.Current, replicas.Live.Current));
        table.Add(RpcCalls.DescribeVisibility, (_, context) =>
        {
            var visibility = context.Access.DescribeVisibility();
            visibility.Principal = $"{context.Sender.Caller.Principal}";
            return Task.FromResult<RpcResult<CallerVisibility>>(visibility);
        });
        replicas.Transactions.PendingOffsets.AddTo(table);
        return table;
    }
}
