using LogCluster.Core.Security;
using LogCluster.Node.Authorization;

namespace LogCluster.Node.Quotas;

/// <summary>
/// Charges one request's processing time to its client's quota (KIP-124). A throttled client receives its response immediately, with the
/// throttle time (KIP-219). <see cref="ChargeTime"/> may run concurrently with <see cref="Complete"/>.
/// </summary>
public sealed class RequestUsage
{
    /// <summary>One percent of a second.</summary>
    internal const double TicksPerPercent = TimeSpan.TicksPerSecond / 100.0;

    private readonly ClientQuotas _quotas;
    private readonly Client _client;
    private readonly Quota? _timeQuota;
    private readonly long _startedAt;

    internal RequestUsage(ClientQuotas quotas, Client client, Quota? timePercent)
    {
        _quotas = quotas;
        _client = client;
        _startedAt = quotas.Time.GetTimestamp();
        if (timePercent is not { } percent)
            return;
        _timeQuota = percent with { Rate = percent.Rate * TicksPerPercent };
        // At most one sample, as in Kafka: a pause of the process must not end the session of a group member.
        quotas.Pause(client, QuotaKeys.RequestTime, Math.Min(quotas.Charge(_timeQuota.Value, client.Entity, amount: 0), quotas.SampleMs));
    }

    /// <summary>
    /// Charges the time until the request completed or first waited. The throttle applies to the next request, because this response may
    /// already be written.
    /// </summary>
    public void ChargeTime() => Charge(_quotas.Time.GetElapsedTime(_startedAt));

    /// <summary>Charges work that the request causes after its first wait, on another thread or another node.</summary>
    public void Charge(TimeSpan work)
    {
        if (_timeQuota is { } quota)
            _quotas.Charge(quota, _client.Entity, work.Ticks);
    }

    /// <summary>Returns the throttle time in milliseconds that applies after this response, across all of the client's quotas.</summary>
    /// <param name="mutationPauseMs">The pause that the controller demands for the partitions that the request created or deleted.</param>
    public int Complete(int mutationPauseMs)
    {
        _quotas.Pause(_client, QuotaKeys.Mutations, mutationPauseMs);
        return (int)Math.Ceiling(_client.Connection.Mute.Left.TotalMilliseconds);
    }
}
