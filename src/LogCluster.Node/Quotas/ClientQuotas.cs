using LogCluster.Core.Security;
using LogCluster.Metadata.Images;
using LogCluster.Networking;
using LogCluster.Node.Controllers;
using LogCluster.Node.Runtime;
using LogCluster.Node.Settings;

namespace LogCluster.Node.Quotas;

/// <summary>
/// Measures what the clients of this broker use of their quotas (KIP-13, KIP-124, KIP-612). Only clients with a quota take its lock.
/// Thread-safe.
/// </summary>
public sealed class ClientQuotas : IConnectionRates
{
    private readonly Lock _lock = new();
    private readonly MetadataCache _metadata;
    private readonly LiveConfig _live;
    private readonly QuotaAccounts<SampledRate> _accounts;
    private readonly SampledRate _connections;

    public ClientQuotas(MetadataCache metadata, LiveConfig live, TimeProvider time, QuotaMetrics? metrics)
    {
        (_metadata, _live, Time, Metrics) = (metadata, live, time, metrics);
        var samples = live.Current.Int("quota.window.num");
        SampleMs = live.Current.Int("quota.window.size.seconds") * 1_000L;
        _accounts = new(() => new(samples, SampleMs), (rate, nowMs) => rate.IsIdle(nowMs));
        _connections = new(samples, SampleMs);
    }

    public QuotaImage Image => _metadata.Current.Quotas;

    public TimeProvider Time { get; }

    public QuotaMetrics? Metrics { get; }

    public long SampleMs { get; }

    public long NowMs => (long)Time.GetElapsedTime(0).TotalMilliseconds;

    /// <summary>Adds to a client's use, and returns how many ms it must pause.</summary>
    public double Charge(Quota quota, QuotaEntity client, long amount)
    {
        lock (_lock)
        {
            var nowMs = NowMs;
            var rate = _accounts.Open(quota, client, nowMs);
            rate.Record(amount, nowMs);
            return rate.ExcessMs(quota.Rate, nowMs);
        }
    }

    public (string? Refusal, TimeSpan Pause) Admit(string address)
    {
        var client = new QuotaEntity(Ip: address);
        var (ofAddress, ofAll) = (
            Image.IsEmpty ? null : Image.For(client, QuotaKeys.Connections),
            _live.Current.Int("max.connection.creation.rate")
        );
        if (ofAddress is null && ofAll == int.MaxValue)
            return default;
        lock (_lock)
        {
            var nowMs = NowMs;
            if (ofAddress is { } quota)
            {
                // A refused connection does not count, or a client that retries would never get in, and would hold up all others.
                var rate = _accounts.Open(quota, client, nowMs);
                if (rate.ExcessMs(quota.Rate, nowMs, further: 1) > 0)
                {
                    Metrics?.Throttled(QuotaKeys.Connections, pauseMs: 0);
                    return ($"its address has exceeded its {QuotaKeys.Connections}", TimeSpan.Zero);
                }

                rate.Record(1, nowMs);
            }

            _connections.Record(1, nowMs);
            var pauseMs = Math.Min(_connections.ExcessMs(ofAll, nowMs), SampleMs);
            if (pauseMs > 0)
                Metrics?.Throttled(QuotaKeys.Connections, pauseMs);
            return (null, TimeSpan.FromMilliseconds(pauseMs));
        }
    }
}
