using LogCluster.Core;

namespace LogCluster.Protocol.Rpc;

/// <summary>Sends internal calls to one node. A subclass supplies the connection. Thread-safe if that connection is.</summary>
/// <param name="metadataOffset">The sender has applied the cluster metadata below this offset.</param>
public abstract class RpcClient(long metadataOffset = 0)
{
    /// <summary>The error returned when the target node does not support the call.</summary>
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
        // An AMQP link frame has its own field, because the envelope would add several copies of each AMQP message.
        var result =
            call.Id == RpcId.SendLinkFrame && request is LinkFrameRequest link
                ? await SendAsync(new ReadShareGroupStateSummaryRequest { AmqpFrame = link.Frame }, version: 1, call.Timeout, response =>
                    new(new LinkFrameResponse { IsAccepted = response.TookAmqpFrame })
                )
                : await SendAsync(call.WriteRequest(request, metadataOffset), version: 0, call.Timeout, carrier =>
                {
                    var (response, error) = call.ReadResponse(carrier);
                    return new(response, error);
                });
        return new((TResponse?)result.Response, result.Error);
    }

    /// <summary>Sends the Kafka request that carries a call, and runs <paramref name="read"/> while the response buffer is valid.</summary>
    protected abstract Task<RpcResult<IMessage>> SendAsync<TRequest, TResponse>(
        IRequest<TRequest, TResponse> carrier,
        short version,
        TimeSpan timeout,
        Func<TResponse, RpcResult<IMessage>> read
    )
        where TRequest : class, IRequest<TRequest, TResponse>
        where TResponse : class, IMessage<TResponse>;
}
