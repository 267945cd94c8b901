using LogCluster.Core.Buffers;
using LogCluster.Core.Security;
using LogCluster.Core.Wire;
using Microsoft.Extensions.Logging.Abstractions;

namespace LogCluster.Networking;

/// <summary>
/// A <see cref="Networking.Connection"/> without a socket, for a caller that is already authenticated, such as over HTTP. It carries no
/// frames, but quotas can mute it like any other. Thread-safe.
/// </summary>
public sealed class InnerConnection : IFrameChannel, IRequestProcessor
{
    /// <summary>The listener name of socketless connections. No configured listener can have this name.</summary>
    private const string Listener = "";

    private readonly TaskCompletionSource<PooledBuffer?> _ended = new(TaskCreationOptions.RunContinuationsAsynchronously);

    public InnerConnection(Caller caller, ConnectionLimits limits, TimeProvider time, Action<Exception> fail)
    {
        Remote = new(caller.Host, 0);
        Connection = new(Listener, this, this, limits, time, NullLogger.Instance, fail) { Caller = caller };
        _ = Connection.RunAsync();
    }

    public Connection Connection { get; }

    public PeerAddress Remote { get; }

    PeerAddress IFrameChannel.Local => Remote;

    IncomingFrame IFrameChannel.Incoming => default;

    long IFrameChannel.SentBytes => 0;

    bool IFrameChannel.HasPeerClosed => _ended.Task.IsCompleted;

    public void Dispose() => _ended.TrySetResult(null);

    void IFrameChannel.UseFraming(Framing framing) { }

    void IFrameChannel.UseReceiveBudget(MemoryBudget budget) { }

    ValueTask<PooledBuffer?> IFrameChannel.ReceiveAsync() => new(_ended.Task);

    ValueTask IFrameChannel.SendAsync(WireWriter frame, bool hasMore) =>
        throw new InvalidOperationException("An inner connection sends no frames.");

    RequestRun IRequestProcessor.Start(PooledBuffer frame, Connection connection) =>
        throw new InvalidFrameException("An inner connection receives no frames.");
}
