using LogCluster.Core;
using LogCluster.Core.Security;
using LogCluster.Metadata.Configuration;
using LogCluster.Metadata.Images;

namespace LogCluster.Metadata.Controllers;

/// <summary>
/// Limits the rate at which a client creates and deletes partitions (KIP-599), with a token bucket that holds one quota window. A single
/// topic may overdraw the bucket, so no topic is too large. This state is not persisted. The active controller uses it, as does a node that
/// creates topics for clients with its own identity. Not thread-safe.
/// </summary>
/// <param name="present">Returns the current metadata, settings and monotonic time.</param>
public sealed class MutationQuotas(Func<(MetadataImage Image, NodeConfig Config, long MonotonicMs)> present)
{
    private readonly QuotaAccounts<MutationAllowance.Account> _accounts = new(
        () => new(),
        (account, monotonicMs) => account.FullAtMs <= monotonicMs
    );

    /// <summary>Charges partition mutations to a client. Returns false if its quota is overdrawn and it must retry later.</summary>
    public bool TrySpend(QuotaEntity client, int partitions) => Open(new(client, Retries: true))?.Spend(partitions) is null;

    /// <summary>Returns the allowance to which a request charges its partition mutations; null if no quota applies.</summary>
    internal MutationAllowance? Open(MutatingClient? client)
    {
        var (image, config, monotonicMs) = present();
        if (client is null || image.Quotas.For(client.Entity, QuotaKeys.Mutations) is not { } quota)
            return null;
        var windowMs = 1_000.0 * config.ControllerQuotaWindowNum * config.ControllerQuotaWindowSizeSeconds;
        var account = _accounts.Open(quota, client.Entity, monotonicMs);
        account.SetRate(quota.Rate, monotonicMs);
        return new(account, monotonicMs + windowMs, client.Retries);
    }
}

/// <summary>The user and the client id of a request that creates or deletes partitions.</summary>
/// <param name="Retries">
/// Whether the request version supports THROTTLING_QUOTA_EXCEEDED. An older request succeeds, and its client is throttled afterwards.
/// </param>
public sealed record MutatingClient(QuotaEntity Entity, bool Retries);

/// <summary>Charges one request's partition mutations to its client's token bucket.</summary>
/// <param name="windowEndMs">The end of the quota window. A bucket that is not refilled by then is overdrawn.</param>
internal sealed class MutationAllowance(MutationAllowance.Account account, double windowEndMs, bool retries)
{
    private static readonly Fault Exceeded = new(ErrorCode.ThrottlingQuotaExceeded, "The throttling quota has been exceeded.");

    public int ThrottleTimeMs { get; private set; }

    private int DebtMs => (int)Math.Clamp(Math.Ceiling(account.FullAtMs - windowEndMs), 0, int.MaxValue);

    /// <summary>Charges partition mutations to the quota. Returns an error if the quota rejects the change; otherwise null.</summary>
    public Fault? Spend(int partitions)
    {
        var isRejected = retries && DebtMs > 0;
        if (!isRejected)
            account.Spend(partitions);
        if (isRejected || !retries)
            ThrottleTimeMs = DebtMs;
        return isRejected ? Exceeded : null;
    }

    /// <summary>A token bucket, kept as the time at which it is full again.</summary>
    internal sealed class Account
    {
        private double _rate;

        public double FullAtMs { get; private set; }

        public void SetRate(double rate, long monotonicMs) =>
            (FullAtMs, _rate) = (monotonicMs + (Math.Max(0, FullAtMs - monotonicMs) * _rate / rate), rate);

        public void Spend(int partitions) => FullAtMs += Math.Min(partitions * 1_000.0 / _rate, long.MaxValue);
    }
}
