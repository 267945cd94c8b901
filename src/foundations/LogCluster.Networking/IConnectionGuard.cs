using LogCluster.Core.Buffers;
using LogCluster.Core.Security;
using LogCluster.Core.Wire;

namespace LogCluster.Networking;

/// <summary>
/// Authenticates the peer of one accepted connection, and refuses its requests until then. Used by the receiving loop.
/// </summary>
public interface IConnectionGuard
{
    /// <summary>The peer's identity, which is anonymous until a certificate or authentication establishes it.</summary>
    Caller Caller { get; }

    /// <summary>
    /// Returns why the connection must close, such as an authentication timeout or a deleted user; otherwise null. Once the user is found
    /// to be deleted, all requests are rejected. Thread-safe.
    /// </summary>
    string? Review();

    /// <summary>
    /// Prepares the connection before its first frame, including any TLS handshake. Throws <see cref="IOException"/> to end the connection.
    /// </summary>
    Task OpenAsync();

    /// <summary>Looks at a frame before the protocol gets it. Null lets the frame pass. The guard never disposes the frame.</summary>
    ValueTask<GuardReply?> InspectAsync(PooledBuffer frame);

    /// <summary>Whether the peer is authenticated, and <c>Review</c> has not revoked its session.</summary>
    bool IsAdmitted { get; }

    /// <summary>
    /// Authenticates the client of an <see cref="ISessionProtocol"/>. The same user may repeat it, to prolong its session.
    /// </summary>
    /// <param name="secret">A password, or a token of OAuth.</param>
    Task<LoginOutcome> LogInAsync(string user, string secret);
}

/// <summary>How a login with a name and a secret has ended.</summary>
public enum LoginOutcome
{
    Admitted,
    Refused,

    /// <summary>The client's address has guessed too often, so it must not learn whether its secret is right.</summary>
    Withheld,

    /// <summary>The listener has no users, so nothing was checked.</summary>
    NotRequired,
}

/// <summary>The response of a guard to a frame that it intercepts.</summary>
/// <param name="Response">Null sends nothing.</param>
/// <param name="IsLast">The connection ends after the response.</param>
public sealed record GuardReply(WireWriter? Response, bool IsLast = false);
