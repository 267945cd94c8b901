using System.Net.Security;
using LogCluster.Protocol;

namespace LogCluster.Networking;

/// <summary>
/// Opens connections to one kind of listener, with the required TLS handshake and authentication. For plaintext listeners, the network
/// itself is the dialer. Thread-safe.
/// </summary>
public interface IDialer
{
    /// <summary>
    /// The authentication that <see cref="BrokerClient"/> performs before its first request; null for a listener without SASL.
    /// </summary>
    ILogin? Login => null;

    /// <summary>Opens a connection. Throws <see cref="IOException"/>, also when cancelled: see <see cref="ConnectFailures"/>.</summary>
    ValueTask<IFrameChannel> ConnectAsync(PeerAddress peer, CancellationToken cancellation);

    /// <summary>Yields to other work on the event loop. Call it on the loop, before an expensive step.</summary>
    Task GiveWayAsync() => Task.CompletedTask;

    /// <summary>
    /// Runs network-bound work on the event loop, which avoids a thread switch per frame. The work never starts inline in this call.
    /// </summary>
    async Task RunOnLoopAsync(Func<Task> work)
    {
        await Task.Yield();
        await work();
    }
}

/// <summary>Performs the client side of SASL authentication. Thread-safe.</summary>
public interface ILogin
{
    /// <summary>
    /// Obtains credentials from a third party before each authentication, outside the connection timeout. It never throws;
    /// <see cref="RunAsync"/> reports a failure.
    /// </summary>
    Task PrepareAsync();

    /// <summary>
    /// Authenticates the connection, and returns the session lifetime; null for no limit (KIP-368). Throws <see cref="IOException"/>.
    /// </summary>
    Task<TimeSpan?> RunAsync(ILoginCalls connection);
}

/// <summary>Exclusive access to a connection during authentication.</summary>
public interface ILoginCalls
{
    PeerAddress Remote { get; }

    /// <summary>Sends one request of the login, and returns its response. Throws <see cref="IOException"/>.</summary>
    Task<BrokerResponse<TResponse>> SendAsync<TRequest, TResponse>(IRequest<TRequest, TResponse> request, short version)
        where TRequest : IRequest<TRequest, TResponse>
        where TResponse : IMessage<TResponse>;
}

/// <summary>One side of a TLS handshake.</summary>
/// <param name="RunAsync">Performs the handshake on a stream. Throws <see cref="IOException"/> on failure.</param>
public sealed record TlsHandshake(bool IsServer, Func<SslStream, Task> RunAsync)
{
    /// <summary>
    /// Returns whether the server may still reject this client's certificate, or its absence, after the client has completed the handshake.
    /// </summary>
    public Func<bool> IsUndecided { get; init; } = () => false;
}

/// <summary>Thrown when either side rejects a handshake or authentication. The message gives the reason and contains no secrets.</summary>
public sealed class LoginException(string message, Exception? cause = null) : IOException(message, cause)
{
    /// <summary>The user name of a failed password attempt, and whether that user exists; null for other failures.</summary>
    public (string User, bool IsKnown)? Guess { get; init; }

    /// <summary>Whether the peer closed the connection during the handshake, as a load balancer without a live server also does.</summary>
    public bool IsUnanswered { get; init; }
}
