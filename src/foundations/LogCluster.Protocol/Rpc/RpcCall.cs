using System.Diagnostics.CodeAnalysis;
using LogCluster.Core;
using LogCluster.Core.Wire;

namespace LogCluster.Protocol.Rpc;

/// <summary>The declaration of one internal call: a row of <see cref="RpcCalls"/>. Immutable.</summary>
public abstract class RpcCall(RpcId id, RpcPermission permission, int requestBytesMax, int timeoutSeconds, RpcRetry retry)
{
    public RpcId Id { get; } = id;

    /// <summary>The <c>api</c> label of the request metrics, and the request name in the audit log.</summary>
    public string Name { get; } = id.ToString();

    public RpcPermission Permission => permission;

    /// <summary>The size limit of the whole request frame. A larger request fails with MESSAGE_TOO_LARGE.</summary>
    public int RequestBytesMax => requestBytesMax;

    /// <summary>How long the sender waits for the response of one attempt.</summary>
    public TimeSpan Timeout => TimeSpan.FromSeconds(timeoutSeconds);

    public RpcRetry Retry => retry;

    internal abstract IMessage ReadRequest(ref WireReader reader);
}

/// <summary>An internal call with its request and response types.</summary>
public sealed class RpcCall<TRequest, TResponse>(
    RpcId id,
    RpcPermission permission,
    int requestBytesMax,
    int timeoutSeconds,
    RpcRetry retry
) : RpcCall(id, permission, requestBytesMax, timeoutSeconds, retry)
    where TRequest : class, IMessage<TRequest>
    where TResponse : class, IMessage<TResponse>
{
    /// <summary>The request's custom wire layout; null if the request is encoded by its own schema.</summary>
    internal BackupLayout<TRequest>? Layout { get; init; }

    /// <summary>Returns the Kafka request that carries this call in an envelope.</summary>
    /// <param name="metadataOffset">The sender has applied the cluster metadata below this offset; 0 from a tool.</param>
    public DescribeClusterRequest WriteRequest(TRequest request, long metadataOffset = 0) =>
        new()
        {
            Rpc = VersionPrefix.Encode(
                new RpcEnvelope
                {
                    Call = Id,
                    MetadataOffset = metadataOffset,
                    Body = Layout?.Encode(request) ?? VersionPrefix.Encode(request),
                }
            ),
        };

    /// <summary>
    /// Decodes a copy of the call's result from a Kafka response. The error, if any, is the handler's or
    /// <see cref="RpcClient.Unsupported"/>.
    /// </summary>
    public RpcResult<TResponse> ReadResponse(DescribeClusterResponse carrier) =>
        VersionPrefix.Decode<RpcReply>(carrier.Rpc.ToArray()) switch
        {
            { ErrorCode: not ErrorCode.None } failed => new Fault(failed.ErrorCode, failed.ErrorMessage),
            { } reply when VersionPrefix.Decode<TResponse>(reply.Body, entriesMax: int.MaxValue) is { } response =>
                new RpcResult<TResponse>(response),
            _ => RpcClient.Unsupported,
        };

    internal override IMessage ReadRequest(ref WireReader reader) =>
        Layout is null ? VersionPrefix.Read<TRequest>(ref reader, out _) : Layout.Read(ref reader);
}

/// <summary>The permission that the sender of a call requires.</summary>
public enum RpcPermission
{
    /// <summary>CLUSTER_ACTION, which identifies a node.</summary>
    ClusterAction,

    AlterCluster,

    /// <summary>DESCRIBE on the cluster. A denial is not audited, because tools send these calls for optional details.</summary>
    DescribeCluster,

    /// <summary>The handler authorizes each topic, queue or subject that the request names.</summary>
    PerResource,
}

/// <summary>Whether a request may be sent again after its response was lost.</summary>
public enum RpcRetry
{
    Never,
    Idempotent,
}

/// <summary>The outcome of an internal call: either a response or an error.</summary>
public readonly record struct RpcResult<TResponse>(TResponse? Response, Fault? Error = null)
    where TResponse : class
{
    [MemberNotNullWhen(true, nameof(Response))]
    [MemberNotNullWhen(false, nameof(Error))]
    public bool IsSuccess => Error is null;

    public ErrorCode Code => Error?.Code ?? ErrorCode.None;

    public static implicit operator RpcResult<TResponse>(TResponse response) => new(response);

    public static implicit operator RpcResult<TResponse>(Fault error) => new(null, error);
}
