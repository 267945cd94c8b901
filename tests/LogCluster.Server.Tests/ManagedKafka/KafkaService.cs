using System.Buffers.Binary;
using System.Collections.Concurrent;
using System.Globalization;
using System.Net;
using System.Net.Sockets;
using System.Text;
using LogCluster.Core;
using LogCluster.Core.Wire;
using LogCluster.Protocol;

namespace LogCluster.Server.Tests.ManagedKafka;

/// <summary>
/// A stand-in for a managed Kafka service: a node behind a proxy that hides its identity, limits its API versions, and accepts any OAuth
/// token. Like Kafka, it closes the connection after a request with an unsupported version. Its bootstrap address represents a broker
/// in ZooKeeper mode that is not the controller, and so accepts no request that creates or deletes topics.
/// </summary>
internal sealed class KafkaService : IAsyncDisposable
{
    /// <summary>The highest version of each API key in Apache Kafka 2.8.</summary>
    public const string Kafka28 =
        "0:9 1:12 2:6 3:11 8:8 9:7 10:3 11:7 12:4 13:4 14:5 15:5 16:4 17:1 18:3 19:7 20:6 21:2 22:4 23:4 24:3 25:3 26:3 27:1 28:3 29:2 "
        + "30:2 31:2 32:4 33:2 34:2 35:2 36:2 37:3 38:2 39:2 40:2 41:2 42:2 43:2 44:1 45:0 46:0 47:0 48:1 49:1 50:0 51:0 57:0 60:0 61:0";

    public const string Kafka31 = Kafka28 + " 1:13 2:7 3:12 9:8 10:4 65:0 66:0";

    private readonly TcpListener _proxy = new(IPAddress.Loopback, Ports.Free());
    private readonly TcpListener _controller = new(IPAddress.Loopback, Ports.Free());
    private readonly int _nodePort = Ports.Free();
    private readonly string _adminAddress = $"127.0.0.1:{Ports.Free()}";
    private readonly Dictionary<short, short> _highest = [];
    private BrokerProcess? _node;

    public string Address => $"{_proxy.LocalEndpoint}";

    /// <summary>The requests that had an unsupported version, or required the controller.</summary>
    public ConcurrentQueue<string> Rejected { get; } = [];

    public ConcurrentQueue<string> SaslMessages { get; } = [];

    /// <summary>Changes each DescribeConfigs response.</summary>
    public Action<DescribeConfigsResponse> EditConfigs { get; set; } = _ => { };

    /// <summary>Starts a service that has the topic orders with 100 records, and the group billing at offset 60.</summary>
    /// <param name="versions">Pairs of an API key and its highest version. The last pair of a key counts.</param>
    public static async Task<KafkaService> StartAsync(string versions, params string[] settings)
    {
        var service = new KafkaService();
        foreach (var pair in versions.Split(' ').Select(pair => pair.Split(':')))
            service._highest[short.Parse(pair[0], CultureInfo.InvariantCulture)] = short.Parse(pair[1], CultureInfo.InvariantCulture);
        await service.StartNodeAsync(settings);
        return service;
    }

    /// <summary>Runs logctl on a listener without the proxy.</summary>
    public Task AdministerAsync(string line) => Logctl(_adminAddress, line).RunAsync();

    public static Tool Logctl(string address, string line) => new(Executables.Logctl, ["-b", address, .. line.Split(' ')]);

    public async ValueTask DisposeAsync()
    {
        _proxy.Dispose();
        _controller.Dispose();
        if (_node is not null)
            await _node.DisposeAsync();
    }

    private async Task StartNodeAsync(string[] settings)
    {
        _ = AcceptAsync(_proxy);
        _ = AcceptAsync(_controller);
        _node = await BrokerProcess.StartAsync([
            $"listeners=PLAINTEXT://{_adminAddress},CLIENT://127.0.0.1:{_nodePort}",
            $"advertised.listeners=PLAINTEXT://{_adminAddress},CLIENT://{_controller.LocalEndpoint}",
            "listener.security.protocol.map=PLAINTEXT:PLAINTEXT,CLIENT:PLAINTEXT",
            "offsets.topic.num.partitions=2",
            .. settings,
        ]);
        await AdministerAsync("topics create orders");
        var records = Encoding.UTF8.GetBytes(string.Join('\n', Enumerable.Range(0, 100)));
        await Logctl(_adminAddress, "produce orders").RunAsync(input => input.WriteAsync(records).AsTask());
        await AdministerAsync("offsets commit billing --offset orders:0=60 --execute");
    }

