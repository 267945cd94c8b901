using LogCluster.Core;
using LogCluster.Core.Wire;
using LogCluster.Golden.Messages;
using LogCluster.Networking;
using LogCluster.Protocol;
using LogCluster.Protocol.Rpc;

namespace LogCluster.Fuzz.Nodes;

/// <summary>Sends requests without waiting for responses, and learns from the responses, which arrive in order.</summary>
internal sealed class FuzzedConnection : IDisposable
{
    private readonly IFrameChannel _channel;
    private readonly Vocabulary _vocabulary;
    private readonly SuccessTally _tally;
    private readonly Queue<(ApiInfo Api, short Version, IMessage Request)> _expected = new();
    private int _correlationId;

    private FuzzedConnection(IFrameChannel channel, Vocabulary vocabulary, SuccessTally tally)
    {
        (_channel, _vocabulary, _tally) = (channel, vocabulary, tally);
        Receiving = ReceiveAsync();
    }

    /// <summary>Completes when the node closes the connection; with a description if a response is invalid.</summary>
    public Task<string?> Receiving { get; }

    public int Pending
    {
        get
        {
            lock (_expected)
                return _expected.Count;
        }
    }

    public static async Task<FuzzedConnection> ConnectAsync(
        INetwork network,
        PeerAddress address,
        Vocabulary vocabulary,
        SuccessTally tally
    ) => new(await network.ConnectAsync(address, CancellationToken.None), vocabulary, tally);

    public static byte[] Encode(ApiInfo api, short version, IMessage request, string? clientId, int correlationId)
    {
        using var writer = new WireWriter();
        RequestHeader.Write(writer, api.Key, version, correlationId, clientId);
        request.Write(writer, version);
        return writer.WrittenSpan.ToArray();
    }

    /// <summary>Throws <see cref="IOException"/> if the node has closed the connection.</summary>
    public async Task SendAsync(ApiInfo api, short version, IMessage request, string? clientId)
    {
        var bytes = Encode(api, version, request, clientId, ++_correlationId);
        if (request is not ProduceRequest { Acks: 0 })
        {
            lock (_expected)
                _expected.Enqueue((api, version, request));
        }

        var frame = Frame.Begin();
        frame.WriteRaw(bytes);
        await _channel.SendAsync(frame);
    }

    private async Task<string?> ReceiveAsync()
    {
        try
        {
            while (await _channel.ReceiveAsync() is { } buffer)
            {
                using (buffer)
                {
                    if (Read(buffer.Memory.ToArray()) is { } fault)
                        return fault;
                }
            }
        }
        catch (Exception e) when (e is IOException or ObjectDisposedException)
        {
            // One side closed the connection.
        }

        return null;
    }

    private string? Read(byte[] bytes)
    {
        (ApiInfo Api, short Version, IMessage Request) expected;
        lock (_expected)
        {
            if (!_expected.TryDequeue(out expected))
                return "the node sent a response without a request";
        }

        var reader = new WireReader(bytes);
        var version = expected.Version;
        ResponseHeader.Read(ref reader, expected.Api.Key, version);
        var response = MessageType.Find($"{expected.Api.Name}Response")!.Read(ref reader, version);
        reader.ExpectEnd();
        if (reader.Failed)
            return $"the response to {expected.Api.Name} {version} cannot be read: {reader.Error} at byte {reader.Position}";
        _vocabulary.Learn(response);
        if (response is JoinGroupResponse joined)
            _vocabulary.LearnMember(((JoinGroupRequest)expected.Request).GroupId, joined);
        if (
            response is InitProducerIdResponse { ErrorCode: ErrorCode.None } begun
            && ((InitProducerIdRequest)expected.Request).TransactionalId is { } id
        )
            _vocabulary.LearnSender(new TransactionalSender(id, begun.ProducerId, begun.ProducerEpoch));
        if (response is EndTxnResponse { ErrorCode: ErrorCode.None, ProducerId: >= 0 } ended)
            _vocabulary.LearnSender(
                new TransactionalSender(((EndTxnRequest)expected.Request).TransactionalId, ended.ProducerId, ended.ProducerEpoch)
            );
        if (response is BrokerRegistrationResponse { ErrorCode: ErrorCode.None } registered)
            _vocabulary.Broker = (((BrokerRegistrationRequest)expected.Request).BrokerId, registered.BrokerEpoch);
        if (response is DescribeClusterResponse { Rpc.IsEmpty: false } carrier)
            _tally.Count($"{IncomingRpc.Find((IRequest)expected.Request)!.Id}", VersionPrefix.Decode<RpcReply>(carrier.Rpc)!);
        else
            _tally.Count(expected.Api.Name, response);
        return null;
    }

    public void Dispose() => _channel.Dispose();
}
