using LogCluster.Core.Security;

namespace LogCluster.Metadata.Images;

/// <summary>
/// Tracks quota usage. Clients share an account if they have the same values for the parts of a quota's entity. Clients choose their
/// ids, so the accounts have a limit: beyond it all newcomers under one quota share one. For one thread at a time.
/// </summary>
/// <param name="isIdle">Whether a new account would be as good at this time, in ms.</param>
public sealed class QuotaAccounts<TAccount>(Func<TAccount> open, Func<TAccount, long, bool> isIdle)
{
    private const int AccountsMax = 20_000;
    private const int ClientIdLengthMax = 256;
    private const long SweepIntervalMs = 10_000;

    private readonly Dictionary<(QuotaEntity Holder, string Key, bool IsOverflow), TAccount> _accounts = [];
    private long _sweptAtMs;

    public int Count => _accounts.Count;

    public TAccount Open(Quota quota, QuotaEntity client, long monotonicMs)
    {
        if (monotonicMs - _sweptAtMs >= SweepIntervalMs)
            Sweep(monotonicMs);
        var clientId = client.ClientId is { Length: > ClientIdLengthMax } id ? id[..ClientIdLengthMax] : client.ClientId;
        var holder = new QuotaEntity(
            quota.Entity.User is null ? null : client.User,
            quota.Entity.ClientId is null ? null : clientId,
            client.Ip
        );
        var key = (holder, quota.Key, false);
        if (_accounts.Count >= AccountsMax && !_accounts.ContainsKey(key))
            key = (quota.Entity, quota.Key, true);
        if (!_accounts.TryGetValue(key, out var account))
            _accounts[key] = account = open();
        return account;
    }

    private void Sweep(long monotonicMs)
    {
        _sweptAtMs = monotonicMs;
        foreach (var (key, account) in _accounts)
        {
            if (isIdle(account, monotonicMs))
                _accounts.Remove(key);
        }
    }
}
