using System.Net.Security;
using LogCluster.Protocol;

namespace LogCluster.Networking;

/// <summary>
/// Opens connections to one kind of listener, with the handshake and the login that it requires. A network by itself is the dialer of
/// plain listeners. Thread-safe.
/// </summary>
public interface IDialer
{
    /// <summary><see cref="BrokerClient"/> runs this login before its first request; null for a listener without SASL.</summary>
    ILogin? Login => null;

    /// <summary>Opens a connection. Throws <see cref="IOException"/>, also when cancelled: see <see cref="ConnectFailures"/>.</summary>
    ValueTask<IFrameChannel> ConnectAsync(PeerAddress peer, CancellationToken cancellation);

    /// <summary>Yields to other work on the event loop. Call it on the loop, before an expensive step.</summary>
    Task GiveWayAsync() => Task.CompletedTask;

    /// <summary>
    /// Runs code that mostly waits for frames on the event loop of the network, where a frame needs no second thread. It starts after this
    /// call has returned, or on another thread.
    /// </summary>
    async Task RunOnLoopAsync(Func<Task> work)
    {
        await Task.Yield();
        await work();
    }
}

/// <summary>The client's side of a login. Thread-safe.</summary>
public interface ILogin
{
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
/// <param name="RunAsync">Throws <see cref="IOException"/>.</param>
public sealed record TlsHandshake(bool IsServer, Func<SslStream, Task> RunAsync)
{
    /// <summary>After the handshake of a client: true if the server may still refuse its certificate, or the lack of one.</summary>
    public Func<bool> IsUndecided { get; init; } = () => false;
}

/// <summary>A handshake or authentication was refused, by either side. The message says why, and has no secret in it.</summary>
public sealed class LoginException(string message, Exception? cause = null) : IOException(message, cause)
{
    /// <summary>For a wrong password: the name that the client gave, and whether such a user exists.</summary>
    public (string User, bool IsKnown)? Guess { get; init; }
}
