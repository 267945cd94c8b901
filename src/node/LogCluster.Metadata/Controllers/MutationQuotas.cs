using LogCluster.Core;
using LogCluster.Core.Security;
using LogCluster.Metadata.Configuration;
using LogCluster.Metadata.Images;

namespace LogCluster.Metadata.Controllers;

/// <summary>
/// Limits how many partitions a client creates and deletes (KIP-599). A client earns its rate up to a window's worth, and one topic may put
/// it into debt, so that no topic is too large. Derived state of the active controller, and of a node that creates topics for
/// clients in its own name. Not thread-safe.
/// </summary>
/// <param name="present">The metadata, the settings and the monotonic time, as they are now.</param>
public sealed class MutationQuotas(Func<(MetadataImage Image, NodeConfig Config, long MonotonicMs)> present)
{
    private readonly QuotaAccounts<MutationAllowance.Account> _accounts = new(
        () => new(),
        (account, monotonicMs) => account.FullAtMs <= monotonicMs
    );

    /// <summary>Charges so many partitions. False if the client is in debt, and must try again later.</summary>
    public bool TrySpend(QuotaEntity client, int partitions) => Open(new(client, Retries: true))?.Spend(partitions) is null;

    /// <summary>Returns how many partitions a request may create or delete; null for a request without a quota.</summary>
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
/// <param name="Retries">Its version knows THROTTLING_QUOTA_EXCEEDED. An older request succeeds, and its client waits afterwards.</param>
public sealed record MutatingClient(QuotaEntity Entity, bool Retries);

/// <summary>The quota of one request.</summary>
/// <param name="windowEndMs">A client whose account is not full again by then is in debt.</param>
internal sealed class MutationAllowance(MutationAllowance.Account account, double windowEndMs, bool retries)
{
    private static readonly Fault Exceeded = new(ErrorCode.ThrottlingQuotaExceeded, "The throttling quota has been exceeded.");

    public int ThrottleTimeMs { get; private set; }

    private int DebtMs => (int)Math.Clamp(Math.Ceiling(account.FullAtMs - windowEndMs), 0, int.MaxValue);

    /// <summary>Charges the partitions of one change; null if the change may be made.</summary>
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
