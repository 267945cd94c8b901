using LogCluster.Core;

namespace LogCluster.Protocol.Rpc;

/// <summary>Sends internal calls to one node. A subclass supplies the connection. Thread-safe if that connection is.</summary>
/// <param name="usesEnvelope">The cluster is finalized at release 0.11, so its nodes understand the envelope.</param>
/// <param name="metadataOffset">The sender has applied the cluster metadata below this offset.</param>
public abstract class RpcClient(bool usesEnvelope, long metadataOffset = 0)
{
    /// <summary>The error from a node that ignores the call.</summary>
    public static Fault Unsupported { get; } =
        new(ErrorCode.UnsupportedVersion, "the node runs Apache Kafka or an older version of LogCluster");

    /// <summary>
    /// Sends one attempt of a call. Throws <see cref="IOException"/> if no response arrives; <see cref="RpcCall.Retry"/> then says whether
    /// the request may be sent again.
    /// </summary>
    public async Task<RpcResult<TResponse>> CallAsync<TRequest, TResponse>(RpcCall<TRequest, TResponse> call, TRequest request)
        where TRequest : class, IMessage<TRequest>
        where TResponse : class, IMessage<TResponse>
    {
        // The envelope would add several copies of each AMQP message.
        if ((!usesEnvelope || call.Id == RpcId.SendLinkFrame) && LegacyFields.WriteRequest(call.Id, request, metadataOffset) is { } legacy)
        {
            var (response, error) = await SendLegacyAsync(call, legacy);
            return new((TResponse?)response, error);
        }

        var envelope = new RpcEnvelope
        {
            Call = call.Id,
            MetadataOffset = metadataOffset,
            Body = VersionPrefix.Encode(request),
        };
        var carrier = new DescribeClusterRequest { Rpc = VersionPrefix.Encode(envelope) };
        var result = await SendAsync(carrier, version: 0, call.Timeout, response => DecodeResponse<TResponse>(response.Rpc.ToArray()));
        return new((TResponse?)result.Response, result.Error);
    }

    /// <summary>Sends the Kafka request that <see cref="LegacyFields.WriteRequest"/> has returned for a call.</summary>
    private Task<RpcResult<IMessage>> SendLegacyAsync(RpcCall call, IRequest request) =>
        request switch
        {
            ReadShareGroupStateSummaryRequest carrier => SendAsync(carrier, 1, call.Timeout, reply =>
                LegacyFields.ReadResponse(call.Id, reply)
            ),
            DescribeClusterRequest carrier => SendAsync(carrier, 0, call.Timeout, reply => LegacyFields.ReadResponse(call.Id, reply)),
            DescribeProducersRequest carrier => SendAsync(carrier, 0, call.Timeout, LegacyFields.ReadResponse),
            AllocateProducerIdsRequest carrier => SendAsync(carrier, 0, call.Timeout, LegacyFields.ReadResponse),
            _ => throw new ArgumentException("The request has no legacy fields.", nameof(request)),
        };

    /// <summary>Sends the Kafka request that carries a call, and runs <paramref name="read"/> while the response buffer is valid.</summary>
    protected abstract Task<RpcResult<IMessage>> SendAsync<TRequest, TResponse>(
        IRequest<TRequest, TResponse> carrier,
        short version,
        TimeSpan timeout,
        Func<TResponse, RpcResult<IMessage>> read
    )
        where TRequest : class, IRequest<TRequest, TResponse>
        where TResponse : class, IMessage<TResponse>;

    /// <summary>Returns a successful result, or <see cref="Unsupported"/> if the response is missing.</summary>
    internal static RpcResult<IMessage> ResultOf(IMessage? response) => new(response, response is null ? Unsupported : null);

    private static RpcResult<IMessage> DecodeResponse<TResponse>(byte[] bytes)
        where TResponse : class, IMessage<TResponse> =>
        VersionPrefix.Decode<RpcReply>(bytes) switch
        {
            null => Unsupported,
            { ErrorCode: ErrorCode.None } reply => ResultOf(VersionPrefix.Decode<TResponse>(reply.Body)),
            var failed => new Fault(failed.ErrorCode, failed.ErrorMessage),
        };
}
