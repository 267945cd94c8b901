using System.Buffers.Binary;
using System.Net;
using System.Net.Sockets;
using System.Text;
using System.Text.Json;
using System.Text.Json.Nodes;
using LogCluster.Core;
using LogCluster.Networking;
using LogCluster.Networking.Tcp;
using LogCluster.Protocol;
using LogCluster.Records;
using RabbitMQ.Client;
using RabbitMQ.Client.Exceptions;

namespace LogCluster.Interop.Nodes;

/// <summary>
/// The clients of <see cref="MemoryPressureTests"/>. Stalled clients hold memory on node 1 until it disconnects them, while working clients
/// must complete. Node 2 adds replication, gateway traffic and heartbeats. Not thread-safe.
/// </summary>
internal sealed class MemoryPressure(PressurePorts ports, HttpClient http) : IDisposable
{
    private const string Host = "127.0.0.1";
    private const string Fanout = "amq.fanout";
    private const int QueueCount = 8;
    private const int PartitionCount = 200;

    /// <summary>Just above a power of two, where pooled arrays waste the most memory.</summary>
    private const int MessageBytes = 4_300_000;

    private static readonly byte[] Body = new byte[MessageBytes];

    private readonly TcpNetwork _network = new(new());
    private readonly ConnectionFactory _rabbit = new()
    {
        HostName = Host,
        Port = ports.Amqp,
        AutomaticRecoveryEnabled = false,
        ContinuationTimeout = Wait.LongTimeout,
    };
    private readonly List<IDisposable> _connections = [];

    /// <summary>The connection that owns the temporary queues, which have no consumers.</summary>
    private AmqpSocket? _owner;

    /// <summary>Creates the topics and queues that node 1 must lead. Call it before node 2 starts.</summary>
    public async Task CreateLocalAsync()
    {
        await CreateAsync("wide", [1], PartitionCount);
        await CreateAsync("sent", [1], 1);
        await CreateAsync("compressed", [1], 1);
        await ProduceAsync(ports.Kafka, "compressed", partition: 0, CompressionCodec.Gzip);
        await CreateAsync("routed", [1], 1);
        await CreateAsync("exchange", [1], QueueCount, "exchange.type=fanout", "exchange.bindings=routed");
        await CreateAsync("tiered", [1], QueueCount, "remote.storage.enable=true", "segment.bytes=5000000", "local.retention.ms=1");
        await EachAsync(4 * QueueCount, number => ProduceAsync(ports.Kafka, "tiered", number % QueueCount));
        await CallAsync(ports.Kafka, new FindCoordinatorRequest { Key = "0" }, 3);
        await Wait.UntilAsync(async () => await CommitAsync(0) == ErrorCode.None);
        Assert.Equal(HttpStatusCode.OK, await RegisterAsync(0));
        var socket = _owner = await AmqpSocket.ConnectAsync(Host, ports.Amqp);
        await socket.SelectConfirmsAsync();
        for (var number = 0; number < QueueCount; number++)
        {
            await socket.DeclareAsync($"work-{number}", "classic");
            await socket.DeclareAsync($"unread-{number}", "classic");
            await socket.BindAsync($"unread-{number}", Fanout, key: "");
            await PublishAsync(socket, $"unread-{number}", count: 3);
            await socket.DeclareAsync($"temporary-{number}", type: null);
            await PublishAsync(socket, $"temporary-{number}", count: 80, bodyBytes: 100_000);
        }
    }

    /// <summary>Creates a topic that node 1 leads and one that it follows. Their writes require replication.</summary>
    public async Task CreateReplicatedAsync()
    {
        await CreateAsync("led", [1, 2], QueueCount, "min.insync.replicas=2");
        await CreateAsync("followed", [2, 1], QueueCount, "min.insync.replicas=2");
        await EachAsync(QueueCount, partition => ProduceAsync(ports.PeerKafka, "followed", partition));
    }

    /// <summary>Adds schemas, exchanges and groups until the node rejects each kind.</summary>
    public Task FillStateAsync() => Task.WhenAll(FillSchemasAsync(), FillTopologyAsync(), FillGroupsAsync());

