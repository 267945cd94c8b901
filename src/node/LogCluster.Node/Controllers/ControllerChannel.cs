using LogCluster.Core;
using LogCluster.Core.Wire;
using LogCluster.Metadata.Images;
using LogCluster.Networking;
using LogCluster.Node.Quorum;
using LogCluster.Protocol;
using LogCluster.Protocol.Rpc;
using LogCluster.StateMachines;

namespace LogCluster.Node.Controllers;

/// <summary>
/// A single-purpose connection to a remote controller. It forwards client requests in an Envelope (KIP-590), and sends broker requests
/// directly. Calls throw <see cref="LeaderUnavailableException"/> if the node is unreachable or is not the active controller.
/// </summary>
public sealed class ControllerChannel(QuorumPeers peers, IDialer dialer, string clientId, TimeProvider time, TimeSpan attemptTimeout)
    : IDisposable
{
    private readonly PeerClient _client = new(dialer, clientId, time);

    /// <summary>Called when the connection broke, from any thread.</summary>
    public Action? Broken
    {
        set => _client.Broken = value;
    }

    /// <summary>
    /// Fails the pending requests to a replaced controller. It may be dead, and its connection may take a long time to break.
    /// </summary>
    public void Abandon(NodeId controller)
    {
        if (peers.AddressOf(controller) is { } address)
            _client.Disconnect(address);
    }

    /// <summary>
    /// Sends a request to a controller with this broker's own identity. <paramref name="errorOf"/> returns the error of the whole response.
    /// </summary>
    public async Task<TResponse> SendAsync<TRequest, TResponse>(
        NodeId controller,
        IRequest<TRequest, TResponse> request,
        Func<TResponse, ErrorCode> errorOf
    )
        where TRequest : IRequest<TRequest, TResponse>
        where TResponse : IMessage<TResponse>
    {
        using var response = await CallAsync(controller, request);
        return FromActive(controller, response.Body, errorOf(response.Body));
    }

    /// <summary>Returns a client for internal calls to a controller.</summary>
    public RpcClient RpcTo(NodeId controller, MetadataImage image) => new ControllerRpc(this, controller, image);

    /// <summary>Forwards a request on behalf of a client.</summary>
    public async Task<TResponse> ForwardAsync<TRequest, TResponse>(
        NodeId controller,
        IRequest<TRequest, TResponse> request,
        ClientCall call,
        Func<TResponse, ErrorCode> errorOf
    )
        where TRequest : IRequest<TRequest, TResponse>
        where TResponse : IMessage<TResponse>
    {
        using var response = await CallAsync(controller, call.Wrap(request));
        if (response.Body.ErrorCode == ErrorCode.NotController)
            throw NotActive(controller);
        if (response.Body.ErrorCode != ErrorCode.None || response.Body.ResponseData is not { } data)
            throw new LeaderUnavailableException($"Controller {controller} rejected {TRequest.Key}: {response.Body.ErrorCode}.");
        // Fields of bytes are slices of what they were read from, and the response outlives its frame.
        var reader = new WireReader(data.ToArray());
        _ = ResponseHeader.Read(ref reader, TRequest.Key, call.Version);
        var answer = TResponse.Read(ref reader, call.Version);
        if (reader.Failed)
            throw new LeaderUnavailableException(
                $"Controller {controller} responded to {TRequest.Key} with a malformed message: {reader.Error}."
            );
        return FromActive(controller, answer, errorOf(answer));
    }

    private async Task<BrokerResponse<TResponse>> CallAsync<TRequest, TResponse>(
        NodeId controller,
        IRequest<TRequest, TResponse> request,
        short? version = null,
        TimeSpan? timeout = null
    )
        where TRequest : IRequest<TRequest, TResponse>
        where TResponse : IMessage<TResponse>
    {
        if (peers.AddressOf(controller) is not { } address)
            throw new LeaderUnavailableException($"The address of controller {controller} is unknown.");
        try
        {
            return await _client.SendAsync(
                address,
                request,
                version ?? ApiVersions.Get(TRequest.Key).HighestStableVersion,
                timeout ?? attemptTimeout
            );
        }
        catch (IOException e)
        {
            throw new LeaderUnavailableException(e.Message);
        }
    }

    private TResponse FromActive<TResponse>(NodeId node, TResponse response, ErrorCode error)
    {
        if (error == ErrorCode.NotController)
            throw NotActive(node);
        _client.NoteRole(isDenied: false);
        return response;
    }

    private LeaderUnavailableException NotActive(NodeId node)
    {
        _client.NoteRole(isDenied: true);
        return new($"Node {node} is not the active controller.");
    }

    public void Dispose() => _client.Dispose();

    private sealed class ControllerRpc(ControllerChannel channel, NodeId controller, MetadataImage image) : RpcClient(image.NextOffset)
    {
        protected override async Task<RpcResult<IMessage>> SendAsync<TRequest, TResponse>(
            IRequest<TRequest, TResponse> carrier,
            short version,
            TimeSpan timeout,
            Func<TResponse, RpcResult<IMessage>> read
        )
        {
            using var response = await channel.CallAsync(controller, carrier, version, timeout);
            var result = read(response.Body);
            return channel.FromActive(controller, result, result.Code);
        }
    }
}
