using LogCluster.Core;
using LogCluster.Core.Security;
using LogCluster.KafkaApi.Requests;
using LogCluster.Node.Controllers;
using LogCluster.Protocol;

namespace LogCluster.KafkaApi.Cluster;

/// <summary>
/// Creates the handlers that pass requests to the active controller. APIs that also need local work, such as CreateTopics, have their own
/// handlers.
/// </summary>
public static class ControllerApis
{
    /// <summary>Returns the handlers for client requests, which arrive at a broker or directly at a controller (KIP-919).</summary>
    public static IReadOnlyList<IApiHandler> ForClients(ControllerClient controller) =>
        [
            // AlterPartitionReassignments 0-1 and ListPartitionReassignments 0 (KIP-455).
            new ControllerHandler<AlterPartitionReassignmentsRequest, AlterPartitionReassignmentsResponse>(
                AclOperation.Alter,
                controller.AlterPartitionReassignmentsAsync,
                Reject
            )
            {
                Changes = DescribeReassignments,
            },
            new ControllerHandler<ListPartitionReassignmentsRequest, ListPartitionReassignmentsResponse>(
                AclOperation.Describe,
                controller.ListPartitionReassignmentsAsync,
                Reject
            ),
            // UpdateFeatures 0-2 (KIP-584). The controller changes all features of a request or none.
            new ControllerHandler<UpdateFeaturesRequest, UpdateFeaturesResponse>(
                AclOperation.Alter,
                controller.UpdateFeaturesAsync,
                (_, fault) => new() { ErrorCode = fault.Code, ErrorMessage = fault.Message }
            )
            {
                Changes = (request, response) =>
                    from update in request.FeatureUpdates
                    where response.ErrorCode == ErrorCode.None && !request.ValidateOnly
                    select $"set the feature {update.Feature} to {update.MaxVersionLevel}",
            },
            // UnregisterBroker 0 (KIP-631).
            new ControllerHandler<UnregisterBrokerRequest, UnregisterBrokerResponse>(
                AclOperation.Alter,
                controller.UnregisterBrokerAsync,
                (_, fault) => new() { ErrorCode = fault.Code, ErrorMessage = fault.Message }
            )
            {
                Changes = (request, response) => response.ErrorCode == ErrorCode.None ? [$"unregistered broker {request.BrokerId}"] : [],
            },
            // UnregisterController 0.
            new ControllerHandler<UnregisterControllerRequest, UnregisterControllerResponse>(
                AclOperation.Alter,
                controller.UnregisterControllerAsync,
                (_, fault) => new() { ErrorCode = fault.Code, ErrorMessage = fault.Message }
            )
            {
                Changes = (request, response) =>
                    response.ErrorCode == ErrorCode.None ? [$"unregistered controller {request.ControllerId}"] : [],
            },
            // AddRaftVoter 0-1 and RemoveRaftVoter 0 (KIP-853). A new voter must have caught up; the leader may remove itself.
            new ControllerHandler<AddRaftVoterRequest, AddRaftVoterResponse>(AclOperation.Alter, controller.AddVoterAsync, (_, fault) =>
                new() { ErrorCode = fault.Code, ErrorMessage = fault.Message }
            )
            {
                Changes = (request, response) => response.ErrorCode == ErrorCode.None ? [$"added voter {request.VoterId}"] : [],
            },
            new ControllerHandler<RemoveRaftVoterRequest, RemoveRaftVoterResponse>(
                AclOperation.Alter,
                controller.RemoveVoterAsync,
                (_, fault) => new() { ErrorCode = fault.Code, ErrorMessage = fault.Message }
            )
            {
                Changes = (request, response) => response.ErrorCode == ErrorCode.None ? [$"removed voter {request.VoterId}"] : [],
            },
        ];

