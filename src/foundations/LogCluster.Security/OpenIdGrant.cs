using LogCluster.Networking;

namespace LogCluster.Security;

/// <summary>A login through OpenID Connect. It lasts as long as the provider renews its ID token. Thread-safe.</summary>
public sealed class OpenIdGrant
{
    private static readonly TimeSpan PauseMin = TimeSpan.FromSeconds(1);

    private readonly Lock _lock = new();
    private readonly OpenIdClient _client;
    private readonly TimeProvider _time;
    private volatile OpenIdTokens _tokens;
    private Task _renewal = Task.CompletedTask;
    private DateTimeOffset _askedAt;

    internal OpenIdGrant(OpenIdClient client, OpenIdTokens tokens, TimeProvider time) =>
        (_client, _tokens, _time, _askedAt) = (client, tokens, time, time.GetUtcNow());

    public string IdToken => _tokens.Id.EncodedToken;

    /// <summary>The user's unique id at the provider (the <c>sub</c> claim).</summary>
    public string Subject => _tokens.Claim("sub")!;

    /// <summary>The user's display name. Users can often change it, so never use it for authorization.</summary>
    public string DisplayName => _tokens.Claim("preferred_username") ?? _tokens.Claim("email") ?? Subject;

    /// <summary>
    /// Renews the token once half of its remaining lifetime has elapsed. Returns false if the token has expired without renewal.
    /// </summary>
    public async Task<bool> KeepAliveAsync()
    {
        Task renewal;
        lock (_lock)
        {
            var now = _time.GetUtcNow();
            var isDue = now - _askedAt >= PauseMin && now - _askedAt >= _tokens.ExpiresAt - now;
            // One at a time: a provider takes the second use of a refresh token for a theft.
            if (isDue && _renewal.IsCompleted && _tokens.RefreshToken is { } refreshToken)
                (_askedAt, _renewal) = (now, Task.Run(() => RenewAsync(refreshToken)));
            renewal = _renewal;
        }

        await renewal;
        return _time.GetUtcNow() < _tokens.ExpiresAt;
    }

    private async Task RenewAsync(string refreshToken)
    {
        try
        {
            var renewed = await _client.RefreshAsync(refreshToken);
            if (renewed.Claim("sub") == Subject)
                _tokens = renewed with { RefreshToken = renewed.RefreshToken ?? refreshToken };
        }
        catch (LoginException)
        {
            // The provider is down, or has ended the login. The old token counts until it expires.
        }
    }
}
