using System.Buffers;
using System.IO.Pipelines;
using LogCluster.Core.Buffers;
using LogCluster.Core.Wire;
using LogCluster.Networking;
using Microsoft.AspNetCore.Connections;
using Microsoft.AspNetCore.Connections.Features;

namespace LogCluster.Http;

/// <summary>Relays the bytes of one HTTP/2 connection between the node's network layer and Kestrel. Either side may close it.</summary>
internal sealed class Http2Connection : DefaultConnectionContext, IFrameSession, IMemoryPoolFeature
{
    /// <summary>The estimated memory of Kestrel's state for a connection, with its header compression tables.</summary>
    private const int OverheadBytes = 32 << 10;

    private readonly Connection _connection;
    private readonly Http2Memory _memory;
    private readonly Pipe _input;
    private readonly Pipe _output;

    public Http2Connection(Connection connection, MemoryBudget pool)
    {
        (_connection, _memory) = (connection, new(connection, pool));
        // Both readers only copy bytes, so they run on the writer's thread.
        var options = new PipeOptions(_memory, readerScheduler: PipeScheduler.Inline, useSynchronizationContext: false);
        (_input, _output) = (new(options), new(options));
        Transport = new Pipes(_input.Reader, _output.Writer);
        Features.Set(connection);
        Features.Set(_memory);
        Features.Set<IMemoryPoolFeature>(this);
        _memory.Add(OverheadBytes);
        _ = SendAsync();
    }

    public static Framing Framing { get; } = new Http2Framing();

    public MemoryPool<byte> MemoryPool => _memory;

    public async ValueTask ReceiveAsync(ReadOnlyMemory<byte> frame)
    {
        try
        {
            await _input.Writer.WriteAsync(frame, _connection.Closing);
        }
        catch (OperationCanceledException e)
        {
            throw new IOException("The connection was closed.", e);
        }
    }

    public void OnEnded() => _input.Writer.Complete();

    public override void Abort(ConnectionAbortedException abortReason) => _connection.Dispose();

    /// <summary>Called by Kestrel after its last frame. The connection closes once that frame is sent.</summary>
    public override async ValueTask DisposeAsync()
    {
        await _input.Reader.CompleteAsync();
        await _output.Writer.CompleteAsync();
        _memory.Dispose();
        await base.DisposeAsync();
    }

    private async Task SendAsync()
    {
        try
        {
            for (var isOpen = true; isOpen; )
            {
                var read = await _output.Reader.ReadAsync();
                var bytes = new WireWriter((int)read.Buffer.Length);
                foreach (var segment in read.Buffer)
                    bytes.WriteRaw(segment.Span);
                _output.Reader.AdvanceTo(read.Buffer.End);
                isOpen = await _connection.PushAsync(bytes) && !read.IsCompleted;
            }
        }
        finally
        {
            await _output.Reader.CompleteAsync();
            _connection.Dispose();
        }
    }

    private sealed record Pipes(PipeReader Input, PipeWriter Output) : IDuplexPipe;

    /// <summary>Splits the input into the connection preface and frames (RFC 9113, sections 3.4 and 4.1).</summary>
    private sealed class Http2Framing : Framing
    {
        private const int PrefaceBytes = 24;

        /// <summary>The default of SETTINGS_MAX_FRAME_SIZE, which the server does not raise.</summary>
        private const int BodyBytesMax = 16 << 10;

        public override int HeaderBytes => 9;

        public override int BodyBytesOf(ReadOnlySpan<byte> header) =>
            header.StartsWith("PRI"u8) ? PrefaceBytes - HeaderBytes
            : ((header[0] << 16) | (header[1] << 8) | header[2]) is <= BodyBytesMax and var length ? length
            : throw new InvalidFrameException("The client does not use HTTP/2, but this port serves gRPC.");

        public override void Complete(WireWriter frame) { }
    }
}
