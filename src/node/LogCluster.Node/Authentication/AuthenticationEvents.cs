using LogCluster.Core;
using LogCluster.Node.Logging;
using Microsoft.Extensions.Logging;

namespace LogCluster.Node.Authentication;

/// <summary>The log lines about authentication and certificates.</summary>
internal static partial class AuthenticationEvents
{
    [LoggerMessage(
        EventId = EventIds.OwnLoginFailed,
        Level = LogLevel.Warning,
        Message = "Cannot use the listener {Listener} of another node: {Reason}"
    )]
    public static partial void LogOwnLoginFailed(this ILogger logger, string listener, string reason);

    [LoggerMessage(
        EventId = EventIds.ListenersOpen,
        Level = LogLevel.Warning,
        Message = "Clients can connect without authentication on {Listeners}; see logctl security init"
    )]
    public static partial void LogListenersOpen(this ILogger logger, string listeners);

    [LoggerMessage(
        EventId = EventIds.CertificatesReloaded,
        Level = LogLevel.Information,
        Message = "The listener {Listener} reloaded its certificates for new connections"
    )]
    public static partial void LogCertificatesReloaded(this ILogger logger, string listener);

    [LoggerMessage(
        EventId = EventIds.CertificatesKept,
        Level = LogLevel.Warning,
        Message = "The listener {Listener} could not reload its certificates, and keeps the previous ones: {Reason}"
    )]
    public static partial void LogCertificatesKept(this ILogger logger, string listener, string reason);

    [LoggerMessage(
        EventId = EventIds.CertificateExpired,
        Level = LogLevel.Warning,
        Message = "The certificate of the listener {Listener} expired {Duration} ago, so clients will reject it"
    )]
    public static partial void LogCertificateExpired(this ILogger logger, string listener, Duration duration);
}
