namespace LogCluster.Networking.Tcp;

/// <summary>
/// The base class for streams that an <c>SslStream</c> wraps. Subclasses override the memory-based <c>ReadAsync</c> and <c>WriteAsync</c>.
/// </summary>
public abstract class DuplexStream : Stream
{
    public override bool CanRead => true;

    public override bool CanWrite => true;

    public override bool CanSeek => false;

    public override long Length => throw new NotSupportedException();

    public override long Position
    {
        get => throw new NotSupportedException();
        set => throw new NotSupportedException();
    }

    public override void Flush() { }

    public override Task FlushAsync(CancellationToken cancellationToken) => Task.CompletedTask;

    public override int Read(byte[] buffer, int offset, int count) => throw new NotSupportedException();

    /// <summary>Writes without waiting. Only the alert after a failed handshake is written this way.</summary>
    public override void Write(byte[] buffer, int offset, int count) => _ = WriteAsync(buffer.AsSpan(offset, count).ToArray()).AsTask();

    public override long Seek(long offset, SeekOrigin origin) => throw new NotSupportedException();

    public override void SetLength(long value) => throw new NotSupportedException();
}
