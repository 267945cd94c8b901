using LogCluster.Core.Security;
using LogCluster.Networking;
using LogCluster.Protocol;

namespace LogCluster.Node.Quotas;

/// <summary>
/// Charges one request to the quotas of its client. A client above a quota gets its response at once, with the time to pause, and its
/// connection is muted for that time (KIP-219). <see cref="ChargeTime"/> may run beside the other methods.
/// </summary>
public sealed class RequestUsage
{
    /// <summary>One percent of a second.</summary>
    private const double TicksPerPercent = TimeSpan.TicksPerSecond / 100.0;

    private readonly ClientQuotas _quotas;
    private readonly QuotaEntity _client;
    private readonly Connection _connection;
    private readonly Quota? _timeQuota;
    private readonly long _startedAt;

    public RequestUsage(ClientQuotas quotas, QuotaEntity client, Connection connection)
    {
        (_quotas, _client, _connection, _startedAt) = (quotas, client, connection, quotas.Time.GetTimestamp());
        if (quotas.Image.For(client, QuotaKeys.RequestTime) is not { } percent)
            return;
        _timeQuota = percent with { Rate = percent.Rate * TicksPerPercent };
        // At most one sample, as in Kafka: a pause of the process must not end the session of a group member.
        Pause(QuotaKeys.RequestTime, Math.Min(quotas.Charge(_timeQuota.Value, client, amount: 0), quotas.SampleMs));
    }

    /// <summary>A sample's worth, so that a consumer gets an even flow instead of a large response and a long pause.</summary>
    public int FetchBytesMax =>
        _quotas.Image.For(_client, QuotaKeys.Consume) is { } quota
            ? (int)Math.Clamp(quota.Rate * _quotas.SampleMs / 1_000, 1, int.MaxValue)
            : int.MaxValue;

    /// <summary>True while the client is above its quota for reading, through whichever connection.</summary>
    public bool HasFetchDebt =>
        _quotas.Image.For(_client, QuotaKeys.Consume) is { } quota && _quotas.Charge(quota, _client, amount: 0) >= 1;

    public void ChargeBytes(string key, long bytes)
    {
        if (_quotas.Image.For(_client, key) is { } quota)
            Pause(key, _quotas.Charge(quota, _client, bytes));
    }

    /// <summary>
    /// The request has ended, or waits for the first time. The next request pays for it, as the response may be written already.
    /// </summary>
    public void ChargeTime()
    {
        if (_timeQuota is { } quota)
            _quotas.Charge(quota, _client, _quotas.Time.GetElapsedTime(_startedAt).Ticks);
    }

    /// <summary>Sets the throttle time. A response of the controller brings the pause for its mutations.</summary>
    public void Complete(IThrottledResponse response)
    {
        Pause(QuotaKeys.Mutations, response.ThrottleTimeMs);
        response.ThrottleTimeMs = (int)Math.Ceiling(_connection.Mute.Left.TotalMilliseconds);
    }

    private void Pause(string key, double pauseMs)
    {
        if (pauseMs < 1)
            return;
        pauseMs = Math.Min(pauseMs, int.MaxValue);
        _connection.Mute.Extend(TimeSpan.FromMilliseconds(pauseMs));
        _quotas.Metrics?.Throttled(key, pauseMs);
    }
}
