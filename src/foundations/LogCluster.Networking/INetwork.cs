using System.Security.Cryptography.X509Certificates;
using LogCluster.Core.Buffers;
using LogCluster.Core.Wire;

namespace LogCluster.Networking;

/// <summary>
/// The seam to other machines, which carries frames instead of bytes: <c>TcpNetwork</c>, or the network of the simulator.
/// </summary>
public interface INetwork : IDialer
{
    /// <summary>Returns a view of this network whose received frames acquire their memory from this budget.</summary>
    INetwork WithReceiveBudget(MemoryBudget budget);

    /// <summary>
    /// Returns a view of this network for connections to and from controllers, which must not wait while clients keep the node busy.
    /// </summary>
    INetwork ForControllers() => this;

    /// <summary>Runs work where the connections of this network run. Without an event loop that is the caller's context.</summary>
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

    /// <summary>Listens on an address. Throws <see cref="IOException"/> with a plain sentence if it is not available.</summary>
    IFrameListener Listen(PeerAddress address);

    /// <summary>
    /// The addresses of a host, spelled as in <see cref="IFrameChannel.Remote"/>; none if it is unknown, or the caller stops waiting. Once
    /// a host has addresses, connections to it no longer wait for a slow name server.
    /// </summary>
    Task<IReadOnlyList<string>> AddressesOfAsync(string host, CancellationToken cancellation) =>
        Task.FromResult<IReadOnlyList<string>>([host]);
}

/// <summary>Accepts connections until disposed.</summary>
public interface IFrameListener : IDisposable
{
    /// <summary>The actual address, with the assigned port if 0 was requested.</summary>
    PeerAddress Address { get; }

    /// <summary>The next connection; null when the listener was disposed.</summary>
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

    /// <summary>The sent bytes of all frames. Can be read from any thread.</summary>
    long SentBytes { get; }

    /// <summary>True when the peer has closed the connection, also while frames of it are unread. Can be read from any thread.</summary>
    bool HasPeerClosed { get; }

    /// <summary>Whether received bytes are waiting to be read; false if unknown. Call it between frames, from the receiver.</summary>
    bool HasUnreadBytes => false;

    /// <summary>Sets the framing of later frames. Call it between frames. The default is <see cref="Framing.Kafka"/>.</summary>
    void UseFraming(Framing framing);

    /// <summary>From the next frame on, received frames acquire their memory from this budget.</summary>
    void UseReceiveBudget(MemoryBudget budget);

    /// <summary>The verified certificate of the peer. Null without TLS, and if the peer has shown none.</summary>
    PeerCertificate? Certificate => null;

    /// <summary>Limits the next frames, until a call with null. A network that gets its frames whole has no memory to protect.</summary>
    void Restrict(FrameRestriction? restriction) { }

    /// <summary>
    /// Allows or forbids received frames to exceed the memory budget, including a frame that is already waiting. Thread-safe.
    /// </summary>
    void Overdraw(bool isAllowed) { }

    /// <summary>
    /// Reads a <see cref="ProxyHeader"/> before TLS and frames, whose client becomes <see cref="Remote"/>. Throws
    /// <see cref="IOException"/>.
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
    /// Completes a frame by its framing, and sends it. Takes ownership and disposes the frame after the last byte. Throws
    /// <see cref="IOException"/> when the connection breaks.
    /// </summary>
    /// <param name="hasMore">The caller sends another frame right away, so this one may wait and leave with it.</param>
    ValueTask SendAsync(WireWriter frame, bool hasMore = false);
}

/// <summary>
/// The progress of the frame that a channel is receiving. All zero between frames, and while the channel waits for memory, as that is not
/// the peer's fault.
/// </summary>
/// <param name="HeldBytes">The memory that the frame holds.</param>
/// <param name="ReceivedBytes">The received bytes of its body.</param>
public readonly record struct IncomingFrame(int HeldBytes, int ReceivedBytes);

/// <summary>The limits for frames of a peer that has not authenticated.</summary>
/// <param name="Budget">For all but small frames, so that strangers cannot take the memory of clients.</param>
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
