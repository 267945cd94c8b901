using LogCluster.Core.Security;
using LogCluster.Networking;
using LogCluster.Networking.Tcp;
using LogCluster.Security.Settings;
using Microsoft.IdentityModel.JsonWebTokens;
using Microsoft.IdentityModel.Tokens;

namespace LogCluster.Security.Sasl;

/// <summary>
/// OAUTHBEARER (RFC 7628, KIP-768) with signed JSON Web Tokens. No setting turns off the check of signature, issuer, audience or expiry.
/// Thread-safe.
/// </summary>
public sealed class OAuthServer(SecuritySettings settings, TimeProvider time)
{
    private const string Scheme = "auth=Bearer ";
    private const string AudienceKey = "sasl.oauthbearer.expected.audience";
    private const int FieldsMax = 64;

    private readonly JsonWebTokenHandler _handler = new();
    private readonly SigningKeys _keys = new(settings, time);
    private readonly string _subjectClaim = settings.OAuthSubClaimName;
    private readonly TokenValidationParameters _rules = new()
    {
        ValidIssuer = settings.OAuthExpectedIssuer,
        ValidAudiences = settings.List(AudienceKey) is [_, ..] audiences
            ? audiences
            : throw new InvalidDataException($"{AudienceKey} is not set."),
        IgnoreTrailingSlashWhenValidatingAudience = false,
        // With a symmetric algorithm, any reader of the keys could sign.
        ValidAlgorithms = ["RS256", "RS384", "RS512", "PS256", "PS384", "PS512", "ES256", "ES384", "ES512"],
        ClockSkew = TimeSpan.FromSeconds(Math.Max(0, settings.OAuthClockSkewSeconds)),
    };

    public async Task<SaslStep> RespondAsync(string message)
    {
        if (
            message.Split('\u0001', FieldsMax) is not [var header, .. var fields, "", ""]
            || header.Split(',', 4) is not ["n" or "y", var authorizationId, ""]
            || Array.Find(fields, field => field.StartsWith(Scheme, StringComparison.OrdinalIgnoreCase)) is not { } bearer
        )
            throw SaslNames.Malformed();
        var identity = await IdentifyAsync(bearer[Scheme.Length..].Trim());
        SaslNames.RefuseImpersonation(authorizationId, $"a={SaslNames.Escape(identity.Principal.Name)}");
        return new SaslStep.Success("", identity);
    }

    /// <summary>Checks a token, and returns its user. Throws <see cref="LoginException"/>.</summary>
    internal async Task<Identity> IdentifyAsync(string text)
    {
        var (token, keyId) = await LoginThreads.RunAsync(() => Parse(text));
        var rules = _rules.Clone();
        rules.IssuerSigningKeys = await _keys.FindAsync(keyId);
        var result = await LoginThreads.RunAsync(() => _handler.ValidateTokenAsync(token, rules)).Unwrap();
        if (!result.IsValid)
            throw new LoginException($"The token {FaultOf(result.Exception)}.");
        if (!token.TryGetPayloadValue<string>(_subjectClaim, out var user) || string.IsNullOrWhiteSpace(user))
            throw new LoginException($"The token lacks the claim {_subjectClaim}.");
        var expiry = new DateTimeOffset(token.ValidTo.Ticks, TimeSpan.Zero);
        return new(Principal.User(user), expiry > time.GetUtcNow() ? expiry : expiry + rules.ClockSkew);
    }

    private static (JsonWebToken Token, string KeyId) Parse(string text)
    {
        try
        {
            var token = new JsonWebToken(text);
            return (token, token.Kid ?? "");
        }
        catch (Exception)
        {
            // The parser throws many types, and their messages may quote the token.
            throw new LoginException("The token is no JSON Web Token.");
        }
    }

    private static string FaultOf(Exception? failure) =>
        failure switch
        {
            SecurityTokenExpiredException => "has expired",
            SecurityTokenNotYetValidException => "is not valid yet",
            SecurityTokenNoExpirationException => "never expires",
            SecurityTokenInvalidIssuerException => "is from another issuer",
            SecurityTokenInvalidAudienceException => "is for another audience",
            SecurityTokenInvalidSignatureException => "has no valid signature of a known key",
            _ => "is invalid",
        };
}