    /// <summary>Runs the working clients to completion beside the stalled ones, and then disconnects all.</summary>
    /// <param name="incompleteCount">The number of requests that never finish. Each may delay the others by a few seconds.</param>
    public async Task RunTrafficAsync(int incompleteCount)
    {
        try
        {
            var workers = await Task.WhenAll(Enumerable.Range(0, QueueCount).Select(number => ConnectWorkerAsync($"work-{number}")));
            await StallAmqpAsync();
            byte[] incomplete = [.. Int(MessageBytes + 1), .. Body];
            await StallAsync(ports.Kafka, 200, _ => Fetch("wide", first: 0, PartitionCount));
            await StallAsync(ports.Kafka, 3 * QueueCount, number => Fetch("tiered", number % QueueCount, count: 1));
            await StallAsync(ports.Gateway, 2 * QueueCount, number => Fetch("followed", number % QueueCount, count: 1));
            await StallAsync(ports.RocketMq, QueueCount, _ => Pull());
            await StallAsync(ports.Kafka, incompleteCount, _ => incomplete);
            await Task.WhenAll(
                EachAsync(QueueCount, partition => ProduceAsync(ports.PeerGateway, "led", partition)),
                EachAsync(QueueCount, partition => ProduceAsync(ports.PeerKafka, "followed", partition)),
                EachAsync(QueueCount, partition => ProduceAsync(ports.Kafka, "exchange", partition)),
                // Separate publishes reach their queues one by one, but all queues copy this message at once.
                PublishAsync(_owner!, queue: "", count: 1, exchange: Fanout),
                EachAsync(QueueCount, _ => SendAndPullAsync()),
                EachAsync(QueueCount, number => workers[number]())
            );
        }
        finally
        {
            _connections.ForEach(client => client.Dispose());
            _connections.Clear();
        }
    }

    public void Dispose() => _owner?.Dispose();

    private static Task EachAsync(int count, Func<int, Task> work) => Task.WhenAll(Enumerable.Range(0, count).Select(work));

    private static byte[] Int(int value) => BitConverter.GetBytes(IPAddress.HostToNetworkOrder(value));

    /// <summary>Encodes a Fetch v4 request that waits a minute for records from offset 0. A real client would read the response.</summary>
    private static byte[] Fetch(string topic, int first, int count)
    {
        byte[] header = [0, 1, 0, 4, .. Int(1), 0, 0];
        byte[] limits = [.. Int(-1), .. Int(60_000), .. Int(1), .. Int(2 * MessageBytes), 0];
        var partitions = Enumerable.Range(first, count).SelectMany(index => new[] { index, 0, 0, 2 * MessageBytes }).SelectMany(Int);
        byte[] request =
        [
            .. header,
            .. limits,
            .. Int(1),
            0,
            (byte)topic.Length,
            .. Encoding.ASCII.GetBytes(topic),
            .. Int(count),
            .. partitions,
        ];
        return [.. Int(request.Length), .. request];
    }

    /// <summary>Encodes a RocketMQ request for queue 0, with fields in the form "name=value name=value".</summary>
    private static byte[] Remoting(int code, string fields, byte[] body)
    {
        var extFields = $"queueId=0 {fields}".Split(' ').Select(field => field.Split('=')).ToDictionary(pair => pair[0], pair => pair[1]);
        var header = JsonSerializer.SerializeToUtf8Bytes(new { code, extFields });
        return [.. Int(sizeof(int) + header.Length + body.Length), .. Int(header.Length), .. header, .. body];
    }

    private static byte[] Pull() => Remoting(11, "consumerGroup=pullers topic=compressed queueOffset=0 maxMsgNums=1 sysFlag=4", []);

    private static async Task PublishAsync(AmqpSocket socket, string queue, int count, int bodyBytes = MessageBytes, string exchange = "")
    {
        var message = AmqpSocket.Template(queue, bodyBytes, exchange);
        for (var number = 0; number < count; number++)
            socket.Publish(message, number);
        await socket.UntilAsync(() => socket.ConfirmedCount == socket.PublishedCount);
    }

