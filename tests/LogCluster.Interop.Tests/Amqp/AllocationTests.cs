using System.Globalization;
using Amqp;
using Amqp.Framing;
using RabbitMQ.Client;
using Xunit.Abstractions;

namespace LogCluster.Interop.Amqp;

/// <summary>Measures the managed memory that a real node allocates to receive, store and deliver a large message.</summary>
public sealed class AllocationTests(ITestOutputHelper output) : IAsyncLifetime
{
    private const int MessagesPerRound = 4;
    private const int RoundsMax = 8;
    private const int BodyBytes = 4 << 20;

    /// <summary>Covers the small objects for each frame and for the metrics request, as a fraction of the body size.</summary>
    private const double OverheadMax = 0.2;

    private readonly int _httpPort = Ports.Free();
    private AmqpNodes _nodes = null!;
    private AmqpClient _client = null!;

    private IChannel Channel => _client.Channel;

    public async Task InitializeAsync()
    {
        _nodes = await AmqpNodes.StartAsync(1, $"logcluster.http.listener=127.0.0.1:{_httpPort}");
        _client = await AmqpClient.ConnectAsync(_nodes.UriOf(1));
        await _client.DeclareAsync("scans");
    }

    public async Task DisposeAsync()
    {
        await _client.DisposeAsync();
        await _nodes.DisposeAsync();
    }

    [Theory]
    [InlineData(BodyBytes)]
    [InlineData(16 << 20)]
    public async Task Fan_out_allocates_no_copy_of_a_body(int bytes)
    {
        await _client.DeclareAsync("archive");
        await Channel.QueueBindAsync("scans", "amq.fanout", "");
        await Channel.QueueBindAsync("archive", "amq.fanout", "");
        await ExpectCopiesAsync(0, bytes, async body =>
        {
            await Channel.BasicPublishAsync("amq.fanout", "", body);
            await ReceiveAsync("scans", body);
            await ReceiveAsync("archive", body);
        });
    }

    [Theory]
    [InlineData(32 << 10)]
    [InlineData(128 << 10)]
    public async Task Amqp10_allocates_no_copy_of_a_body(int frameBytes)
    {
        var factory = new global::Amqp.ConnectionFactory { AMQP = { MaxFrameSize = frameBytes } };
        var session = new Session(await factory.CreateAsync(new Address(_nodes.UriOf(1))));
        var (sender, receiver) = (new SenderLink(session, "in", "scans"), new ReceiverLink(session, "out", "scans"));
        await ExpectCopiesAsync(0, BodyBytes, async body =>
        {
            using var sent = new Message { BodySection = new Data { Binary = body } };
            await sender.SendAsync(sent);
            using var received = await receiver.ReceiveAsync(Wait.DefaultTimeout);
            Assert.True(body.AsSpan().SequenceEqual((byte[])received.Body));
            receiver.Accept(received);
        });
    }

    [Fact]
    public async Task Redelivering_messages_that_are_not_adjacent_allocates_no_copy_of_their_bodies()
    {
        const int Count = 20;
        const int Bytes = 130_000;
        for (var i = 0; i < 2 * Count; i++)
        {
            await Channel.BasicPublishAsync("", "scans", new byte[Bytes]);
            await Channel.BasicGetAsync("scans", autoAck: i % 2 == 1);
        }

        await Channel.CloseAsync();
        await ExpectCopiesAsync(0, Count * Bytes, async _ =>
        {
            await using var channel = await _client.Connection.CreateChannelAsync();
            var (consumer, count) = (new RabbitMQ.Client.Events.AsyncEventingBasicConsumer(channel), 0);
            consumer.ReceivedAsync += (_, _) => Task.FromResult(Interlocked.Increment(ref count));
            await channel.BasicConsumeAsync("scans", autoAck: false, consumer);
            await Wait.UntilAsync(() => Volatile.Read(ref count) == Count);
        });
    }

    [Fact]
    public async Task A_delayed_exchange_allocates_no_copy_of_a_body()
    {
        var arguments = new Dictionary<string, object?> { ["x-delayed-type"] = "fanout" };
        await Channel.ExchangeDeclareAsync("later", "x-delayed-message", durable: true, autoDelete: false, arguments);
        await Channel.QueueBindAsync("scans", "later", "");
        var properties = new BasicProperties { Headers = new Dictionary<string, object?> { ["x-delay"] = 200 } };
        await ExpectCopiesAsync(0, BodyBytes, async body =>
        {
            await Channel.BasicPublishAsync("later", "", mandatory: false, properties, body);
            await ReceiveAsync("scans", body);
        });
    }

    private async Task ReceiveAsync(string queue, byte[] body)
    {
        BasicGetResult? message = null;
        await Wait.UntilAsync(async () => (message = await Channel.BasicGetAsync(queue, autoAck: true)) is not null);
        Assert.True(message!.Body.Span.SequenceEqual(body));
    }

    /// <summary>Repeats a transfer until the pools are warm. Fails if every round allocates more body copies than allowed.</summary>
    private async Task ExpectCopiesAsync(int copiesMax, int bodyBytes, Func<byte[], Task> transfer)
    {
        var (body, copies) = (new byte[bodyBytes], double.MaxValue);
        new Random(1).NextBytes(body);
        for (var round = 0; round < RoundsMax && copies > copiesMax + OverheadMax; round++)
        {
            var before = await AllocatedBytesAsync();
            for (var i = 0; i < MessagesPerRound; i++)
                await transfer(body);
            copies = (await AllocatedBytesAsync() - before) / MessagesPerRound / bodyBytes;
            output.WriteLine($"{copies:F3} bytes allocated per body byte");
        }

        Assert.InRange(copies, 0, copiesMax + OverheadMax);
    }

    private async Task<double> AllocatedBytesAsync()
    {
        using var http = new HttpClient();
        var lines = (await http.GetStringAsync(new Uri($"http://127.0.0.1:{_httpPort}/metrics"))).Split('\n');
        var metric = lines.Single(line => line.StartsWith("dotnet_gc_allocated_bytes_total", StringComparison.Ordinal));
        return double.Parse(metric.Split(' ')[1], CultureInfo.InvariantCulture);
    }
}
