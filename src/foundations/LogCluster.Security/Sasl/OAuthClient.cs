using System.Globalization;
using System.Text;
using System.Text.Json;
using System.Text.RegularExpressions;
using LogCluster.Networking;
using LogCluster.Security.Settings;

namespace LogCluster.Security.Sasl;

/// <summary>
/// Implements the client side of SASL/OAUTHBEARER. It reads the token from a file, or obtains it with the client credentials grant (RFC
/// 6749, section 4.4). JAAS options named <c>extension_NAME</c> become SASL extensions (KIP-342). Thread-safe.
/// </summary>
internal sealed partial class OAuthClient
{
    private const string Key = "sasl.oauthbearer.token.endpoint.url";
    private const string ExtensionPrefix = "extension_";

    private readonly Lock _lock = new();
    private readonly IdentityProvider _provider;
    private readonly TimeProvider _time;
    private readonly Dictionary<string, string> _form = new(StringComparer.Ordinal) { ["grant_type"] = "client_credentials" };
    private readonly string? _credentials;
    private readonly string _extensions;

    /// <summary>The running or last token request. Concurrent connections share it.</summary>
    private Task<string>? _request;

    /// <summary>The last token request that <see cref="PrepareAsync"/> has awaited. Authentication never waits for a newer one.</summary>
    private volatile Task<string>? _prepared;

    /// <summary>The timestamp at which half of the token's lifetime has passed.</summary>
    private long _renewAt;

    public OAuthClient(SecuritySettings settings, TimeProvider time)
    {
        (_provider, _time) = (IdentityProvider.Of(settings, Key, time), time);
        var options = JaasOptions.Of(settings);
        _extensions = string.Concat(
            options.Where(one => one.Key.StartsWith(ExtensionPrefix, StringComparison.Ordinal)).Select(ToExtension)
        );
        if (_provider.IsFile)
            return;
        var id = options.GetValueOrDefault("clientId") ?? settings.OAuthClientCredentialsClientId;
        var secret = options.GetValueOrDefault("clientSecret") ?? settings.OAuthClientCredentialsClientSecret;
        _credentials = Convert.ToBase64String(Encoding.UTF8.GetBytes($"{id}:{secret}"));
        if ((options.GetValueOrDefault("scope") ?? settings.OAuthScope) is { } scope)
            _form["scope"] = scope;
    }

    /// <inheritdoc cref="ILogin.PrepareAsync"/>
    public async Task PrepareAsync()
    {
        if (_provider.IsFile)
            return;
        var request = RenewIfDueAsync();
        await ((Task)request).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing | ConfigureAwaitOptions.ContinueOnCapturedContext);
        _prepared = request;
    }

    public async Task RunAsync(SaslExchange exchange)
    {
        var token = _provider.IsFile ? (await _provider.ReadAsync()).Trim() : await (_prepared ?? RenewIfDueAsync());
        await ShowAsync(exchange, token, _extensions);
    }

    public static async Task ShowAsync(SaslExchange exchange, string token, string extensions = "")
    {
        var answer = await exchange($"n,,\u0001auth=Bearer {token}\u0001{extensions}\u0001");
        if (answer.Length > 0)
            throw new LoginException("The server does not accept the token.");
    }

    private static string ToExtension(KeyValuePair<string, string> option) =>
        $"{option.Key[ExtensionPrefix.Length..]}={option.Value}" is var pair && Extension().IsMatch(pair)
            ? pair + '\u0001'
            : throw new InvalidDataException(
                $"{option.Key} is not a valid SASL extension: it requires a name of letters other than auth, and an ASCII value."
            );

    [GeneratedRegex(@"^(?!auth=)[A-Za-z]+=[\x20-\x7E\t\r\n]+\z")]
    private static partial Regex Extension();

    private Task<string> RenewIfDueAsync()
    {
        lock (_lock)
        {
            var isUsable =
                _request is { IsCompleted: false }
                || (_request is { IsCompletedSuccessfully: true } && _time.GetTimestamp() < Volatile.Read(ref _renewAt));
            return isUsable ? _request! : _request = ObtainAsync();
        }
    }

    private async Task<string> ObtainAsync()
    {
        var response = await _provider.ReadAsync(request =>
        {
            (request.Method, request.Content) = (HttpMethod.Post, new FormUrlEncodedContent(_form));
            request.Headers.Authorization = new("Basic", _credentials);
        });
        try
        {
            using var json = JsonDocument.Parse(response);
            var token = json.RootElement.GetProperty("access_token").ToString();
            // Some providers send the lifetime as a string.
            var seconds =
                json.RootElement.TryGetProperty("expires_in", out var lifetime)
                && int.TryParse($"{lifetime}", CultureInfo.InvariantCulture, out var number)
                    ? number
                    : 0;
            Volatile.Write(ref _renewAt, _time.GetTimestamp() + (seconds * (_time.TimestampFrequency / 2)));
            return token;
        }
        catch (Exception e) when (e is JsonException or KeyNotFoundException or InvalidOperationException or FormatException)
        {
            throw new LoginException($"The response of {Key} has no access_token.");
        }
    }
}
