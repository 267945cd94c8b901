using System.Net.Sockets;
using LogCluster.Networking;

namespace LogCluster.Admin.Connections;

/// <summary>Thrown when no bootstrap broker responds. The failure may be transient.</summary>
/// <param name="faults">The connection error for each address.</param>
public sealed class NoBrokerException(IReadOnlyList<IOException> faults, AdminFault kind = AdminFault.Other)
    : AdminException(
        (faults.All(fault => fault is LoginException) ? "" : "No broker responds: ")
            + $"{string.Join("; ", faults.Select(fault => fault.Message.TrimEnd('.')))}.",
        kind
    )
{
    /// <summary>
    /// Whether a broker responded, but the handshake or authentication failed. Other clients may still be able to connect.
    /// </summary>
    public bool IsLoginRefused { get; } = faults.Any(fault => fault is LoginException);

    /// <summary>
    /// Whether every address failed to resolve or refused the connection. With other errors, the brokers may still be running.
    /// </summary>
    public bool HasNoListener { get; } =
        faults.All(fault =>
            fault.InnerException
                is SocketException { SocketErrorCode: SocketError.ConnectionRefused or SocketError.HostNotFound or SocketError.NoData }
        );
}
