using System.Buffers.Binary;
using System.Net;
using System.Net.Sockets;
using LogCluster.Comparison.Responses;
using LogCluster.Core;
using LogCluster.Networking;
using LogCluster.Networking.Tcp;
using LogCluster.Protocol;

namespace LogCluster.Comparison.Brokers;

/// <summary>
/// A client of one of the two compared brokers. It reconnects when the broker closes the connection, and remembers values from responses.
/// </summary>
internal sealed class Peer(string name, int port, Normalization normalization) : IDisposable
{
    private static readonly TimeSpan RequestTimeout = TimeSpan.FromSeconds(15);

    /// <summary>A response that takes longer waits for another request.</summary>
    private static readonly TimeSpan Moment = TimeSpan.FromMilliseconds(300);

    private readonly Dictionary<string, Func<Task<ResponseLines>>> _begun = new(StringComparer.Ordinal);
    private readonly Dictionary<string, string> _members = new(StringComparer.Ordinal);

    private readonly Dictionary<int, Peer> _others = [];

    private BrokerClient? _client;

    public string Name { get; } = name;

    public int Port { get; } = port;

    /// <summary>Numbers for later calls, such as a session id.</summary>
    public Dictionary<string, long> Remembered { get; } = new(StringComparer.Ordinal);

    /// <summary>A client of another node of the same cluster. This one asks node 1.</summary>
    public Peer At(int node) =>
        node == 1 ? this : _others.GetValueOrDefault(node) ?? (_others[node] = new Peer(Name, Port + node - 1, normalization));

    public Uuid TopicId(string topic) => normalization.TopicId(topic);

    /// <summary>The member id that a response had under this name; empty before that.</summary>
    public string Member(string name) => _members.GetValueOrDefault(name, "");

    public void NameMember(string name, string memberId)
    {
        _members[name] = memberId;
        normalization.NameDrawn(memberId, name);
    }

    public async Task<TResponse> SendAsync<TRequest, TResponse>(IRequest<TRequest, TResponse> request, short version)
        where TRequest : class, IRequest<TRequest, TResponse>
        where TResponse : class, IMessage<TResponse>
    {
        _client ??= await BrokerClient.ConnectAsync(
            new TcpNetwork(new TcpNetworkOptions()),
            new PeerAddress("127.0.0.1", Port),
            "compare",
            TimeProvider.System,
            RequestTimeout
        );
        try
        {
            // Keeps the frame, because the caller reads slices of it later. There are only some hundred small ones.
            return (await _client.SendAsync(request, version, RequestTimeout)).Body;
        }
        catch (IOException)
        {
            _client.Dispose();
            _client = null;
            throw;
        }
    }

    /// <summary>The response as lines. If the broker closes the connection, the lines say so.</summary>
    public async Task<ResponseLines> CallAsync<TRequest, TResponse>(
        IRequest<TRequest, TResponse> request,
        short version,
        bool isOrdered,
        Action<Peer, TResponse>? remember
    )
        where TRequest : class, IRequest<TRequest, TResponse>
        where TResponse : class, IMessage<TResponse>
    {
        try
        {
            var response = await SendAsync(request, version);
            remember?.Invoke(this, response);
            return ResponseLines.Of(response, normalization, isOrdered);
        }
        catch (IOException)
        {
            return ResponseLines.ClosedConnection();
        }
    }

    /// <summary>Sends the bytes of a request on a new connection from a chosen address.</summary>
    public async Task<ResponseLines> CallFromAsync(IPAddress source, int toPort, byte[] request, Func<ReadOnlyMemory<byte>, object> read)
    {
        using var limit = new CancellationTokenSource(RequestTimeout);
        using var client = new TcpClient(new IPEndPoint(source, 0));
        await client.ConnectAsync(IPAddress.Loopback, toPort, limit.Token);
        var (stream, size) = (client.GetStream(), new byte[Frame.SizeFieldBytes]);
        BinaryPrimitives.WriteInt32BigEndian(size, request.Length);
        try
        {
            await stream.WriteAsync((byte[])[.. size, .. request], limit.Token);
            await stream.ReadExactlyAsync(size, limit.Token);
            var response = new byte[BinaryPrimitives.ReadInt32BigEndian(size)];
            await stream.ReadExactlyAsync(response, limit.Token);
            return ResponseLines.Of(read(response), normalization, isOrdered: false);
        }
        catch (IOException)
        {
            return ResponseLines.ClosedConnection();
        }
    }

    /// <summary>Sends a request on its own connection. If the response waits, <see cref="EndAsync"/> returns it later.</summary>
    public async Task<ResponseLines> BeginAsync<TRequest, TResponse>(
        string key,
        IRequest<TRequest, TResponse> request,
        short version,
        Action<Peer, TResponse>? remember
    )
        where TRequest : class, IRequest<TRequest, TResponse>
        where TResponse : class, IMessage<TResponse>
    {
        var aside = new Peer(Name, Port, normalization);
        var asking = aside.SendAsync(request, version);
        _begun[key] = TakeAsync;
        return await Task.WhenAny(asking, RealTime.PassAsync(Moment)) == asking ? await TakeAsync() : ResponseLines.Waiting();

        async Task<ResponseLines> TakeAsync()
        {
            using (aside)
            {
                var response = await asking;
                remember?.Invoke(this, response);
                return ResponseLines.Of(response, normalization, isOrdered: false);
            }
        }
    }

    /// <summary>Returns the response to the request with this key.</summary>
    public Task<ResponseLines> EndAsync(string key) => _begun[key]();

    public void Dispose()
    {
        _client?.Dispose();
        foreach (var other in _others.Values)
            other.Dispose();
    }
}
