using LogCluster.Core;
using LogCluster.Core.Security;
using LogCluster.KafkaApi.Requests;
using LogCluster.Node.Authorization;
using LogCluster.Node.Controllers;
using LogCluster.Node.Records;
using LogCluster.Protocol;
using LogCluster.Replication.Quorum;
using LogCluster.Rules;

namespace LogCluster.KafkaApi.Cluster;

/// <summary>
/// DescribeCluster 0-2 (KIP-700). A broker lists the brokers, from version 2 on also fenced ones if asked. A controller lists the
/// registered voters and names the active one, for clients of <c>bootstrap.controllers</c> (KIP-919).
/// </summary>
/// <param name="manageAmqp">Serves a call of the management API of AMQP, given its method, its path and its body.</param>
/// <param name="serveBackup">Authorizes and serves a call about backups.</param>
/// <param name="callRegistry">Serves a call of the schema registry, and learns whether another node has forwarded it.</param>
public sealed class DescribeClusterHandler(
    MetadataCache metadata,
    RaftDriver raft,
    AdvertisedListeners advertised,
    TrafficHistory traffic,
    ControllerPrograms programs,
    Func<Caller, string, string, ReadOnlyMemory<byte>, Task<(int Status, ReadOnlyMemory<byte> Json)>> manageAmqp,
    Func<Sender, DescribeClusterRequest, Task<byte[]>> serveBackup,
    Func<Caller, RegistryCall, bool, Task<RegistryReply>> callRegistry,
    string clusterId,
    bool isController
) : ApiHandler<DescribeClusterRequest, DescribeClusterResponse>
{
    private const sbyte BrokersEndpointType = 1;
    private const sbyte ControllersEndpointType = 2;
    private const int AmqpBodyBytesMax = 2 << 20;

    private sbyte OwnEndpointType => isController ? ControllersEndpointType : BrokersEndpointType;

    /// <summary>Every client needs the brokers, but only administrators need the controllers.</summary>
    protected override Admission Authorize(DescribeClusterRequest request, RequestContext context) =>
        isController
            ? Require(context.Access.Check(AclOperation.Alter, Resource.Cluster), fault =>
                new() { ErrorCode = fault.Code, ErrorMessage = fault.Message }
            )
            : Allowed;

    protected override async ValueTask<DescribeClusterResponse?> HandleAsync(DescribeClusterRequest request, RequestContext context)
    {
        if (request.EndpointType != OwnEndpointType)
            return Reject(request.EndpointType, context.Version);
        if (!isController && !(request.Backup.IsEmpty && request.BackupStep.IsEmpty))
            return new() { ClusterId = clusterId, Backup = await serveBackup(context.Sender, request) };
        // The buffer of the request goes back at the first wait. A body that is cut off here is refused, since it is no JSON.
        var body = request.AmqpBody[..Math.Min(request.AmqpBody.Length, AmqpBodyBytesMax)].ToArray();
        var registryBody = request.RegistryBody[..Math.Min(request.RegistryBody.Length, RegistryCall.BodyBytesMax + 1)].ToArray();
        var response = new DescribeClusterResponse { EndpointType = EndpointTypeIn(context.Version), ClusterId = clusterId };
        if (request.IncludeClusterAuthorizedOperations)
            response.ClusterAuthorizedOperations = context.Access.OperationsOn(Resource.Cluster);
        if (request.TrafficSinceMs >= 0 && context.Access.Allows(AclOperation.Describe, Resource.Cluster))
            response.Traffic = VersionPrefix.Encode(traffic.Since(request.TrafficSinceMs));
        if (request.ProgramsOf.Count > 0 && context.Access.Allows(AclOperation.Describe, Resource.Cluster))
            response.Programs = await programs.AskAsync(request.ProgramsOf);
        if (request.WantsStrandedClients && context.Access.Allows(AclOperation.Describe, Resource.Cluster))
            response.StrandedClients = context.Table.Stranded?.List() ?? [];
        if (isController)
            AddControllers(response, context);
        else
            AddBrokers(response, request.IncludeFencedBrokers, context);
        if (request.AmqpPath.Length > 0)
            (response.AmqpStatus, response.AmqpJson) = await manageAmqp(context.Caller, "GET", request.AmqpPath, default);
        else if (request.AmqpChange.Split(' ', 2) is [var method, var path])
            (response.AmqpStatus, response.AmqpJson) = await manageAmqp(context.Caller, method, path, body);
        if (!isController && request.RegistryCall.Split(' ', 2) is [var verb, var target])
            (response.RegistryStatus, response.RegistryJson) = await CallRegistryAsync(
                new(verb, target, registryBody),
                request.RegistryCaller,
                context
            );
        return response;
    }

    private Task<RegistryReply> CallRegistryAsync(RegistryCall call, string onBehalfOf, RequestContext context) =>
        Caller.TryParse(onBehalfOf) is { } origin && context.Access.IsNode
            ? callRegistry(origin, call, true)
            : callRegistry(context.Caller, call, false);

    private void AddBrokers(DescribeClusterResponse response, bool withFenced, RequestContext context)
    {
        foreach (var broker in metadata.Current.Brokers.Values.Where(broker => !broker.IsFenced || withFenced))
        {
            if (advertised.AddressOf(broker, context.Connection) is { } address)
            {
                response.Brokers.Add(
                    new()
                    {
                        BrokerId = broker.Id.Value,
                        Host = address.Host,
                        Port = address.Port,
                        Rack = broker.Rack,
                        IsFenced = broker.IsFenced,
                    }
                );
            }
        }

        response.ControllerId = advertised.ControllerAmong([
            .. response.Brokers.Where(listed => !listed.IsFenced).Select(listed => listed.BrokerId),
        ]);
    }

    private void AddControllers(DescribeClusterResponse response, RequestContext context)
    {
        response.ControllerId = raft.Leader.Value;
        // A controller stays registered after it has left the quorum.
        var voters = raft.Voters;
        foreach (var controller in metadata.Current.Controllers.Values.Where(controller => voters.Find(controller.Id) is not null))
        {
            foreach (var endpoint in controller.Endpoints.Where(endpoint => endpoint.Listener == context.Connection.Listener))
                response.Brokers.Add(
                    new()
                    {
                        BrokerId = controller.Id.Value,
                        Host = endpoint.Host,
                        Port = endpoint.Port,
                    }
                );
        }
    }

    /// <summary>Version 0 knows only brokers.</summary>
    private sbyte EndpointTypeIn(short version) => version == 0 ? BrokersEndpointType : OwnEndpointType;

    private DescribeClusterResponse Reject(sbyte endpointType, short version)
    {
        var isKnown = endpointType is BrokersEndpointType or ControllersEndpointType;
        return new()
        {
            EndpointType = EndpointTypeIn(version),
            ClusterId = clusterId,
            ControllerId = NodeId.None.Value,
            ErrorCode = isKnown ? ErrorCode.MismatchedEndpointType : ErrorCode.UnsupportedEndpointType,
            ErrorMessage = isKnown
                ? $"The request was sent to an endpoint of type {NameOf(OwnEndpointType)}, "
                    + $"but we wanted an endpoint of type {NameOf(endpointType)}"
                : $"Unsupported endpoint type {endpointType}",
        };
    }

    private static string NameOf(sbyte endpointType) => endpointType == ControllersEndpointType ? "CONTROLLER" : "BROKER";
}
