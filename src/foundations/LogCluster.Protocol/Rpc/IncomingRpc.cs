using LogCluster.Core;
using LogCluster.Core.Wire;
using LogCluster.Protocol.MetadataRecords;

namespace LogCluster.Protocol.Rpc;

/// <summary>An internal call inside a Kafka request, in the envelope or as a link frame. Valid as long as the request buffer.</summary>
public sealed class IncomingRpc
{
    private readonly IRequest _carrier;
    private readonly RpcEnvelope? _envelope;

    private IncomingRpc(RpcId id, IRequest carrier, RpcEnvelope? envelope) => (Id, _carrier, _envelope) = (id, carrier, envelope);

    public RpcId Id { get; }

    /// <summary>The offset below which the sender has applied the cluster metadata; 0 if unknown.</summary>
    public long MetadataOffset => _envelope?.MetadataOffset ?? 0;

    /// <summary>Returns the call that a request carries, without decoding its body; null for an ordinary Kafka request.</summary>
    public static IncomingRpc? Find(IRequest request)
    {
        if (request is DescribeClusterRequest { Rpc.IsEmpty: false } carrier)
            return VersionPrefix.Decode<RpcEnvelope>(carrier.Rpc) is { } envelope ? new(envelope.Call, request, envelope) : null;
        return request is ReadShareGroupStateSummaryRequest { AmqpFrame.IsEmpty: false }
            ? new(RpcId.SendLinkFrame, request, envelope: null)
            : null;
    }

    /// <summary>Decodes a copy of the call's request. Ignore the returned request if the result contains an error.</summary>
    /// <param name="entriesMax">The limit of array elements and tagged fields, including those of nested metadata records.</param>
    public (IMessage Request, int EntryCount, WireError Error) ReadRequest(RpcCall call, int entriesMax)
    {
        if (_envelope is null)
            return (new LinkFrameRequest { Frame = ((ReadShareGroupStateSummaryRequest)_carrier).AmqpFrame }, 0, WireError.None);
        var reader = new WireReader(_envelope.Body.ToArray()) { EntriesMax = entriesMax };
        var request = call.ReadRequest(ref reader);
        var entryCount = reader.EntryCount;
        var records = request switch
        {
            RestoreMetadataRequest restore => restore.Records,
            AlterAmqpCatalogRequest catalog => catalog.Records,
            AlterStandbyRequest standby => [.. standby.Records, .. standby.Topic?.Settings ?? []],
            _ => null,
        };
        for (var i = 0; i < records?.Count && !reader.Failed; i++)
        {
            reader = new(records[i]) { EntriesMax = entriesMax - entryCount };
            _ = MetadataRecordFrame.Read(ref reader, out _);
            entryCount += reader.EntryCount;
        }

        return (request, entryCount, reader.Error);
    }

    /// <summary>Returns the Kafka response that carries a result, in the encoding of the request.</summary>
    public IMessage WriteResponse(RpcResult<IMessage> result)
    {
        if (_envelope is null)
            return new ReadShareGroupStateSummaryResponse { TookAmqpFrame = result.Response is LinkFrameResponse { IsAccepted: true } };
        var reply = new RpcReply
        {
            ErrorCode = result.Code,
            // A message may quote a name of the maximum length.
            ErrorMessage = result.Error?.Message is { } text ? Excerpt.OfBytes(text, WireLimits.StringBytesMax - 100) : null,
            Body = VersionPrefix.Encode(result.Response),
        };
        return new DescribeClusterResponse { Rpc = VersionPrefix.Encode(reply) };
    }
}