    /// <summary>Opens connections that send some bytes and never read.</summary>
    private async Task StallAsync(int port, int count, Func<int, byte[]> bytesOf)
    {
        for (var number = 0; number < count; number++)
        {
            var client = new TcpClient { ReceiveBufferSize = 4_096 };
            _connections.Add(client);
            await client.ConnectAsync(Host, port);
            _ = client.GetStream().WriteAsync(bytesOf(number)).AsTask();
        }
    }

    /// <summary>Opens connections that consume without reading.</summary>
    private async Task StallAmqpAsync()
    {
        for (var number = 0; number < QueueCount; number++)
        {
            var socket = await AmqpSocket.ConnectAsync(Host, ports.Amqp);
            _connections.Add(socket);
            await socket.ConsumeAsync($"unread-{number}", prefetch: 10);
        }
    }

    /// <summary>Connects a client, and returns its work. A handshake behind the same user's stalled clients could time out.</summary>
    private async Task<Func<Task>> ConnectWorkerAsync(string queue)
    {
        var connection = await global::Amqp.Connection.Factory.CreateAsync(new($"amqp://guest:guest@{Host}:{ports.Amqp}"));
        var socket = await AmqpSocket.ConnectAsync(Host, ports.Amqp);
        _connections.Add(socket);
        await socket.SelectConfirmsAsync();
        return () => WorkAsync(connection, socket, queue);
    }

    /// <summary>Publishes with both AMQP versions, and consumes the messages.</summary>
    private static async Task WorkAsync(global::Amqp.Connection connection, AmqpSocket socket, string queue)
    {
        var sender = new global::Amqp.SenderLink(new(connection), "sender", $"/queues/{queue}");
        using var message = new global::Amqp.Message { BodySection = new global::Amqp.Framing.Data { Binary = Body } };
        await Task.WhenAll(sender.SendAsync(message, Wait.LongTimeout), PublishAsync(socket, queue, count: 2));
        await connection.CloseAsync();
        var receivedCount = 0;
        socket.OnDelivery = delivery =>
        {
            socket.Acknowledge(delivery);
            receivedCount++;
        };
        await socket.ConsumeAsync(queue, prefetch: 10);
        await socket.UntilAsync(() => receivedCount >= 3);
        await socket.CloseAsync();
    }

    /// <summary>Sends and pulls as a RocketMQ client, which repeats a request that a full pool has rejected.</summary>
    private async Task SendAndPullAsync()
    {
        const int Unavailable = 14;
        using var client = new TcpClient();
        using var timeout = new CancellationTokenSource(Wait.LongTimeout);
        await client.ConnectAsync(Host, ports.RocketMq, timeout.Token);
        foreach (var request in new[] { Remoting(10, "producerGroup=senders topic=sent sysFlag=0 bornTimestamp=1", Body), Pull() })
        {
            var response = await Wait.ForAsync(
                () => ExchangeAsync(request),
                header => (int)header["code"]! != Unavailable,
                Wait.LongTimeout
            );
            Assert.True((int)response["code"]! == 0, response.ToJsonString());
        }

        async Task<JsonNode> ExchangeAsync(byte[] request)
        {
            await client.GetStream().WriteAsync(request, timeout.Token);
            var frame = await ReadAsync(BinaryPrimitives.ReadInt32BigEndian(await ReadAsync(sizeof(int))));
            return JsonNode.Parse(frame.AsSpan(sizeof(int), BinaryPrimitives.ReadInt32BigEndian(frame)))!;
        }

        async Task<byte[]> ReadAsync(int count)
        {
            var bytes = new byte[count];
            await client.GetStream().ReadExactlyAsync(bytes, timeout.Token);
            return bytes;
        }
    }

    private async Task FillGroupsAsync()
    {
        var error = ErrorCode.None;
        for (var number = 1; error == ErrorCode.None; number++)
            error = await CommitAsync(number);
        Assert.Equal(ErrorCode.PolicyViolation, error);
    }

    private async Task FillSchemasAsync()
    {
        var status = HttpStatusCode.OK;
        for (var number = 1; status == HttpStatusCode.OK; number++)
            status = await RegisterAsync(number);
        Assert.Equal(HttpStatusCode.UnprocessableEntity, status);
    }

