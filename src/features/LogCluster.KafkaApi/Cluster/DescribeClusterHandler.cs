using LogCluster.Core;
using LogCluster.Core.Security;
using LogCluster.KafkaApi.Requests;
using LogCluster.Node.Controllers;
using LogCluster.Protocol;
using LogCluster.Replication.Quorum;

namespace LogCluster.KafkaApi.Cluster;

/// <summary>
/// Handles DescribeCluster 0-2 (KIP-700). A broker lists the brokers, optionally including fenced brokers from version 2. A controller
/// lists the registered voters and the active controller, for clients that use <c>bootstrap.controllers</c> (KIP-919).
/// </summary>
public sealed class DescribeClusterHandler(
    MetadataCache metadata,
    RaftDriver raft,
    AdvertisedListeners advertised,
    string clusterId,
    bool isController
) : ApiHandler<DescribeClusterRequest, DescribeClusterResponse>
{
    private const sbyte BrokersEndpointType = 1;
    private const sbyte ControllersEndpointType = 2;

    private sbyte OwnEndpointType => isController ? ControllersEndpointType : BrokersEndpointType;

    /// <summary>Requires ALTER on the cluster to list controllers, which only administrators need. Any client may list brokers.</summary>
    protected override Admission Authorize(DescribeClusterRequest request, RequestContext context) =>
        isController
            ? Require(context.Access.Check(AclOperation.Alter, Resource.Cluster), fault =>
                new() { ErrorCode = fault.Code, ErrorMessage = fault.Message }
            )
            : Allowed;

    protected override ValueTask<DescribeClusterResponse?> HandleAsync(DescribeClusterRequest request, RequestContext context)
    {
        if (request.EndpointType != OwnEndpointType)
            return new(Reject(request.EndpointType, context.Version));
        var response = new DescribeClusterResponse { EndpointType = EndpointTypeIn(context.Version), ClusterId = clusterId };
        if (request.IncludeClusterAuthorizedOperations)
            response.ClusterAuthorizedOperations = context.Access.OperationsOn(Resource.Cluster);
        if (isController)
            AddControllers(response, context);
        else
            AddBrokers(response, request.IncludeFencedBrokers, context);
        return new(response);
    }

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

    /// <summary>Returns the endpoint type for a response version. Version 0 supports only brokers.</summary>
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
