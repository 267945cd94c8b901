using LogCluster.Networking;
using Microsoft.IdentityModel.Tokens;

namespace LogCluster.Security.Sasl;

/// <summary>
/// Caches an OAuth provider's public keys (RFC 7517). Keys are fetched on first use, when stale, and for an unknown key id, so the provider
/// never delays startup. The cached keys remain valid while the provider is down or returns no keys. Thread-safe.
/// </summary>
internal sealed class SigningKeys(IdentityProvider provider, TimeSpan ageMax, TimeProvider time)
{
    /// <summary>The minimum time between key downloads, so that attackers cannot flood the provider by inventing key ids.</summary>
    private static readonly TimeSpan PauseMin = TimeSpan.FromSeconds(5);

    private readonly Lock _lock = new();
    private volatile IList<SecurityKey> _keys = [];
    private Task<string?>? _reading;
    private long _readAt;
    private bool _readsForAge;

    /// <summary>
    /// Returns the keys that may have signed a token. Throws <see cref="LoginException"/> if the key is unknown and the provider does not
    /// answer.
    /// </summary>
    public async Task<IList<SecurityKey>> FindAsync(string keyId)
    {
        var isKnown = _keys.Any(key => keyId.Length == 0 || key.KeyId == keyId);
        Task<string?> reading;
        lock (_lock)
        {
            var age = time.GetElapsedTime(_readAt);
            if (_reading is null || (_reading.IsCompleted && (age >= ageMax || (!isKnown && age >= PauseMin))))
                (_reading, _readAt, _readsForAge) = (Task.Run(ReadAsync), time.GetTimestamp(), age >= ageMax);
            // An old key may have been withdrawn. A fresh one need not wait for a reading that a stranger has caused.
            if (isKnown && !_readsForAge)
                return _keys;
            reading = _reading;
        }

        var fault = await reading;
        return fault is null || isKnown ? _keys : throw new LoginException(fault);
    }

    private async Task<string?> ReadAsync()
    {
        try
        {
            var keys = new JsonWebKeySet(await provider.ReadAsync()).GetSigningKeys();
            // Any JSON object reads as an empty set, also the error page of a gateway.
            if (!keys.Any(key => key is AsymmetricSecurityKey))
                return $"{provider.Name} has no public key for signatures.";
            _keys = keys;
            return null;
        }
        catch (Exception e)
        {
            // The parser throws many types.
            return e is LoginException ? e.Message : $"{provider.Name} has no JSON Web Key Set.";
        }
    }
}
