using LogCluster.Core;
using LogCluster.Core.Security;
using LogCluster.Node.Authorization;
using Microsoft.Extensions.Logging;

namespace LogCluster.Node.Quotas;

/// <summary>Logs which clients are throttled: each at most once per period, and only a limited number of them. Thread-safe.</summary>
public sealed partial class ThrottleLog(ILogger logger, TimeProvider time)
{
    private const long PeriodMs = 10 * TimeSpan.MillisecondsPerMinute;
    private const int ClientsMax = 100;

    private readonly HashSet<(string User, string? ClientId, string Quota)> _logged = [];
    private long _period;

    public void Report(in Client client, string quota)
    {
        lock (_logged)
        {
            var period = time.MonotonicMs() / PeriodMs;
            if (period != _period)
                _logged.Clear();
            _period = period;
            if (_logged.Count == ClientsMax)
                return;
            if (!_logged.Add((client.Caller.Principal.Name, client.ClientId, quota)))
                return;
        }

        LogClientThrottled(
            Excerpt.Of(client.Connection.Activity.Name ?? client.ClientId ?? ""),
            client.Caller.Principal,
            client.Caller.Host,
            quota
        );
    }

    [LoggerMessage(
        EventId = EventIds.ClientThrottled,
        Level = LogLevel.Information,
        Message = "Throttling the client {Names} of {Principal} at {Host}, because it exceeds its {Keys} quota; see logctl clients list"
    )]
    private partial void LogClientThrottled(string names, Principal principal, string host, string keys);
}
