using System.Diagnostics.Metrics;
using LogCluster.Core.Security;

namespace LogCluster.Node.Quotas;

/// <summary>
/// Metrics for the frequency and duration of quota throttling. They have no client label; see <see cref="ThrottleLog"/>.
/// Thread-safe.
/// </summary>
public sealed class QuotaMetrics
{
    private readonly Counter<long> _throttles;
    private readonly Counter<double> _time;

    public QuotaMetrics(Meter meter)
    {
        _throttles = meter.CreateCounter<long>("logcluster.quota.throttles", null, "Requests and new connections that exceeded a quota.");
        _time = meter.CreateCounter<double>("logcluster.quota.throttle.time", "s", "Total time for which quotas throttled clients.");
        foreach (var key in QuotaKeys.All)
            Throttled(key, pauseMs: 0, count: 0);
        Refusals = meter.CreateCounter<long>("logcluster.quota.refusals", null, "Resource creations that a tenant limit rejected.");
        foreach (var key in LimitKeys.All)
            Refusals.Add(0, new KeyValuePair<string, object?>("quota", key));
    }

    /// <summary>Counts the creations that tenant limits rejected, labeled with the limit's key.</summary>
    public Counter<long> Refusals { get; }

    public void Throttled(string key, double pauseMs, int count = 1)
    {
        var label = new KeyValuePair<string, object?>("quota", key);
        _throttles.Add(count, label);
        _time.Add(pauseMs / 1_000, label);
    }
}
