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
    /// Returns why the connection must close, such as an authentication timeout or a revoked credential; otherwise null. Once the
    /// credential is found to be changed or deleted, all requests are rejected. Thread-safe.
    /// </summary>
    string? Review();

    /// <summary>
    /// Prepares the connection before its first frame, including any TLS handshake. Throws <see cref="IOException"/> to end the connection.
    /// </summary>
    /// <param name="frameBytesMin">Raises the frame size limit before authentication; 0 retains the listener's limit.</param>
    /// <param name="applicationProtocol">See <see cref="ISessionProtocol.ApplicationProtocol"/>.</param>
    Task OpenAsync(int frameBytesMin = 0, string? applicationProtocol = null);

    /// <summary>
    /// Inspects a frame before the protocol handles it. Returns a reply to intercept the frame, or null to allow it. Never disposes the
    /// frame.
    /// </summary>
    ValueTask<GuardReply?> InspectAsync(PooledBuffer frame);

    /// <summary>Whether the peer is authenticated, and <c>Review</c> has not revoked its session.</summary>
    bool IsAdmitted { get; }

    /// <summary>
    /// Authenticates the client of an <see cref="ISessionProtocol"/>. The same user may re-authenticate to extend the session.
    /// </summary>
    /// <param name="secret">A password or an OAuth token.</param>
    Task<LoginOutcome> LogInAsync(string user, string secret);

    /// <summary>Verifies a signed request. The first call authenticates the connection, and later calls must use the same key.</summary>
    /// <param name="isSignedWith">Returns whether the request's signature was computed with a secret.</param>
    ValueTask<LoginOutcome> VerifySignatureAsync(string accessKey, Func<string, bool> isSignedWith);
}

/// <summary>The result of authenticating with a user name and a secret.</summary>
public enum LoginOutcome
{
    Admitted,
    Refused,

    /// <summary>The result is withheld, because the client's address has made too many failed attempts.</summary>
    Withheld,

    /// <summary>The listener has no users, so nothing was checked.</summary>
    NotRequired,
}

/// <summary>The response of a guard to a frame that it intercepts.</summary>
/// <param name="Response">Null sends nothing.</param>
/// <param name="IsLast">The connection ends after the response.</param>
public sealed record GuardReply(WireWriter? Response, bool IsLast = false);
