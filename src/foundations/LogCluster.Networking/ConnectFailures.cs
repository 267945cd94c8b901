using System.Net.Sockets;

namespace LogCluster.Networking;

/// <summary>Creates and classifies connection failure exceptions for all network implementations.</summary>
public static class ConnectFailures
{
    /// <summary>Creates the exception for a failed connection attempt.</summary>
    /// <param name="cause">A <see cref="SocketException"/>, or a cancellation caused by the caller's timeout.</param>
    public static IOException Of(PeerAddress peer, Exception cause) =>
        new($"Cannot connect to {peer}: {(cause is OperationCanceledException ? "No response in time" : cause.Message)}.", cause);

    /// <summary>
    /// Returns whether the host actively refused the connection. Timeouts and DNS failures do not count, because they prove nothing about
    /// the peer.
    /// </summary>
    public static bool IsRefusal(Exception failure) =>
        failure.GetBaseException() is SocketException { SocketErrorCode: SocketError.ConnectionRefused };
}
