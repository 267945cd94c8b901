using System.Buffers.Text;
using System.Security.Cryptography;
using System.Text;
using System.Text.Json;
using LogCluster.Networking;
using LogCluster.Security.Sasl;
using Microsoft.IdentityModel.JsonWebTokens;

namespace LogCluster.Security;

/// <summary>
/// Implements browser SSO with the OpenID Connect authorization code flow and PKCE (RFC 7636). The provider is not contacted until the
/// first login. Failures throw <see cref="LoginException"/>. Thread-safe.
/// </summary>
public sealed class OpenIdClient(OpenIdSettings settings, TimeProvider time)
{
    private static readonly TimeSpan KeysAgeMax = TimeSpan.FromHours(1);
    private static readonly TimeSpan ClockSkew = TimeSpan.FromSeconds(30);

    private volatile Endpoints? _endpoints;

    /// <summary>Starts a login, and returns the provider's authorization URL for the browser to visit.</summary>
    public async Task<string> BeginAsync(OpenIdAttempt attempt)
    {
        var page = (await DiscoverAsync()).Authorization;
        using var query = FormOf(
            ("response_type", "code"),
            ("client_id", settings.ClientId),
            ("redirect_uri", attempt.ReturnAddress),
            ("scope", string.Join(' ', settings.Scopes.Union(["openid"], StringComparer.Ordinal))),
            ("state", attempt.State),
            ("nonce", attempt.Nonce),
            ("code_challenge", attempt.Challenge),
            ("code_challenge_method", "S256")
        );
        return $"{page.AbsoluteUri}{(page.Query.Length == 0 ? '?' : '&')}{await query.ReadAsStringAsync()}";
    }

    /// <summary>
    /// Completes a login by exchanging the browser's authorization code for tokens. Throws <c>LoginException</c> if the state or nonce does
    /// not match.
    /// </summary>
    public async Task<OpenIdGrant> CompleteAsync(OpenIdAttempt attempt, string code, string state)
    {
        if (!CryptographicOperations.FixedTimeEquals(Encoding.UTF8.GetBytes(state), Encoding.UTF8.GetBytes(attempt.State)))
            throw new LoginException("This login was started in another browser or tab. Log in again.");
        var tokens = await RequestAsync(
            ("grant_type", "authorization_code"),
            ("code", code),
            ("redirect_uri", attempt.ReturnAddress),
            ("code_verifier", attempt.Verifier)
        );
        return tokens.Claim("nonce") == attempt.Nonce
            ? new(this, tokens, time)
            : throw new LoginException("The token is for another login.");
    }

    internal Task<OpenIdTokens> RefreshAsync(string refreshToken) =>
        RequestAsync(("grant_type", "refresh_token"), ("refresh_token", refreshToken));

    private async Task<OpenIdTokens> RequestAsync(params (string, string)[] fields)
    {
        var endpoints = await DiscoverAsync();
        var response = await endpoints.Tokens.ReadAsync(request =>
        {
            request.Method = HttpMethod.Post;
            if (settings.ClientSecret is { Length: > 0 } secret)
            {
                // RFC 6749, section 2.3.1.
                var login = $"{Uri.EscapeDataString(settings.ClientId)}:{Uri.EscapeDataString(secret)}";
                request.Headers.Authorization = new("Basic", Convert.ToBase64String(Encoding.UTF8.GetBytes(login)));
                request.Content = FormOf(fields);
            }
            else
            {
                request.Content = FormOf([.. fields, ("client_id", settings.ClientId)]);
            }
        });
        var text = FieldOf(response, "id_token") ?? throw new LoginException("The provider has sent no ID token.");
        var tokens = new OpenIdTokens(await endpoints.Check.RequireValidAsync(text), FieldOf(response, "refresh_token"));
        if ((tokens.Claim("azp") ?? settings.ClientId) != settings.ClientId)
            throw new LoginException("The token was issued to another client.");
        return tokens.Claim("sub") is null ? throw new LoginException("The token lacks the claim sub.") : tokens;
    }

    private async Task<Endpoints> DiscoverAsync()
    {
        if (_endpoints is { } known)
            return known;
        var source = new Uri($"{settings.Issuer.TrimEnd('/')}/.well-known/openid-configuration");
        var description = await new IdentityProvider("the provider's discovery document", source).ReadAsync();
        if (FieldOf(description, "issuer") != settings.Issuer)
            throw new LoginException("The provider reports another issuer than the configured one. Check for a trailing slash.");
        return _endpoints = new(
            AddressOf("authorization_endpoint"),
            new("the token from the provider", AddressOf("token_endpoint")),
            new(
                new(new("the provider's jwks_uri", AddressOf("jwks_uri")), KeysAgeMax, time),
                settings.Issuer,
                [settings.ClientId],
                ClockSkew
            )
        );

        // A provider must name no file of this machine and no script, and must not step down from HTTPS.
        Uri AddressOf(string field) =>
            Uri.TryCreate(FieldOf(description, field), UriKind.Absolute, out var address)
            && (address.Scheme == "https" || address.Scheme == source.Scheme)
                ? address
                : throw new LoginException($"The provider has no usable {field}.");
    }

    private static FormUrlEncodedContent FormOf(params (string Name, string Value)[] fields) =>
        new(fields.Select(field => KeyValuePair.Create(field.Name, field.Value)));

    private static string? FieldOf(string json, string name)
    {
        try
        {
            return JsonElement.Parse(json).TryGetProperty(name, out var value) ? value.GetString() : null;
        }
        catch (Exception e) when (e is JsonException or InvalidOperationException)
        {
            throw new LoginException("The provider's response is not valid OpenID Connect JSON.");
        }
    }

    private sealed record Endpoints(Uri Authorization, IdentityProvider Tokens, TokenCheck Check);
}

/// <summary>The registration of a client with its provider. A public client has no secret. Immutable.</summary>
public sealed record OpenIdSettings(string Issuer, string ClientId, string? ClientSecret, IReadOnlyList<string> Scopes);

/// <summary>
/// An OpenID Connect login in progress. Its values derive from a random secret stored in the browser, so unauthenticated users cannot
/// exhaust server memory. Immutable.
/// </summary>
public sealed record OpenIdAttempt(string Secret, string ReturnAddress)
{
    internal string State => HashOf($"state {Secret}");

    internal string Nonce => HashOf($"nonce {Secret}");

    internal string Verifier => HashOf($"verifier {Secret}");

    internal string Challenge => HashOf(Verifier);

    private static string HashOf(string text) => Base64Url.EncodeToString(SHA256.HashData(Encoding.UTF8.GetBytes(text)));
}

internal sealed record OpenIdTokens(JsonWebToken Id, string? RefreshToken)
{
    public DateTimeOffset ExpiresAt => new(Id.ValidTo.Ticks, TimeSpan.Zero);

    public string? Claim(string name) => Id.TryGetPayloadValue<string>(name, out var value) && value?.Length > 0 ? value : null;
}
