using System.Net.Sockets;

namespace LogCluster.Networking;

/// <summary>How every network reports that it could not connect.</summary>
public static class ConnectFailures
{
    /// <summary>Creates the exception for a failed connection attempt.</summary>
    /// <param name="cause">A <see cref="SocketException"/>, or the cancellation by a caller that has waited long enough.</param>
    public static IOException Of(PeerAddress peer, Exception cause) =>
        new($"Cannot connect to {peer}: {(cause is OperationCanceledException ? "No response in time" : cause.Message)}.", cause);

    /// <summary>True if a machine responded that nothing listens there. Silence, or an unknown name, says nothing about the peer.</summary>
    public static bool IsRefusal(Exception failure) =>
        failure.GetBaseException() is SocketException { SocketErrorCode: SocketError.ConnectionRefused };
}
