using LogCluster.Core.Buffers;
using LogCluster.Core.Wire;
using LogCluster.Networking.Tcp;
using Microsoft.Win32.SafeHandles;

namespace LogCluster.Networking.Tests;

/// <summary>Tests the bytes that a connection transfers per event loop turn. Kafka and both AMQP versions share this code.</summary>
public sealed class TurnLimitTests
{
    private const int TurnBytesMax = 512 << 10;
    private const int ReadAheadBytes = 16 << 10;
    private const int TotalBytes = 8 << 20;

    public static TheoryData<int> FrameSizes => [4_096, 131_000, 500_000, TotalBytes];

    [Theory]
    [MemberData(nameof(FrameSizes))]
    public void A_connection_receives_a_bounded_number_of_bytes_per_turn(int frameBytes)
    {
        var largest = LargestTurnOf(frameBytes, async channel => (await channel.ReceiveAsync())!.Dispose());
        Assert.InRange(largest, 1, TurnBytesMax + ReadAheadBytes);
    }

    [Theory]
    [MemberData(nameof(FrameSizes))]
    public void A_connection_sends_a_bounded_number_of_bytes_per_turn(int frameBytes)
    {
        var body = new BodyPool(idleBytesMax: 0).Rent(frameBytes);
        var largest = LargestTurnOf(frameBytes, channel =>
        {
            var frame = new WireWriter();
            frame.WriteBody(body);
            return channel.SendAsync(frame);
        });
        Assert.InRange(largest, 1, TurnBytesMax);
    }

    private static int LargestTurnOf(int frameBytes, Func<TcpFrameChannel, ValueTask> transferFrame)
    {
        using var socket = new ReadySocket();
        using var channel = new TcpFrameChannel(socket, new()) { Local = new("node", 1), Remote = new("client", 2) };
        channel.UseFraming(new FixedFraming(frameBytes));
        var (outer, loop) = (SynchronizationContext.Current, new ManualLoop());
        SynchronizationContext.SetSynchronizationContext(loop);
        var transfer = TransferAsync();
        var largest = socket.Bytes;
        while (loop.Turns.TryDequeue(out var turn))
        {
            socket.Bytes = 0;
            turn();
            largest = Math.Max(largest, socket.Bytes);
        }

        SynchronizationContext.SetSynchronizationContext(outer);
        Assert.True(transfer.IsCompletedSuccessfully, $"{transfer.Exception}");
        return largest;

        async Task TransferAsync()
        {
            for (var bytes = 0; bytes < TotalBytes; bytes += frameBytes)
                await transferFrame(channel);
        }
    }

    private sealed class ManualLoop : SynchronizationContext
    {
        public Queue<Action> Turns { get; } = [];

        public override void Post(SendOrPostCallback d, object? state) => Turns.Enqueue(() => d(state));
    }

    private sealed class FixedFraming(int bodyBytes) : Framing
    {
        public override int HeaderBytes => 8;

        public override int BodyBytesOf(ReadOnlySpan<byte> header) => bodyBytes;

        public override void Complete(WireWriter frame) { }
    }

    /// <summary>A socket that never waits, so that only the limit ends a turn.</summary>
    private sealed class ReadySocket : IFileTransport
    {
        public int Bytes { get; set; }

        public bool HasPeerClosed => false;

        public int UnreadBytes => int.MaxValue;

        public int Receive(Span<byte> destination)
        {
            destination.Clear();
            return Count(destination.Length);
        }

        public ValueTask WaitToReceiveAsync() => default;

        public ValueTask<int> SendAsync(ReadOnlyMemory<byte> bytes, bool hasMore) => new(Count(bytes.Length));

        public ValueTask<int> SendAsync(SafeFileHandle file, long position, int length) => new(Count(length));

        public void EndSending() { }

        public void Dispose() { }

        private int Count(int bytes)
        {
            Bytes += bytes;
            return bytes;
        }
    }
}
