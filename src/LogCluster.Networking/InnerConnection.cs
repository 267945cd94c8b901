using LogCluster.Core.Buffers;
using LogCluster.Core.Security;
using LogCluster.Core.Waiting;
using LogCluster.Core.Wire;
using Microsoft.Extensions.Logging.Abstractions;

namespace LogCluster.Networking;

/// <summary>
/// A <see cref="Networking.Connection"/> without a socket, for a caller that is already logged in, such as over HTTP. Its owner hands
/// frames to a session itself, and takes those that the session pushes. Thread-safe.
/// </summary>
public sealed class InnerConnection : IFrameChannel, IRequestProcessor
{
    /// <summary>The name of its listener, which no configured one can have.</summary>
    public const string Listener = "";

    private readonly TaskCompletionSource<PooledBuffer?> _ended = new(TaskCreationOptions.RunContinuationsAsynchronously);

    public InnerConnection(Caller caller, ConnectionLimits limits, TimeProvider time, Action<Exception> fail)
    {
        Remote = new(caller.Host, 0);
        Connection = new(Listener, this, this, limits, time, NullLogger.Instance, fail) { Caller = caller };
        _ = Connection.RunAsync();
    }

    public Connection Connection { get; }

    /// <summary>The bytes of each push. It closes with the connection.</summary>
    public Mailbox<byte[]> Pushed { get; } = new();

    public PeerAddress Remote { get; }

    PeerAddress IFrameChannel.Local => Remote;

    IncomingFrame IFrameChannel.Incoming => default;

    long IFrameChannel.SentBytes => 0;

    bool IFrameChannel.HasPeerClosed => _ended.Task.IsCompleted;

    public void Dispose()
    {
        _ended.TrySetResult(null);
        Pushed.Close();
    }

    void IFrameChannel.UseFraming(Framing framing) { }

    void IFrameChannel.UseReceiveBudget(MemoryBudget budget) { }

    ValueTask<PooledBuffer?> IFrameChannel.ReceiveAsync() => new(_ended.Task);

    ValueTask IFrameChannel.SendAsync(WireWriter frame, bool hasMore)
    {
        using (frame)
            Pushed.TryPost(frame.WrittenSpan.ToArray());
        return default;
    }

    RequestRun IRequestProcessor.Start(PooledBuffer frame, Connection connection) =>
        throw new InvalidFrameException("An inner connection receives no frames.");
}
