using System.Collections.Concurrent;
using LogCluster.Core.Security;

namespace LogCluster.Metadata.Images;

/// <summary>
/// Tracks quota usage in accounts. Clients share an account if they match in every component of the quota's entity. Clients choose their
/// ids, so the number of accounts is limited: beyond the limit, new clients of a quota share an overflow account. Thread-safe; it locks
/// only to add or remove accounts. The caller synchronizes access to each account.
/// </summary>
/// <param name="isIdle">
/// Returns whether an account equals a new one at the given monotonic time in milliseconds, so it can be removed.
/// </param>
public sealed class QuotaAccounts<TAccount>(Func<TAccount> open, Func<TAccount, long, bool> isIdle)
{
    private const int AccountsMax = 20_000;
    private const int ClientIdLengthMax = 256;
    private const long SweepIntervalMs = 10_000;

    private readonly Lock _lock = new();
    private readonly ConcurrentDictionary<(QuotaEntity Holder, string Key, bool IsOverflow), TAccount> _accounts = [];
    private long _sweptAtMs;

    public int Count { get; private set; }

    public TAccount Open(Quota quota, QuotaEntity client, long monotonicMs)
    {
        if (monotonicMs - Volatile.Read(ref _sweptAtMs) >= SweepIntervalMs)
            Sweep(monotonicMs);
        var clientId = client.ClientId is { Length: > ClientIdLengthMax } id ? id[..ClientIdLengthMax] : client.ClientId;
        var holder = new QuotaEntity(
            quota.Entity.User is null ? null : client.User,
            quota.Entity.ClientId is null ? null : clientId,
            client.Ip
        );
        return _accounts.TryGetValue((holder, quota.Key, false), out var account) ? account : AddAccount(quota, holder);
    }

    private TAccount AddAccount(Quota quota, QuotaEntity holder)
    {
        lock (_lock)
        {
            var key = Count < AccountsMax ? (holder, quota.Key, false) : (quota.Entity, quota.Key, true);
            if (_accounts.TryGetValue(key, out var account))
                return account;
            Count++;
            return _accounts[key] = open();
        }
    }

    /// <summary>
    /// Removes idle accounts. A client that becomes active concurrently may have one request charged to the removed account.
    /// </summary>
    private void Sweep(long monotonicMs)
    {
        lock (_lock)
        {
            Volatile.Write(ref _sweptAtMs, monotonicMs);
            foreach (var (key, _) in _accounts.Where(entry => isIdle(entry.Value, monotonicMs)))
                _accounts.TryRemove(key, out _);
            Count = _accounts.Count;
        }
    }
}
