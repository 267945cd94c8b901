using LogCluster.Core.Buffers;
using LogCluster.Core.Security;
using LogCluster.Core.Wire;

namespace LogCluster.Networking;

/// <summary>
/// Authenticates the peer of one accepted connection, and refuses its requests until then. Used by the receiving loop.
/// </summary>
public interface IConnectionGuard
{
    /// <summary>Anonymous until a certificate or a login names the peer.</summary>
    Caller Caller { get; }

    /// <summary>
    /// Says why the connection must be closed: its login takes too long, or its user is gone. Null if it may stay. Once a review has missed
    /// the user, no request passes any more. From any thread.
    /// </summary>
    string? Review();

    /// <summary>Runs before the first frame. Throws <see cref="IOException"/> to end the connection.</summary>
    Task OpenAsync();

    /// <summary>Looks at a frame before the protocol gets it. Null lets the frame pass. The guard never disposes the frame.</summary>
    ValueTask<GuardReply?> InspectAsync(PooledBuffer frame);
}

/// <summary>The response of a guard to a frame that it intercepts.</summary>
/// <param name="Response">Null sends nothing.</param>
/// <param name="IsLast">The connection ends after the response.</param>
public sealed record GuardReply(WireWriter? Response, bool IsLast = false);