    /// <summary>Returns the handlers for requests that cluster nodes send directly to the active controller.</summary>
    public static IReadOnlyList<IApiHandler> ForNodes(ControllerClient controller) =>
        [
            // BrokerRegistration 0-4 (KIP-631). The response has the broker's epoch; the broker stays fenced until a heartbeat asks for
            // more.
            new ControllerHandler<BrokerRegistrationRequest, BrokerRegistrationResponse>(
                AclOperation.ClusterAction,
                controller.RegisterBrokerAsync,
                (_, fault) => new() { ErrorCode = fault.Code }
            ),
            // ControllerRegistration 0 (KIP-919): where another controller listens, and which features it supports.
            new ControllerHandler<ControllerRegistrationRequest, ControllerRegistrationResponse>(
                AclOperation.ClusterAction,
                controller.RegisterControllerAsync,
                (_, fault) => new() { ErrorCode = fault.Code, ErrorMessage = fault.Message }
            ),
            // AlterPartition 2-3 (KIP-497, KIP-903): the leader of a partition proposes its ISR.
            new ControllerHandler<AlterPartitionRequest, AlterPartitionResponse>(
                AclOperation.ClusterAction,
                controller.AlterPartitionAsync,
                (_, fault) => new() { ErrorCode = fault.Code }
            ),
            // AssignReplicasToDirs 0 (KIP-858): the log directories in which a broker keeps its replicas.
            new ControllerHandler<AssignReplicasToDirsRequest, AssignReplicasToDirsResponse>(
                AclOperation.ClusterAction,
                controller.AssignReplicasToDirsAsync,
                (_, fault) => new() { ErrorCode = fault.Code }
            ),
            // AllocateProducerIds 0 (KIP-730): a block of producer ids for a broker.
            new ControllerHandler<AllocateProducerIdsRequest, AllocateProducerIdsResponse>(
                AclOperation.ClusterAction,
                controller.AllocateProducerIdsAsync,
                (_, fault) => new() { ErrorCode = fault.Code }
            ),
            // UpdateRaftVoter 0 (KIP-853): where a voter listens, and which kraft.version it supports.
            new ControllerHandler<UpdateRaftVoterRequest, UpdateRaftVoterResponse>(
                AclOperation.ClusterAction,
                controller.UpdateVoterAsync,
                (_, fault) => new() { ErrorCode = fault.Code }
            ),
        ];

    private static IEnumerable<string> DescribeReassignments(
        AlterPartitionReassignmentsRequest request,
        AlterPartitionReassignmentsResponse response
    )
    {
        var accepted = (
            from topic in response.Responses
            from partition in topic.Partitions
            where partition.ErrorCode == ErrorCode.None
            select (topic.Name, partition.PartitionIndex)
        ).ToHashSet();
        return from topic in request.Topics
            from partition in topic.Partitions
            where accepted.Contains((topic.Name, partition.PartitionIndex))
            let target = partition.Replicas is null ? "its former replicas" : $"brokers {string.Join(',', partition.Replicas)}"
            select $"reassigned topic/{topic.Name}, partition {partition.PartitionIndex}, to {target}";
    }

    private static AlterPartitionReassignmentsResponse Reject(AlterPartitionReassignmentsRequest request, Fault fault) =>
        new()
        {
            ErrorCode = fault.Code,
            ErrorMessage = fault.Message,
            Responses = request.Topics.ConvertAll(topic => new AlterPartitionReassignmentsResponse.ReassignableTopicResponse
            {
                Name = topic.Name,
                Partitions = topic.Partitions.ConvertAll(partition => new AlterPartitionReassignmentsResponse.ReassignablePartitionResponse
                {
                    PartitionIndex = partition.PartitionIndex,
                    ErrorCode = fault.Code,
                    ErrorMessage = fault.Message,
                }),
            }),
        };

    private static ListPartitionReassignmentsResponse Reject(ListPartitionReassignmentsRequest request, Fault fault) =>
        new()
        {
            ErrorCode = fault.Code,
            ErrorMessage = fault.Message,
            Topics = (request.Topics ?? []).ConvertAll(topic => new ListPartitionReassignmentsResponse.OngoingTopicReassignment
            {
                Name = topic.Name,
                Partitions = topic.PartitionIndexes.ConvertAll(index => new ListPartitionReassignmentsResponse.OngoingPartitionReassignment
                {
                    PartitionIndex = index,
                }),
            }),
        };
}

/// <summary>Sends a request to the active controller and returns its response, or an error if no controller can respond.</summary>
/// <param name="needs">The cluster permission that the caller requires.</param>
/// <param name="reject">Builds this API's error response.</param>
public sealed class ControllerHandler<TRequest, TResponse>(
    AclOperation needs,
    Func<TRequest, ClientCall, Task<TResponse>> send,
    Func<TRequest, Fault, TResponse> reject
) : ApiHandler<TRequest, TResponse>
    where TRequest : class, IRequest<TRequest, TResponse>
    where TResponse : class, IMessage<TResponse>
{
    /// <summary>Creates a handler for an inter-node API, whose requests are never forwarded.</summary>
    public ControllerHandler(AclOperation needs, Func<TRequest, Task<TResponse>> send, Func<TRequest, Fault, TResponse> reject)
        : this(needs, (request, _) => send(request), reject) { }

    /// <summary>Lists a request's changes for the audit log. See <see cref="ChangesOf"/>.</summary>
    public Func<TRequest, TResponse, IEnumerable<string>> Changes { get; init; } = (_, _) => [];

    protected override Admission Authorize(TRequest request, RequestContext context) =>
        Require(context.Access.Check(needs, Resource.Cluster), fault => reject(request, fault));

    protected override IEnumerable<string> ChangesOf(TRequest request, TResponse response) => Changes(request, response);

    protected override async ValueTask<TResponse?> HandleAsync(TRequest request, RequestContext context)
    {
        try
        {
            return await send(request, context.Call);
        }
        catch (Exception e) when (e.IsControllerFault())
        {
            return reject(request, ControllerFaults.Of(e));
        }
    }
}
