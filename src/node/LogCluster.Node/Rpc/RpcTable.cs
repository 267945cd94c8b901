using LogCluster.Core;
using LogCluster.Core.Buffers;
using LogCluster.Core.Security;
using LogCluster.Core.Wire;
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
    /// <summary>The estimated memory of a running call with a small request.</summary>
    private const long CallBytes = 1 << 20;

    /// <summary>How many times larger a JSON body may become when it is parsed.</summary>
    private const long ParsedSizeFactor = 12;

    private readonly Dictionary<RpcId, (RpcCall Call, Func<IMessage, RpcContext, ValueTask<RpcResult<IMessage>>> Handle)> _rows = [];

    /// <summary>
    /// The memory budget for RPC calls that any user may send. As on the HTTP ports, 64 run concurrently, and calls with large bodies
    /// queue.
    /// </summary>
    private readonly MemoryBudget _userCalls = new("calls of users", 64 * CallBytes);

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

    /// <summary>Registers a synchronous handler that always succeeds.</summary>
    public void Add<TRequest, TResponse>(RpcCall<TRequest, TResponse> call, Func<TRequest, TResponse> handle)
        where TRequest : class, IMessage<TRequest>
        where TResponse : class, IMessage<TResponse> =>
        _rows.Add(call.Id, (call, (request, _) => new(new RpcResult<IMessage>(handle((TRequest)request)))));

    /// <summary>Returns the declaration of a call; null if this listener does not serve it.</summary>
    public RpcCall? Find(RpcId id) => _rows.GetValueOrDefault(id).Call;

    /// <summary>
    /// Serves a registered call. Errors, besides the handler's: CLUSTER_AUTHORIZATION_FAILED, MESSAGE_TOO_LARGE, INVALID_REQUEST.
    /// </summary>
    public async ValueTask<RpcResult<IMessage>> ServeAsync(IncomingRpc incoming, IRpcCarrier carrier)
    {
        var (call, sender) = (_rows[incoming.Id].Call, carrier.Sender);
        var access = authorizer.AccessOf(sender);
        // Clients treat a denial as final, but retry after a closed connection.
        if (!access.IsUnlimited && !authorizer.IsReady)
            throw new InvalidFrameException($"{sender.Caller.Principal} is not in super.users, and this node has not loaded the ACLs yet.");
        if (FindDenial(call.Permission, access) is { } denial)
            return new Fault(ErrorCode.ClusterAuthorizationFailed, $"{sender.Caller.Principal} {denial}");
        if (carrier.RequestBytes > call.RequestBytesMax)
            return new Fault(ErrorCode.MessageTooLarge, $"the {call.Name} request exceeds the limit of {call.RequestBytesMax} bytes");
        var context = new RpcContext(sender, access, incoming.MetadataOffset) { Connection = carrier.Connection };
        if (call.Permission != RpcPermission.PerResource)
            return await RunAsync(incoming, carrier, context);

        // The schema registry limits its request bodies itself, and rejects the excess instead of queueing it.
        var bodyBytes = call.Id is RpcId.CallRegistry or RpcId.DeleteFromRegistry ? 0 : carrier.RequestBytes;
        var (share, bytes) = (_userCalls.ShareOf(sender.Caller.Principal), CallBytes + (ParsedSizeFactor * bodyBytes));
        await share.AcquireAsync(bytes);
        try
        {
            await carrier.Connection.WaitForResponseMemoryAsync();
            return await RunAsync(incoming, carrier, context);
        }
        finally
        {
            share.Release(bytes);
        }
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

    private ValueTask<RpcResult<IMessage>> RunAsync(IncomingRpc incoming, IRpcCarrier carrier, RpcContext context)
    {
        var (call, handle) = _rows[incoming.Id];
        var (request, entryCount, error) = incoming.ReadRequest(call, carrier.EntriesMax);
        if (error == WireError.TooManyEntries)
            return new(new Fault(ErrorCode.MessageTooLarge, $"the {call.Name} request exceeds the limit of {carrier.EntriesMax} entries"));
        if (error != WireError.None)
            return new(new Fault(ErrorCode.InvalidRequest, $"the {call.Name} request is malformed"));
        var memory = carrier.HoldEntriesAsync(entryCount);
        return memory.IsCompletedSuccessfully ? handle(request, context) : RunLaterAsync(memory, incoming, carrier.EntriesMax, context);
    }

    /// <summary>
    /// Waits for memory, then decodes the request again and runs its handler. Only the encoded request is retained during the wait.
    /// </summary>
    private async ValueTask<RpcResult<IMessage>> RunLaterAsync(Task memory, IncomingRpc incoming, int entriesMax, RpcContext context)
    {
        await memory;
        var (call, handle) = _rows[incoming.Id];
        return await handle(incoming.ReadRequest(call, entriesMax).Request, context);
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
public readonly record struct RpcContext(Sender Sender, Access Access, long MetadataOffset)
{
    public required Connection Connection { get; init; }
}

/// <summary>The Kafka request that carries an internal call. Its limits also apply to the call.</summary>
public interface IRpcCarrier
{
    Sender Sender { get; }

    Connection Connection { get; }

    int RequestBytes { get; }

    /// <summary>The limit of array elements and tagged fields in one request.</summary>
    int EntriesMax { get; }

    /// <summary>Acquires the memory for decoded entries, until the request ends.</summary>
    Task HoldEntriesAsync(int count);
}
