using System.Security.Cryptography.X509Certificates;
using LogCluster.Core.Buffers;
using LogCluster.Core.Wire;

namespace LogCluster.Networking;

/// <summary>Abstracts frame-based communication with other machines. <c>TcpNetwork</c> and the simulated network implement it.</summary>
public interface INetwork : IDialer
{
    /// <summary>Returns a view of this network whose received frames acquire their memory from this budget.</summary>
    INetwork WithReceiveBudget(MemoryBudget budget);

    /// <summary>
    /// Returns a view of this network for connections to and from controllers, which must not wait while clients keep the node busy.
    /// </summary>
    INetwork ForControllers() => this;

    /// <summary>The synchronization context of this network's event loop, or the caller's context if there is no event loop.</summary>
    SynchronizationContext LoopContext => SynchronizationContext.Current ?? new();

    /// <summary>
    /// Runs a synchronous step of several milliseconds on another thread, so that it does not block the event loop. Tasks that the step
    /// starts continue on the caller's context, which must allow concurrency. A network without an event loop only yields first.
    /// </summary>
    async Task<T> OffloadAsync<T>(Func<T> step)
    {
        await Task.Yield();
        return step();
    }

    /// <summary>
    /// Runs a step that waits for the disk on the thread pool, where it delays no event loop. A network without an event loop only yields.
    /// </summary>
    Task<T> RunBlockingAsync<T>(Func<T> step) => OffloadAsync(step);

    /// <summary>Whether this network has an event loop that supports <see cref="Watch"/>.</summary>
    bool CanWatch => false;

    /// <summary>
    /// Calls <paramref name="signalled"/> on the event loop after each signal of an eventfd, until the result is disposed. Throws
    /// <see cref="IOException"/>.
    /// </summary>
    IDisposable Watch(int descriptor, Action signalled) => throw new NotSupportedException("This network has no event loop.");

    /// <summary>Listens on an address. Throws <see cref="IOException"/> with a plain sentence if it is not available.</summary>
    IFrameListener Listen(PeerAddress address);

    /// <summary>
    /// Resolves a host to addresses in the format of <see cref="IFrameChannel.Remote"/>. The list is empty for an unknown host or on
    /// cancellation. Once a host is resolved, connections to it no longer wait for slow DNS.
    /// </summary>
    Task<IReadOnlyList<string>> AddressesOfAsync(string host, CancellationToken cancellation) =>
        Task.FromResult<IReadOnlyList<string>>([host]);
}

/// <summary>Accepts connections until disposed.</summary>
public interface IFrameListener : IDisposable
{
    /// <summary>The actual address, with the assigned port if 0 was requested.</summary>
    PeerAddress Address { get; }

    /// <summary>Accepts the next connection. Returns null once the listener is disposed.</summary>
    ValueTask<IFrameChannel?> AcceptAsync();
}

/// <summary>
/// One connection that carries frames in both directions. One reader and one writer at a time. Disposing closes the connection at once and
/// ends a pending receive or send.
/// </summary>
public interface IFrameChannel : IDisposable
{
    /// <summary>The local address that the peer connected to.</summary>
    PeerAddress Local { get; }

    PeerAddress Remote { get; }

    /// <summary>The progress of the frame that is arriving. It can be read from any thread, and may be slightly outdated.</summary>
    IncomingFrame Incoming { get; }

    /// <summary>The total number of bytes sent on this channel. Can be read from any thread.</summary>
    long SentBytes { get; }

    /// <summary>Whether the peer has closed the connection, even if unread frames remain. Can be read from any thread.</summary>
    bool HasPeerClosed { get; }

    /// <summary>Whether received bytes are waiting to be read; false if unknown. Call it between frames, from the receiver.</summary>
    bool HasUnreadBytes => false;

    /// <summary>Sets the framing of later frames. Call it between frames. The default is <see cref="Framing.Kafka"/>.</summary>
    void UseFraming(Framing framing);

    /// <summary>From the next frame on, received frames acquire their memory from this budget.</summary>
    void UseReceiveBudget(MemoryBudget budget);

    /// <summary>The verified certificate of the peer. Null without TLS, and if the peer has shown none.</summary>
    PeerCertificate? Certificate => null;

    /// <summary>
    /// Applies size and memory limits to later frames; null removes the limits. Networks that receive whole frames have no buffering to
    /// limit, and ignore this call.
    /// </summary>
    void Restrict(FrameRestriction? restriction) { }

    /// <summary>
    /// Allows or forbids received frames to exceed the memory budget, including a frame that is already waiting. Thread-safe.
    /// </summary>
    void Overdraw(bool isAllowed) { }

    /// <summary>
    /// Reads a <see cref="ProxyHeader"/> and sets <see cref="Remote"/> to the client address in it. Call it before TLS and the first frame.
    /// Throws <see cref="IOException"/>.
    /// </summary>
    Task ReceiveProxyHeaderAsync() => throw new InvalidFrameException("this network does not support the PROXY protocol");

    /// <summary>Switches to TLS before the first frame. Throws <see cref="IOException"/>.</summary>
    Task SecureAsync(TlsHandshake handshake) => throw new LoginException("This network does not support TLS.");

    /// <summary>
    /// Returns the next frame; null when the peer closed the connection. The caller disposes the buffer. Throws
    /// <see cref="InvalidFrameException"/> for an invalid size, and <see cref="IOException"/> when the connection breaks.
    /// </summary>
    ValueTask<PooledBuffer?> ReceiveAsync();

    /// <summary>
    /// Finalizes a frame according to its framing, and sends it. Takes ownership and disposes the frame after the last byte. Throws
    /// <see cref="IOException"/> when the connection breaks.
    /// </summary>
    /// <param name="hasMore">Whether another frame follows immediately, so that both may be sent together.</param>
    ValueTask SendAsync(WireWriter frame, bool hasMore = false);

    /// <summary>
    /// Half-closes the connection: the peer sees its end, but the frames that the peer has sent still arrive. Later sends are discarded.
    /// A network without half-close closes the connection. Thread-safe.
    /// </summary>
    void EndSending() => Dispose();
}

/// <summary>
/// The progress of the frame that a channel is receiving. All zero between frames, and while the channel waits for memory, as that is not
/// the peer's fault.
/// </summary>
/// <param name="HeldBytes">The memory that the frame holds.</param>
/// <param name="ReceivedBytes">The received bytes of its body.</param>
public readonly record struct IncomingFrame(int HeldBytes, int ReceivedBytes);

/// <summary>The limits for frames of a peer that has not authenticated.</summary>
/// <param name="Budget">A separate budget for all but small frames, so that unauthenticated peers cannot exhaust client memory.</param>
public sealed record FrameRestriction(int BytesMax, MemoryBudget Budget);

/// <summary>The subject and the validity period of a verified certificate.</summary>
public sealed record PeerCertificate(X500DistinguishedName Subject, DateTimeOffset NotBefore, DateTimeOffset NotAfter)
{
    public static PeerCertificate? Of(X509Certificate? certificate) =>
        certificate is X509Certificate2 shown
            ? new(shown.SubjectName, new(shown.NotBefore.ToUniversalTime()), new(shown.NotAfter.ToUniversalTime()))
            : null;
}

/// <summary>A host (name or numeric address) and a port.</summary>
public readonly record struct PeerAddress(string Host, int Port)
{
    /// <summary>Returns HOST:PORT as Kafka writes it, with IPv6 addresses in brackets.</summary>
    public override string ToString() => Host.Contains(':', StringComparison.Ordinal) ? $"[{Host}]:{Port}" : $"{Host}:{Port}";
}