    private async Task AcceptAsync(TcpListener listener)
    {
        listener.Start();
        while (await listener.AcceptTcpClientAsync() is var client)
            _ = RelayAsync(client, isController: listener == _controller);
    }

    /// <summary>Serves one connection, and ends with an exception when either side closes it.</summary>
    private async Task RelayAsync(TcpClient accepted, bool isController)
    {
        using var client = accepted;
        using var node = new TcpClient();
        await node.ConnectAsync(IPAddress.Loopback, _nodePort);
        while (await ReadAsync(client) is var request)
        {
            var (key, version) = (BinaryPrimitives.ReadInt16BigEndian(request), BinaryPrimitives.ReadInt16BigEndian(request.AsSpan(2)));
            var isMisrouted = !isController && (ApiKey)key is ApiKey.CreateTopics or ApiKey.DeleteTopics;
            if (isMisrouted || ((ApiKey)key != ApiKey.ApiVersions && version > _highest.GetValueOrDefault(key, short.MinValue)))
            {
                Rejected.Enqueue($"{(ApiKey)key} {version}");
                return;
            }

            if (Respond((ApiKey)key, version, request) is not { } response)
            {
                await WriteAsync(node, request);
                response = await ReadAsync(node);
            }

            await WriteAsync(client, (ApiKey)key == ApiKey.DescribeConfigs ? Edit(response, version) : response);
        }
    }

    private byte[]? Respond(ApiKey key, short version, byte[] request)
    {
        var reader = new WireReader(request);
        var id = RequestHeader.Read(ref reader).CorrelationId;
        switch (key)
        {
            case ApiKey.ApiVersions when version > _highest[(short)key]:
                return Encode(key, 0, id, new ApiVersionsResponse { ErrorCode = ErrorCode.UnsupportedVersion });
            case ApiKey.ApiVersions:
                var apis = ApiVersions.Advertised(ApiListeners.Broker);
                apis.ForEach(api => api.MaxVersion = Math.Min(api.MaxVersion, _highest.GetValueOrDefault(api.ApiKey, short.MinValue)));
                return Encode(key, version, id, new ApiVersionsResponse { ApiKeys = apis.FindAll(api => api.MaxVersion >= 0) });
            case ApiKey.SaslHandshake:
                return Encode(key, version, id, new SaslHandshakeResponse());
            case ApiKey.SaslAuthenticate:
                SaslMessages.Enqueue(Encoding.UTF8.GetString(SaslAuthenticateRequest.Read(ref reader, version).AuthBytes.Span));
                return Encode(key, version, id, new SaslAuthenticateResponse());
            default:
                return null;
        }
    }

    private byte[] Edit(byte[] response, short version)
    {
        var reader = new WireReader(response);
        var id = ResponseHeader.Read(ref reader, ApiKey.DescribeConfigs, version).CorrelationId;
        var body = DescribeConfigsResponse.Read(ref reader, version);
        EditConfigs(body);
        return Encode(ApiKey.DescribeConfigs, version, id, body);
    }

    private static byte[] Encode(ApiKey key, short version, int id, IMessage body)
    {
        using var writer = new WireWriter();
        ResponseHeader.Write(writer, key, version, id);
        body.Write(writer, version);
        return writer.WrittenSpan.ToArray();
    }

    private static async Task<byte[]> ReadAsync(TcpClient peer)
    {
        var length = new byte[sizeof(int)];
        await peer.GetStream().ReadExactlyAsync(length);
        var frame = new byte[BinaryPrimitives.ReadInt32BigEndian(length)];
        await peer.GetStream().ReadExactlyAsync(frame);
        return frame;
    }

    private static async Task WriteAsync(TcpClient peer, byte[] frame)
    {
        byte[] sized = [0, 0, 0, 0, .. frame];
        BinaryPrimitives.WriteInt32BigEndian(sized, frame.Length);
        await peer.GetStream().WriteAsync(sized);
    }
}
