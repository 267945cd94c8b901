using LogCluster.Core;
using LogCluster.Core.Waiting;
using LogCluster.Metadata.Controllers;
using LogCluster.Metadata.Images;
using LogCluster.Protocol;
using LogCluster.Protocol.Rpc;
using LogCluster.Replication.Quorum;
using LogCluster.StateMachines;

namespace LogCluster.Node.Controllers;

/// <summary>
/// Sends requests to the active controller, local or remote. If that controller is inactive or unresponsive, the client retries with the
/// next until the timeout, then throws <see cref="LeaderUnavailableException"/> (see <see cref="ControllerFaults"/>). It also retries after
/// a lost response, so a request may run twice, as in Kafka. Thread-safe.
/// </summary>
/// <param name="local">Null on a node without a controller.</param>
/// <param name="channel">Null where only the controller of this node may respond.</param>
/// <param name="applied">
/// How far this broker has applied the metadata. Responses of the local controller wait for it; null when they need not.
/// </param>
public sealed class ControllerClient(
    RaftDriver raft,
    LocalController? local,
    ControllerChannel? channel,
    OffsetMonitor? applied,
    TimeProvider time,
    TimeSpan timeout
) : IDisposable
{
    private static readonly TimeSpan Backoff = TimeSpan.FromMilliseconds(50);

    private volatile bool _isDisposed;

    internal Task<CreateTopicsResponse> CreateTopicsAsync(CreateTopicsRequest request, ClientCall call) =>
        ForwardCommandAsync(
            request,
            call,
            response => First(response.Topics, topic => topic.ErrorCode),
            machine => machine.CreateTopics(request, call.Mutating(retriesFromVersion: 6), call.Caller, call.IsOfNode)
        );

    /// <summary>Creates topics with this broker's own identity.</summary>
    public Task<CreateTopicsResponse> CreateTopicsAsync(CreateTopicsRequest request) =>
        SendCommandAsync(
            request,
            response => First(response.Topics, topic => topic.ErrorCode),
            machine => machine.CreateTopics(request, isOfNode: true)
        );

    public Task<CreateAclsResponse> CreateAclsAsync(CreateAclsRequest request, ClientCall call) =>
        ForwardCommandAsync(
            request,
            call,
            response => First(response.Results, result => result.ErrorCode),
            machine => machine.CreateAcls(request)
        );

    public Task<DeleteAclsResponse> DeleteAclsAsync(DeleteAclsRequest request, ClientCall call) =>
        ForwardCommandAsync(
            request,
            call,
            response => First(response.FilterResults, result => result.ErrorCode),
            machine => machine.DeleteAcls(request)
        );

    /// <summary>Alters SCRAM credentials with this broker's own identity.</summary>
    public Task<AlterUserScramCredentialsResponse> AlterCredentialsAsync(AlterUserScramCredentialsRequest request) =>
        SendCommandAsync(
            request,
            response => First(response.Results, user => user.ErrorCode),
            machine => machine.AlterCredentials(request)
        );

    internal Task<DeleteTopicsResponse> DeleteTopicsAsync(DeleteTopicsRequest request, ClientCall call) =>
        ForwardCommandAsync(
            request,
            call,
            response => First(response.Responses, topic => topic.ErrorCode),
            machine => machine.DeleteTopics(request, call.Mutating(retriesFromVersion: 5))
        );

    public Task<CreatePartitionsResponse> CreatePartitionsAsync(CreatePartitionsRequest request, ClientCall call) =>
        ForwardCommandAsync(
            request,
            call,
            response => First(response.Results, topic => topic.ErrorCode),
            machine => machine.CreatePartitions(request, call.Mutating(retriesFromVersion: 3))
        );

    public Task<IncrementalAlterConfigsResponse> AlterConfigsAsync(IncrementalAlterConfigsRequest request, ClientCall call) =>
        ForwardCommandAsync(
            request,
            call,
            response => First(response.Responses, resource => resource.ErrorCode),
            machine => machine.AlterConfigs(request, call.Caller, call.IsOfNode)
        );

    /// <summary>Alters configurations with this broker's own identity.</summary>
    public Task<IncrementalAlterConfigsResponse> AlterConfigsAsync(IncrementalAlterConfigsRequest request) =>
        SendCommandAsync(
            request,
            response => First(response.Responses, resource => resource.ErrorCode),
            machine => machine.AlterConfigs(request, isOfNode: true)
        );

    /// <summary>Deletes topics with this broker's own identity.</summary>
    public Task<DeleteTopicsResponse> DeleteTopicsAsync(DeleteTopicsRequest request) =>
        SendCommandAsync(
            request,
            response => First(response.Responses, topic => topic.ErrorCode),
            machine => machine.DeleteTopics(request)
        );

    public Task<AlterConfigsResponse> AlterConfigsAsync(AlterConfigsRequest request, ClientCall call) =>
        ForwardCommandAsync(
            request,
            call,
            response => First(response.Responses, resource => resource.ErrorCode),
            machine => machine.AlterConfigs(request, call.Caller)
        );

    public Task<AlterUserScramCredentialsResponse> AlterCredentialsAsync(AlterUserScramCredentialsRequest request, ClientCall call) =>
        ForwardCommandAsync(
            request,
            call,
            response => First(response.Results, user => user.ErrorCode),
            machine => machine.AlterCredentials(request)
        );

    public Task<AlterClientQuotasResponse> AlterQuotasAsync(AlterClientQuotasRequest request, ClientCall call) =>
        ForwardCommandAsync(
            request,
            call,
            response => First(response.Entries, entry => entry.ErrorCode),
            machine => machine.AlterQuotas(request)
        );

    public Task<CreateDelegationTokenResponse> CreateTokenAsync(CreateDelegationTokenRequest request, ClientCall call, string tokenId) =>
        ForwardCommandAsync(
            request,
            call,
            response => response.ErrorCode,
            machine => machine.TokensAt(time.GetUtcNow()).Create(request, call.Caller.Principal, tokenId)
        );

    public Task<RenewDelegationTokenResponse> RenewTokenAsync(RenewDelegationTokenRequest request, ClientCall call) =>
        ForwardCommandAsync(
            request,
            call,
            response => response.ErrorCode,
            machine => machine.TokensAt(time.GetUtcNow()).Renew(request, call.Caller.Principal)
        );

    public Task<ExpireDelegationTokenResponse> ExpireTokenAsync(ExpireDelegationTokenRequest request, ClientCall call, bool mayExpireAny) =>
        ForwardCommandAsync(
            request,
            call,
            response => response.ErrorCode,
            machine => machine.TokensAt(time.GetUtcNow()).Expire(request, call.Caller.Principal, mayExpireAny)
        );

    public Task<ElectLeadersResponse> ElectLeadersAsync(ElectLeadersRequest request, ClientCall call) =>
        ForwardAsync(request, call, response => response.ErrorCode, local => local.ElectLeadersAsync(request));

    public Task<AlterPartitionReassignmentsResponse> AlterPartitionReassignmentsAsync(
        AlterPartitionReassignmentsRequest request,
        ClientCall call
    ) => ForwardCommandAsync(request, call, response => response.ErrorCode, machine => machine.AlterPartitionReassignments(request));

    public Task<ListPartitionReassignmentsResponse> ListPartitionReassignmentsAsync(
        ListPartitionReassignmentsRequest request,
        ClientCall call
    ) => ForwardCommandAsync(request, call, response => response.ErrorCode, machine => machine.ListPartitionReassignments(request));

    public Task<UpdateFeaturesResponse> UpdateFeaturesAsync(UpdateFeaturesRequest request, ClientCall call) =>
        ForwardAsync(request, call, response => response.ErrorCode, local => local.UpdateFeaturesAsync(request));

    public Task<UnregisterBrokerResponse> UnregisterBrokerAsync(UnregisterBrokerRequest request, ClientCall call) =>
        ForwardCommandAsync(request, call, response => response.ErrorCode, machine => machine.UnregisterBroker(request));

    public Task<UnregisterControllerResponse> UnregisterControllerAsync(UnregisterControllerRequest request, ClientCall call) =>
        ForwardCommandAsync(request, call, response => response.ErrorCode, machine => machine.UnregisterController(request));

    public Task<DescribeQuorumResponse> DescribeQuorumAsync(DescribeQuorumRequest request, ClientCall call) =>
        ForwardAsync(request, call, response => response.ErrorCode, local => Task.FromResult(local.Describe(request)));

    /// <summary>Requests the state of the metadata quorum from its leader.</summary>
    /// <param name="stopping">This node, if it announces its stop.</param>
    public async Task<DescribeQuorumResponse.PartitionData> DescribeQuorumAsync(NodeId? stopping = null)
    {
        var partition = new DescribeQuorumRequest.PartitionData { PartitionIndex = 0, StoppingNode = (stopping ?? NodeId.None).Value };
        var request = new DescribeQuorumRequest { Topics = [new() { TopicName = TopicNames.Metadata, Partitions = [partition] }] };
        var response = await SendAsync(
            request,
            response => response.Topics is [{ Partitions: [var only] }] ? OfLeader(only.ErrorCode) : response.ErrorCode,
            local => Task.FromResult(local.Describe(request))
        );
        return response.Topics is [{ Partitions: [{ ErrorCode: ErrorCode.None } described] }]
            ? described
            : throw new LeaderUnavailableException($"The controller does not describe its quorum: {response.ErrorCode}.");
    }

    public Task<AddRaftVoterResponse> AddVoterAsync(AddRaftVoterRequest request, ClientCall call) =>
        ForwardAsync(request, call, response => response.ErrorCode, local => local.AddVoterAsync(request));

    public Task<RemoveRaftVoterResponse> RemoveVoterAsync(RemoveRaftVoterRequest request, ClientCall call) =>
        ForwardAsync(request, call, response => response.ErrorCode, local => local.RemoveVoterAsync(request));

    /// <summary>Asks the leader to make the controller on this node a voter.</summary>
    public Task<AddRaftVoterResponse> JoinVotersAsync(AddRaftVoterRequest request) =>
        SendAsync(request, response => OfLeader(response.ErrorCode), local => local.AddVoterAsync(request));

    /// <summary>Asks the quorum leader to remove this node's previous voter entry, which has a different directory id.</summary>
    public Task<RemoveRaftVoterResponse> LeaveVotersAsync(RemoveRaftVoterRequest request) =>
        SendAsync(request, response => OfLeader(response.ErrorCode), local => local.RemoveVoterAsync(request));

    /// <summary>Updates a voter's addresses through the controller on this node, which received the request.</summary>
    public Task<UpdateRaftVoterResponse> UpdateVoterAsync(UpdateRaftVoterRequest request) =>
        RunHereAsync(local => local.UpdateVoterAsync(request));

    /// <summary>Sends this voter's current endpoints to the quorum leader.</summary>
    public Task<UpdateRaftVoterResponse> UpdateOwnVoterAsync(UpdateRaftVoterRequest request) =>
        SendAsync(request, response => OfLeader(response.ErrorCode), local => local.UpdateVoterAsync(request));

    /// <summary>Maps NOT_LEADER_OR_FOLLOWER, which the quorum APIs return from an inactive controller, to NOT_CONTROLLER.</summary>
    private static ErrorCode OfLeader(ErrorCode error) => error == ErrorCode.NotLeaderOrFollower ? ErrorCode.NotController : error;

    public Task<BrokerRegistrationResponse> RegisterBrokerAsync(BrokerRegistrationRequest request) =>
        SendAsync(
            request,
            response => response.ErrorCode,
            local => local.RunAsync((machine, offset) => machine.RegisterBroker(request, offset))
        );

    public Task<BrokerHeartbeatResponse> HeartbeatAsync(BrokerHeartbeatRequest request) =>
        SendCommandAsync(request, response => response.ErrorCode, machine => machine.Heartbeat(request));

    /// <summary>Reports to the controller on this node that a broker's connection broke.</summary>
    public Task<ErrorCode> BrokerDisconnectedAsync(NodeId broker, long brokerEpoch) =>
        RunHereAsync(local => local.RunAsync((machine, _) => machine.BrokerDisconnected(broker, brokerEpoch)));

    public Task<AlterPartitionResponse> AlterPartitionAsync(AlterPartitionRequest request) =>
        SendCommandAsync(request, response => response.ErrorCode, machine => machine.AlterPartition(request));

    public Task<AssignReplicasToDirsResponse> AssignReplicasToDirsAsync(AssignReplicasToDirsRequest request) =>
        SendCommandAsync(request, response => response.ErrorCode, machine => machine.AssignReplicasToDirs(request));

    public Task<AllocateProducerIdsResponse> AllocateProducerIdsAsync(AllocateProducerIdsRequest request) =>
        SendCommandAsync(request, response => response.ErrorCode, machine => machine.AllocateProducerIds(request));

    /// <inheritdoc cref="ClusterController.AlterAmqpCatalog"/>
    public Task<RpcResult<EmptyMessage>> AlterAmqpCatalogAsync(AlterAmqpCatalogRequest request, MetadataImage image) =>
        RunOnActiveControllerAsync(
            local => local.RunAsync((machine, _) => machine.AlterAmqpCatalog(request)),
            controller => channel!.RpcTo(controller, image).CallAsync(RpcCalls.AlterAmqpCatalog, request)
        );

    /// <inheritdoc cref="ClusterController.StoreDeletedTopics"/>
    public Task<RpcResult<EmptyMessage>> StoreDeletedTopicsAsync(DeletedTopicList request, MetadataImage image) =>
        RunOnActiveControllerAsync(
            local => local.RunAsync((machine, _) => machine.StoreDeletedTopics(request)),
            controller => channel!.RpcTo(controller, image).CallAsync(RpcCalls.StoreDeletedTopics, request)
        );

    /// <inheritdoc cref="ClusterController.StoreAccessKey"/>
    public Task<RpcResult<EmptyMessage>> StoreAccessKeyAsync(AccessKeyChange change, MetadataImage image) =>
        RunOnActiveControllerAsync(
            local => local.RunAsync((machine, _) => machine.StoreAccessKey(change, time.WallClockMs())),
            controller => channel!.RpcTo(controller, image).CallAsync(RpcCalls.StoreAccessKey, change)
        );

    /// <inheritdoc cref="ClusterController.RestoreMetadata"/>
    public Task<RpcResult<EmptyMessage>> RestoreMetadataAsync(RestoreMetadataRequest request, MetadataImage image) =>
        RunOnActiveControllerAsync(
            local => local.RunAsync((machine, _) => machine.RestoreMetadata(request)),
            controller => channel!.RpcTo(controller, image).CallAsync(RpcCalls.RestoreMetadata, request)
        );

    /// <inheritdoc cref="ClusterController.AlterStandby"/>
    public Task<RpcResult<EmptyMessage>> AlterStandbyAsync(AlterStandbyRequest request, MetadataImage image) =>
        RunOnActiveControllerAsync(
            local => local.RunAsync((machine, _) => machine.AlterStandby(request)),
            controller => channel!.RpcTo(controller, image).CallAsync(RpcCalls.AlterStandby, request)
        );

    public Task<ControllerRegistrationResponse> RegisterControllerAsync(ControllerRegistrationRequest request) =>
        SendCommandAsync(request, response => response.ErrorCode, machine => machine.RegisterController(request));

    private static ErrorCode First<TResult>(List<TResult> results, Func<TResult, ErrorCode> errorOf) =>
        results.Count > 0 ? errorOf(results[0]) : ErrorCode.None;

    private Task<TResponse> ForwardCommandAsync<TRequest, TResponse>(
        IRequest<TRequest, TResponse> request,
        ClientCall call,
        Func<TResponse, ErrorCode> errorOf,
        Func<ClusterController, Decision<TResponse>> command
    )
        where TRequest : IRequest<TRequest, TResponse>
        where TResponse : IMessage<TResponse> =>
        ForwardAsync(request, call, errorOf, controller => controller.RunAsync((machine, _) => command(machine)));

    private Task<TResponse> SendCommandAsync<TRequest, TResponse>(
        IRequest<TRequest, TResponse> request,
        Func<TResponse, ErrorCode> errorOf,
        Func<ClusterController, Decision<TResponse>> command
    )
        where TRequest : IRequest<TRequest, TResponse>
        where TResponse : IMessage<TResponse> =>
        SendAsync(request, errorOf, controller => controller.RunAsync((machine, _) => command(machine)));

    /// <summary>
    /// Forwards a client's request. This node has authorized it; a controller on another node does so again. <paramref name="errorOf"/>
    /// selects the error code that may be NOT_CONTROLLER.
    /// </summary>
    private Task<TResponse> ForwardAsync<TRequest, TResponse>(
        IRequest<TRequest, TResponse> request,
        ClientCall call,
        Func<TResponse, ErrorCode> errorOf,
        Func<LocalController, Task<TResponse>> here
    )
        where TRequest : IRequest<TRequest, TResponse>
        where TResponse : IMessage<TResponse> =>
        RunOnActiveControllerAsync(here, controller => channel!.ForwardAsync(controller, request, call, errorOf));

    /// <summary>
    /// Sends a request to the active controller with this broker's own identity. <paramref name="errorOf"/> returns the error of the whole
    /// response.
    /// </summary>
    private Task<TResponse> SendAsync<TRequest, TResponse>(
        IRequest<TRequest, TResponse> request,
        Func<TResponse, ErrorCode> errorOf,
        Func<LocalController, Task<TResponse>> here
    )
        where TRequest : IRequest<TRequest, TResponse>
        where TResponse : IMessage<TResponse> =>
        RunOnActiveControllerAsync(here, controller => channel!.SendAsync(controller, request, errorOf));

    /// <summary>
    /// Runs a request on the local controller only. Throws <see cref="LeaderUnavailableException"/> if this node has none.
    /// </summary>
    private Task<TReply> RunHereAsync<TReply>(Func<LocalController, Task<TReply>> here) =>
        local is not null ? here(local) : throw new LeaderUnavailableException("There is no controller on this node.");

    private async Task<TResponse> RunOnActiveControllerAsync<TResponse>(
        Func<LocalController, Task<TResponse>> here,
        Func<NodeId, Task<TResponse>> there
    )
    {
        var started = time.GetTimestamp();
        while (true)
        {
            var changes = raft.LeadershipChanges.Version;
            try
            {
                if (local is { IsActive: true })
                    return await RunLocallyAsync(local, here);
                if (channel is null)
                    throw new LeaderUnavailableException("This node is not the active controller.");
                if (raft.Leader is var leader && leader != NodeId.None && leader != raft.Self.Id)
                {
                    using var change = raft.LeadershipChanges.Register(changes, new Abandonment(raft, leader, channel));
                    return await there(leader);
                }
            }
            catch (LeaderUnavailableException) when (channel is not null && time.GetElapsedTime(started) < timeout)
            {
                // Try the next one.
            }

            if (_isDisposed)
                throw new LeaderUnavailableException("This node is stopping.");
            if (time.GetElapsedTime(started) >= timeout)
                throw new LeaderUnavailableException($"No controller responded within {timeout.TotalMilliseconds} ms.");
            if (await raft.LeadershipChanges.WaitAsync(changes, Backoff) == WaitOutcome.Closed)
                throw new LeaderUnavailableException("This node is stopping.");
        }
    }

    private async Task<TResponse> RunLocallyAsync<TResponse>(LocalController controller, Func<LocalController, Task<TResponse>> here)
    {
        var reply = await here(controller);
        if (applied is null)
            return reply;
        var (started, target) = (time.GetTimestamp(), controller.Applied.Current);
        while (true)
        {
            var outcome = await applied.WaitForAsync(target, Backoff);
            if (outcome == WaitOutcome.Closed || (outcome == WaitOutcome.TimedOut && _isDisposed))
                throw new LeaderUnavailableException("This broker no longer follows the metadata.");
            if (outcome != WaitOutcome.TimedOut || time.GetElapsedTime(started) >= timeout)
                return reply;
        }
    }

    /// <summary>
    /// Registers <paramref name="action"/> to be called, on any thread, whenever the connection to a remote controller breaks.
    /// </summary>
    public void OnDisconnected(Action action) => channel?.Broken = action;

    /// <summary>Closes the connection. Requests that are waiting for a controller fail shortly afterwards.</summary>
    public void Dispose()
    {
        _isDisposed = true;
        channel?.Dispose();
    }

    /// <summary>
    /// Aborts a request when the quorum leader or its epoch changes. The epoch matters because the same controller may be re-elected on
    /// another machine.
    /// </summary>
    private sealed class Abandonment(RaftDriver raft, NodeId leader, ControllerChannel channel) : IOffsetWaiter
    {
        private readonly LeaderEpoch _epoch = raft.LeaderEpoch;

        public void Signal(WaitOutcome outcome)
        {
            if (raft.Leader != leader || raft.LeaderEpoch != _epoch)
                channel.Abandon(leader);
        }
    }
}

/// <summary>The errors that a client gets when no controller can respond.</summary>
public static class ControllerFaults
{
    public static bool IsControllerFault(this Exception fault) =>
        fault is IOException or LeaderUnavailableException or CommandFailedException;

    /// <summary>Returns whether <see cref="Of"/> can produce this error code.</summary>
    public static bool Includes(ErrorCode error) =>
        error is ErrorCode.NotController or ErrorCode.KafkaStorageError or ErrorCode.UnknownServerError;

    /// <summary>
    /// Converts an exception to a client error: the retriable NOT_CONTROLLER, unless this node's storage or command failed.
    /// </summary>
    public static Fault Of(Exception fault) =>
        new(
            fault switch
            {
                CommandFailedException => ErrorCode.UnknownServerError,
                IOException => ErrorCode.KafkaStorageError,
                _ => ErrorCode.NotController,
            },
            fault.Message
        );
}
