using System.Buffers.Binary;
using System.Net;
using System.Net.Sockets;
using LogCluster.Core.Buffers;
using LogCluster.Core.Wire;
using LogCluster.Networking.Tcp;
using Microsoft.Extensions.Logging.Abstractions;

namespace LogCluster.Networking.Tests;

/// <summary>Another framing than Kafka's on real sockets, and frames that the server pushes.</summary>
public sealed class OtherFramingTests : IRequestProcessor, IAsyncLifetime
{
    private static readonly TimeSpan Limit = TimeSpan.FromMinutes(1);

    private readonly TcpNetwork _network = new(new() { FrameBytesMax = 1 << 20 });
    private readonly ConnectionLimits _limits = new();
    private readonly TaskCompletionSource<Connection> _connected = new(TaskCreationOptions.RunContinuationsAsynchronously);
    private readonly ConnectionServer _server;
    private readonly PeerAddress _address;
    private Exception? _failure;

    public OtherFramingTests()
    {
        _server = new(_network, this, _limits, TimeProvider.System, NullLogger.Instance, failure => _failure = failure);
        _address = _server.Listen("OTHER", new("127.0.0.1", 0));
    }

    public Framing Framing { get; } = new TypedFraming();

    [Theory]
    [InlineData(0)]
    [InlineData(1_000)]
    [InlineData(500_000)]
    public async Task Frames_are_cut_from_the_stream_and_keep_their_header(int length)
    {
        byte[] sent = [.. BytesOf(7, length), .. BytesOf(8, 3)];
        await using var stream = await ConnectAsync();
        await stream.WriteAsync(sent.AsMemory(0, 2));
        await stream.WriteAsync(sent.AsMemory(2));
        var echo = new byte[sent.Length];
        await stream.ReadExactlyAsync(echo).AsTask().WaitAsync(Limit);
        Assert.Equal(sent, echo);
    }

    [Theory]
    [InlineData(-1)]
    [InlineData(int.MaxValue)]
    public async Task A_size_beyond_the_limits_closes_the_connection(int size)
    {
        var header = new byte[5];
        BinaryPrimitives.WriteInt32BigEndian(header.AsSpan(1), size);
        await using var stream = await ConnectAsync();
        await stream.WriteAsync(header);
        Assert.Equal(0, await stream.ReadAsync(header).AsTask().WaitAsync(Limit));
    }

    [Fact]
    public async Task Frames_that_threads_push_arrive_whole_and_in_the_order_of_each_thread()
    {
        const int Count = 2_000;
        using var channel = await _network.ConnectAsync(_address, CancellationToken.None);
        channel.UseFraming(Framing);
        await channel.SendAsync(FrameOf(BytesOf(0, 0)));
        var connection = await _connected.Task.WaitAsync(Limit);
        var pushers = Task.WhenAll(
            Enumerable
                .Range(1, 3)
                .Select(type =>
                    Task.Run(async () =>
                    {
                        for (var length = 0; length < Count; length++)
                            Assert.True(await connection.PushAsync(FrameOf(BytesOf((byte)type, length))));
                    })
                )
        );
        var next = new int[4];
        for (var i = 0; i <= 3 * Count; i++)
        {
            using var frame = await channel.ReceiveAsync().AsTask().WaitAsync(Limit);
            var type = frame!.Span[0];
            Assert.True(frame.Span.SequenceEqual(BytesOf(type, next[type]++)));
        }

        await pushers;
    }

    [Fact]
    public async Task A_pusher_ends_with_the_connection_and_leaves_no_memory_behind()
    {
        await using var stream = await ConnectAsync();
        await stream.WriteAsync(BytesOf(0, 0));
        var connection = await _connected.Task.WaitAsync(Limit);
        // The peer reads nothing, so the pushes must come to wait before they have used much memory.
        ValueTask<bool> push;
        do
        {
            push = connection.PushAsync(FrameOf(BytesOf(1, 100_000)));
            Assert.InRange(_limits.ResponseBudget.UsedBytes, 0, 2 * _limits.UnsentBytesMax);
        } while (push.IsCompleted);
        await _server.StopAsync().WaitAsync(Limit);
        await push.AsTask().WaitAsync(Limit);
        Assert.False(await connection.PushAsync(FrameOf(BytesOf(1, 0))));
        Assert.Equal(0, _limits.ResponseBudget.UsedBytes);
    }

    RequestRun IRequestProcessor.Start(PooledBuffer frame, Connection connection)
    {
        _connected.TrySetResult(connection);
        using (frame)
            return new(default, new(FrameOf(frame.Span)));
    }

    public Task InitializeAsync() => Task.CompletedTask;

    public async Task DisposeAsync()
    {
        await _server.StopAsync();
        Assert.Null(_failure);
    }

    private async Task<NetworkStream> ConnectAsync()
    {
        var socket = new Socket(SocketType.Stream, ProtocolType.Tcp) { NoDelay = true };
        await socket.ConnectAsync(IPAddress.Loopback, _address.Port);
        return new(socket, ownsSocket: true);
    }

    private static byte[] BytesOf(byte type, int length)
    {
        var bytes = new byte[5 + length];
        new Random(length).NextBytes(bytes);
        bytes[0] = type;
        BinaryPrimitives.WriteInt32BigEndian(bytes.AsSpan(1), length);
        return bytes;
    }

    private static WireWriter FrameOf(ReadOnlySpan<byte> bytes)
    {
        var frame = new WireWriter();
        frame.WriteRaw(bytes);
        return frame;
    }

    /// <summary>A byte for the type, and an int32 for the size.</summary>
    private sealed class TypedFraming : Framing
    {
        public override int HeaderBytes => 5;

        public override int BodyBytesOf(ReadOnlySpan<byte> header) => BinaryPrimitives.ReadInt32BigEndian(header[1..]);

        public override void Complete(WireWriter frame) => frame.PatchInt32(1, (int)frame.TotalLength - HeaderBytes);
    }
}
