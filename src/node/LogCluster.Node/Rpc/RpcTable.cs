using LogCluster.Core;
using LogCluster.Core.Security;
using LogCluster.Networking;
using LogCluster.Node.Authorization;
using LogCluster.Protocol;
using LogCluster.Protocol.Rpc;

namespace LogCluster.Node.Rpc;

/// <summary>
/// Dispatches the internal calls of a listener to their handlers. It enforces the permission and the size limit of a call before it decodes
/// the request body. Features add their handlers before the listener opens; after that the table is thread-safe.
/// The Kafka API handlers pass internal calls here before their own authorization.
/// </summary>
public sealed class RpcTable(Authorizer authorizer)
{
    private readonly Dictionary<RpcId, (RpcCall Call, Func<IMessage, RpcContext, ValueTask<RpcResult<IMessage>>> Handle)> _rows = [];

    /// <summary>Registers the handler of a call.</summary>
    public void Add<TRequest, TResponse>(RpcCall<TRequest, TResponse> call, Func<TRequest, RpcContext, Task<RpcResult<TResponse>>> handle)
        where TRequest : class, IMessage<TRequest>
        where TResponse : class, IMessage<TResponse>
    {
        _rows.Add(call.Id, (call, HandleAsync));

        async ValueTask<RpcResult<IMessage>> HandleAsync(IMessage request, RpcContext context)
        {
            var (response, error) = await handle((TRequest)request, context);
            return new(response, error);
        }
    }

    /// <summary>Registers a handler that neither waits nor fails.</summary>
    public void Add<TRequest, TResponse>(RpcCall<TRequest, TResponse> call, Func<TRequest, TResponse> handle)
        where TRequest : class, IMessage<TRequest>
        where TResponse : class, IMessage<TResponse> =>
        _rows.Add(call.Id, (call, (request, _) => new(new RpcResult<IMessage>(handle((TRequest)request)))));

    /// <summary>Returns the declaration of a call; null if this listener does not serve it.</summary>
    public RpcCall? Find(RpcId id) => _rows.GetValueOrDefault(id).Call;

    /// <summary>
    /// Serves a registered call. Errors, besides the handler's: CLUSTER_AUTHORIZATION_FAILED, MESSAGE_TOO_LARGE, INVALID_REQUEST.
    /// </summary>
    public async ValueTask<RpcResult<IMessage>> ServeAsync(IncomingRpc incoming, Sender sender, int requestBytes)
    {
        var (call, handle) = _rows[incoming.Id];
        var access = authorizer.AccessOf(sender);
        // Clients treat a denial as final, but retry after a closed connection.
        if (!access.IsUnlimited && !authorizer.IsReady)
            throw new InvalidFrameException($"{sender.Caller.Principal} is not in super.users, and this node has not loaded the ACLs yet.");
        if (FindDenial(call.Permission, access) is { } denial)
            return new Fault(ErrorCode.ClusterAuthorizationFailed, $"{sender.Caller.Principal} {denial}");
        if (requestBytes > call.RequestBytesMax)
            return new Fault(ErrorCode.MessageTooLarge, $"the {call.Name} request exceeds the limit of {call.RequestBytesMax} bytes");
        if (incoming.ReadRequest(call) is not ({ } request, var metadataOffset))
            return new Fault(ErrorCode.InvalidRequest, $"the {call.Name} request is malformed");
        return await handle(request, new(sender, access, metadataOffset));
    }

    /// <summary>
    /// Runs a node-to-node call on this node. The handler gets a copy of the request, as it would from the network, and no sender.
    /// </summary>
    public async Task<RpcResult<TResponse>> CallLocalAsync<TRequest, TResponse>(RpcCall<TRequest, TResponse> call, TRequest request)
        where TRequest : class, IMessage<TRequest>
        where TResponse : class, IMessage<TResponse>
    {
        Invariant.Check(call.Permission == RpcPermission.ClusterAction);
        var (response, error) = await _rows[call.Id]
            .Handle(VersionPrefix.DecodeRecord<TRequest>(VersionPrefix.Encode(request), out _), default);
        return new((TResponse?)response, error);
    }

    private static string? FindDenial(RpcPermission permission, Access access) =>
        permission switch
        {
            RpcPermission.PerResource => null,
            RpcPermission.DescribeCluster => access.Allows(AclOperation.Describe, Resource.Cluster) ? null : "may not describe the cluster",
            RpcPermission.AlterCluster => access.Check(AclOperation.Alter, Resource.Cluster) is null ? null : "may not alter the cluster",
            _ => access.Check(AclOperation.ClusterAction, Resource.Cluster) is null ? null : "lacks CLUSTER_ACTION",
        };
}

/// <summary>The sender of an internal call, with its permissions.</summary>
/// <param name="MetadataOffset">The sender has applied the cluster metadata below this offset; 0 if unknown.</param>
public readonly record struct RpcContext(Sender Sender, Access Access, long MetadataOffset);
