namespace LogCluster.Protocol.Rpc;

/// <summary>An internal call inside a Kafka request, in the envelope or as a link frame. Valid as long as the request buffer.</summary>
public sealed class IncomingRpc
{
    private readonly IRequest _carrier;
    private readonly RpcEnvelope? _envelope;

    private IncomingRpc(RpcId id, IRequest carrier, RpcEnvelope? envelope) => (Id, _carrier, _envelope) = (id, carrier, envelope);

    public RpcId Id { get; }

    /// <summary>Returns the call that a request carries, without decoding its body; null for an ordinary Kafka request.</summary>
    public static IncomingRpc? Find(IRequest request)
    {
        if (request is DescribeClusterRequest { Rpc.IsEmpty: false } carrier)
            return VersionPrefix.Decode<RpcEnvelope>(carrier.Rpc) is { } envelope ? new(envelope.Call, request, envelope) : null;
        return request is ReadShareGroupStateSummaryRequest { AmqpFrame.IsEmpty: false }
            ? new(RpcId.SendLinkFrame, request, envelope: null)
            : null;
    }

    /// <summary>Decodes the request and the sender's metadata offset. The request is null if it is malformed.</summary>
    public (IMessage? Request, long MetadataOffset) ReadRequest(RpcCall call) =>
        _envelope is null
            ? (new LinkFrameRequest { Frame = ((ReadShareGroupStateSummaryRequest)_carrier).AmqpFrame }, 0)
            : (call.DecodeRequest(_envelope.Body.ToArray()), _envelope.MetadataOffset);

    /// <summary>Returns the Kafka response that carries a result, in the encoding of the request.</summary>
    public IMessage WriteResponse(RpcResult<IMessage> result)
    {
        if (_envelope is null)
            return new ReadShareGroupStateSummaryResponse { TookAmqpFrame = result.Response is LinkFrameResponse { IsAccepted: true } };
        var reply = new RpcReply
        {
            ErrorCode = result.Code,
            ErrorMessage = result.Error?.Message,
            Body = VersionPrefix.Encode(result.Response),
        };
        return new DescribeClusterResponse { Rpc = VersionPrefix.Encode(reply) };
    }
}
