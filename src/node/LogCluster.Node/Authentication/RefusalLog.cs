using LogCluster.Core;
using LogCluster.Networking;
using LogCluster.Node.Logging;
using Microsoft.Extensions.Logging;

namespace LogCluster.Node.Authentication;

/// <summary>
/// Logs failed handshakes and authentication attempts, with rate limits. Failures for an existing user are limited per user, and all others
/// per address, so noise cannot hide which users are under attack. Thread-safe.
/// </summary>
internal sealed partial class RefusalLog(ILogger logger, TimeProvider time)
{
    private const int AddressesMax = 100;
    private const int LinesMax = 10;

    /// <summary>The per-user rate limiter. Attackers cannot invent existing users, so the number of keys is unlimited.</summary>
    private readonly LogRateLimiter<(string, string, string)> _ofUsers = new(int.MaxValue, LinesMax, time, (count, user) =>
        LogManyRefusals(logger, count, $"User:{user}")
    );

    private readonly LogRateLimiter<(string, string, string)> _ofAddresses = new(AddressesMax, LinesMax, time, (count, host) =>
        LogManyRefusals(logger, count, host)
    );

    public void Add(string listener, PeerAddress remote, string reason, string? knownUser)
    {
        var allowance = knownUser is null ? _ofAddresses : _ofUsers;
        if (allowance.TryTake(knownUser ?? remote.Host, (remote.Host, listener, reason)))
            LogLoginRefused(logger, remote, listener, reason);
    }

    [LoggerMessage(
        EventId = EventIds.LoginRefused,
        Level = LogLevel.Warning,
        Message = "Refused {Remote} on the listener {Listener}: {Reason}"
    )]
    private static partial void LogLoginRefused(ILogger logger, PeerAddress remote, string listener, string reason);

    [LoggerMessage(
        EventId = EventIds.ManyRefusals,
        Level = LogLevel.Warning,
        Message = "Suppressed in the last minute: {Count} more authentication failures from {Remote}"
    )]
    private static partial void LogManyRefusals(ILogger logger, long count, string remote);
}
