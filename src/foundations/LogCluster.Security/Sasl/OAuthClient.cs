using System.Text;
using System.Text.Json;
using LogCluster.Networking;
using LogCluster.Security.Settings;

namespace LogCluster.Security.Sasl;

/// <summary>
/// Implements the client side of SASL/OAUTHBEARER. It reads the token from a file, or obtains it with the client credentials grant (RFC
/// 6749, section 4.4). Thread-safe.
/// </summary>
internal sealed class OAuthClient
{
    private const string Key = "sasl.oauthbearer.token.endpoint.url";

    private readonly IdentityProvider _provider;
    private readonly TimeProvider _time;
    private readonly Dictionary<string, string> _form = new(StringComparer.Ordinal) { ["grant_type"] = "client_credentials" };
    private readonly string? _credentials;
    private volatile Issued? _issued;

    public OAuthClient(SecuritySettings settings, TimeProvider time)
    {
        (_provider, _time) = (IdentityProvider.Of(settings, Key, time), time);
        var options = JaasOptions.Of(settings);
        if (_provider.IsFile)
            return;
        var id = options.GetValueOrDefault("clientId") ?? settings.OAuthClientCredentialsClientId;
        var secret = options.GetValueOrDefault("clientSecret") ?? settings.OAuthClientCredentialsClientSecret;
        _credentials = Convert.ToBase64String(Encoding.UTF8.GetBytes($"{id}:{secret}"));
        if ((options.GetValueOrDefault("scope") ?? settings.OAuthScope) is { } scope)
            _form["scope"] = scope;
    }

    public async Task RunAsync(SaslExchange exchange) =>
        await ShowAsync(exchange, _provider.IsFile ? (await _provider.ReadAsync()).Trim() : await ObtainAsync());

    public static async Task ShowAsync(SaslExchange exchange, string token)
    {
        var answer = await exchange($"n,,\u0001auth=Bearer {token}\u0001\u0001");
        if (answer.Length > 0)
            throw new LoginException("The server does not accept the token.");
    }

    private async Task<string> ObtainAsync()
    {
        if (_issued is { } known && _time.GetElapsedTime(known.IssuedAt) < known.RenewAfter)
            return known.Token;
        var response = await _provider.ReadAsync(request =>
        {
            (request.Method, request.Content) = (HttpMethod.Post, new FormUrlEncodedContent(_form));
            request.Headers.Authorization = new("Basic", _credentials);
        });
        try
        {
            using var json = JsonDocument.Parse(response);
            var token = json.RootElement.GetProperty("access_token").ToString();
            if (json.RootElement.TryGetProperty("expires_in", out var seconds) && seconds.ValueKind == JsonValueKind.Number)
                _issued = new(token, _time.GetTimestamp(), TimeSpan.FromSeconds(seconds.GetInt32() / 2.0));
            return token;
        }
        catch (Exception e) when (e is JsonException or KeyNotFoundException or InvalidOperationException or FormatException)
        {
            throw new LoginException($"The response of {Key} has no access_token.");
        }
    }

    private sealed record Issued(string Token, long IssuedAt, TimeSpan RenewAfter);
}
