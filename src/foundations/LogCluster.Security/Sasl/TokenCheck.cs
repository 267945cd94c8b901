using LogCluster.Networking;
using LogCluster.Networking.Tcp;
using Microsoft.IdentityModel.JsonWebTokens;
using Microsoft.IdentityModel.Tokens;

namespace LogCluster.Security.Sasl;

/// <summary>Checks the signature, issuer, audience and expiry of JSON Web Tokens. Thread-safe.</summary>
internal sealed class TokenCheck(SigningKeys keys, string issuer, string[] audiences, TimeSpan clockSkew)
{
    private readonly JsonWebTokenHandler _handler = new();
    private readonly TokenValidationParameters _rules = new()
    {
        ValidIssuer = issuer,
        ValidAudiences = audiences,
        IgnoreTrailingSlashWhenValidatingAudience = false,
        // With a symmetric algorithm, any reader of the keys could sign.
        ValidAlgorithms = ["RS256", "RS384", "RS512", "PS256", "PS384", "PS512", "ES256", "ES384", "ES512"],
        ClockSkew = clockSkew,
    };

    public TimeSpan ClockSkew => _rules.ClockSkew;

    /// <summary>Validates a token and returns it parsed. Throws <see cref="LoginException"/>.</summary>
    public async Task<JsonWebToken> RequireValidAsync(string text)
    {
        var (token, keyId) = await LoginThreads.RunAsync(() => Parse(text));
        var rules = _rules.Clone();
        rules.IssuerSigningKeys = await keys.FindAsync(keyId);
        var result = await LoginThreads.RunAsync(() => _handler.ValidateTokenAsync(token, rules)).Unwrap();
        if (!result.IsValid)
            throw new LoginException($"The token {FaultOf(result.Exception)}.");
        return token;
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
            throw new LoginException("The token is not a JSON Web Token (JWT).");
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
