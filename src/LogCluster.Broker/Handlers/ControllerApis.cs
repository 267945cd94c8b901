using LogCluster.Broker.Controllers;
using LogCluster.Broker.Requests;
using LogCluster.Core;
using LogCluster.Protocol;

namespace LogCluster.Broker.Handlers;

/// <summary>
/// The APIs that the active controller answers, wherever it runs. An API to which this node adds work, such as CreateTopics, has its own
/// handler.
/// </summary>
internal static class ControllerApis
{
    /// <summary>For clients, which ask a broker or (KIP-919) a controller.</summary>
    public static IReadOnlyList<IApiHandler> ForClients(ControllerClient controller) =>
        [
            // CreatePartitions 0-3 (KIP-195). A broker on the active controller's node waits until it knows the new partitions.
            new ControllerHandler<CreatePartitionsRequest, CreatePartitionsResponse>(controller.CreatePartitionsAsync, (request, fault) =>
                new()
                {
                    Results =
                    [
                        .. request.Topics.Select(topic => new CreatePartitionsResponse.CreatePartitionsTopicResult
                        {
                            Name = topic.Name,
                            ErrorCode = fault.Code,
                            ErrorMessage = fault.Message,
                        }),
                    ],
                }
            ),
            // AlterPartitionReassignments 0-1 and ListPartitionReassignments 0 (KIP-455).
            new ControllerHandler<AlterPartitionReassignmentsRequest, AlterPartitionReassignmentsResponse>(
                controller.AlterPartitionReassignmentsAsync,
                (_, fault) => new() { ErrorCode = fault.Code, ErrorMessage = fault.Message }
            ),
            new ControllerHandler<ListPartitionReassignmentsRequest, ListPartitionReassignmentsResponse>(
                controller.ListPartitionReassignmentsAsync,
                (_, fault) => new() { ErrorCode = fault.Code, ErrorMessage = fault.Message }
            ),
            // UpdateFeatures 0-2 (KIP-584). The controller changes all features of a request or none.
            new ControllerHandler<UpdateFeaturesRequest, UpdateFeaturesResponse>(controller.UpdateFeaturesAsync, (_, fault) =>
                new() { ErrorCode = fault.Code, ErrorMessage = fault.Message }
            ),
            // UnregisterBroker 0 (KIP-631).
            new ControllerHandler<UnregisterBrokerRequest, UnregisterBrokerResponse>(controller.UnregisterBrokerAsync, (_, fault) =>
                new() { ErrorCode = fault.Code, ErrorMessage = fault.Message }
            ),
            // AddRaftVoter 0-1 and RemoveRaftVoter 0 (KIP-853). A new voter must have caught up; the leader may remove itself.
            new ControllerHandler<AddRaftVoterRequest, AddRaftVoterResponse>(controller.AddVoterAsync, (_, fault) =>
                new() { ErrorCode = fault.Code, ErrorMessage = fault.Message }
            ),
            new ControllerHandler<RemoveRaftVoterRequest, RemoveRaftVoterResponse>(controller.RemoveVoterAsync, (_, fault) =>
                new() { ErrorCode = fault.Code, ErrorMessage = fault.Message }
            ),
        ];

    /// <summary>For the other nodes of the cluster, which ask the active controller itself.</summary>
    public static IReadOnlyList<IApiHandler> ForNodes(ControllerClient controller) =>
        [
            // BrokerRegistration 0-4 (KIP-631). The response has the broker's epoch; the broker stays fenced until a heartbeat asks for
            // more.
            new ControllerHandler<BrokerRegistrationRequest, BrokerRegistrationResponse>(controller.RegisterBrokerAsync, (_, fault) =>
                new() { ErrorCode = fault.Code }
            ),
            // ControllerRegistration 0 (KIP-919): where another controller listens, and which features it supports.
            new ControllerHandler<ControllerRegistrationRequest, ControllerRegistrationResponse>(
                controller.RegisterControllerAsync,
                (_, fault) => new() { ErrorCode = fault.Code, ErrorMessage = fault.Message }
            ),
            // AlterPartition 2-3 (KIP-497, KIP-903): the leader of a partition proposes its ISR.
            new ControllerHandler<AlterPartitionRequest, AlterPartitionResponse>(controller.AlterPartitionAsync, (_, fault) =>
                new() { ErrorCode = fault.Code }
            ),
            // AssignReplicasToDirs 0 (KIP-858): the log directories in which a broker keeps its replicas.
            new ControllerHandler<AssignReplicasToDirsRequest, AssignReplicasToDirsResponse>(
                controller.AssignReplicasToDirsAsync,
                (_, fault) => new() { ErrorCode = fault.Code }
            ),
            // AllocateProducerIds 0 (KIP-730): a block of producer ids for a broker.
            new ControllerHandler<AllocateProducerIdsRequest, AllocateProducerIdsResponse>(
                controller.AllocateProducerIdsAsync,
                (_, fault) => new() { ErrorCode = fault.Code }
            ),
            // UpdateRaftVoter 0 (KIP-853): where a voter listens, and which kraft.version it supports.
            new ControllerHandler<UpdateRaftVoterRequest, UpdateRaftVoterResponse>(controller.UpdateVoterAsync, (_, fault) =>
                new() { ErrorCode = fault.Code }
            ),
        ];
}

/// <summary>Sends a request to the active controller and returns its response, or an error if no controller can answer.</summary>
/// <param name="send">Gets the request and its version.</param>
/// <param name="reject">Puts the error where clients of this API look for it.</param>
internal sealed class ControllerHandler<TRequest, TResponse>(
    Func<TRequest, short, Task<TResponse>> send,
    Func<TRequest, Fault, TResponse> reject
) : ApiHandler<TRequest, TResponse>
    where TRequest : class, IRequest<TRequest, TResponse>
    where TResponse : class, IMessage<TResponse>
{
    /// <summary>For an API that is the same in all versions.</summary>
    public ControllerHandler(Func<TRequest, Task<TResponse>> send, Func<TRequest, Fault, TResponse> reject)
        : this((request, _) => send(request), reject) { }

    protected override async ValueTask<TResponse?> HandleAsync(TRequest request, RequestContext context)
    {
        try
        {
            return await send(request, context.Version);
        }
        catch (Exception e) when (e.IsControllerFault())
        {
            return reject(request, ControllerFaults.Of(e));
        }
    }
}