    private async Task FillTopologyAsync()
    {
        await using var connection = await _rabbit.CreateConnectionAsync();
        var arguments = new Dictionary<string, object?> { ["note"] = new string('x', 100_000) };
        var failure = await Assert.ThrowsAsync<OperationInterruptedException>(async () =>
        {
            await using var filling = await connection.CreateChannelAsync();
            for (var number = 0; ; number++)
                await filling.ExchangeDeclareAsync($"{number}", ExchangeType.Direct, durable: true, autoDelete: false, arguments);
        });
        Assert.Contains("no memory", failure.Message, StringComparison.Ordinal);
    }

    private async Task<HttpStatusCode> RegisterAsync(int number)
    {
        var schema = $$"""{"type":"record","name":"R{{number}}","doc":"{{new string('x', 400_000)}}","fields":[]}""";
        using var response = await http.PostAsJsonAsync($"http://{Host}:{ports.Registry}/subjects/s{number}/versions", new { schema });
        return response.StatusCode;
    }

    private async Task<ErrorCode> CommitAsync(int group)
    {
        var (request, metadata) = (
            new OffsetCommitRequest { GroupId = $"{group}", Topics = [new() { Name = "wide" }] },
            new string('x', 4_000)
        );
        for (var index = 0; index < PartitionCount; index++)
            request.Topics[0].Partitions.Add(new() { PartitionIndex = index, CommittedMetadata = metadata });
        return (await CallAsync(ports.Kafka, request, 9)).Topics[0].Partitions[0].ErrorCode;
    }

    private async Task ProduceAsync(int port, string topic, int partition, CompressionCodec codec = CompressionCodec.None)
    {
        using var batch = new RecordBatchBuilder { Codec = codec };
        batch.Append(TimeProvider.System.WallClockMs(), "key"u8, (ReadOnlySpan<byte>)Body, []);
        var request = new ProduceRequest
        {
            Acks = -1,
            TimeoutMs = 30_000,
            TopicData = [new() { Name = topic, PartitionData = [new() { Index = partition, Records = new(batch.Build()) }] }],
        };
        await Wait.ForAsync(
            async () => (await CallAsync(port, request, 12)).Responses[0].PartitionResponses[0].ErrorCode,
            error => error == ErrorCode.None
        );
    }

    private async Task CreateAsync(string name, List<int> replicas, int partitionCount, params string[] settings)
    {
        var topic = new CreateTopicsRequest.CreatableTopic
        {
            Name = name,
            NumPartitions = -1,
            ReplicationFactor = -1,
        };
        for (var index = 0; index < partitionCount; index++)
            topic.Assignments.Add(new() { PartitionIndex = index, BrokerIds = replicas });
        foreach (var pair in settings.Select(setting => setting.Split('=')))
            topic.Configs.Add(new() { Name = pair[0], Value = pair[1] });
        var result = (await CallAsync(ports.Kafka, new CreateTopicsRequest { Topics = [topic], TimeoutMs = 60_000 }, 7)).Topics[0];
        Assert.True(result.ErrorCode == ErrorCode.None, result.ErrorMessage);
    }

    private async Task<TResponse> CallAsync<TRequest, TResponse>(int port, IRequest<TRequest, TResponse> request, short version)
        where TRequest : IRequest<TRequest, TResponse>
        where TResponse : IMessage<TResponse>
    {
        using var client = await BrokerClient.ConnectAsync(_network, new(Host, port), "test", TimeProvider.System, Wait.DefaultTimeout);
        using var response = await client.SendAsync(request, version, Wait.LongTimeout);
        return response.Body;
    }
}

/// <summary>The client ports of the node under pressure, and of its peer.</summary>
internal sealed class PressurePorts
{
    public int Kafka { get; } = Ports.Free();

    public int Gateway { get; } = Ports.Free();

    public int Amqp { get; } = Ports.Free();

    public int RocketMq { get; } = Ports.Free();

    public int Registry { get; } = Ports.Free();

    public int PeerKafka { get; } = Ports.Free();

    public int PeerGateway { get; } = Ports.Free();
}
