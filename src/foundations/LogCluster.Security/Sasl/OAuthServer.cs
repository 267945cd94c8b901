using LogCluster.Core.Security;
using LogCluster.Networking;
using LogCluster.Security.Settings;

namespace LogCluster.Security.Sasl;

/// <summary>
/// Implements the server side of SASL/OAUTHBEARER (RFC 7628, KIP-768) with signed JSON Web Tokens. No setting turns off the check of
/// signature, issuer, audience or expiry. Thread-safe.
/// </summary>
public sealed class OAuthServer(SecuritySettings settings, TimeProvider time)
{
    private const string Scheme = "auth=Bearer ";
    private const string AudienceKey = "sasl.oauthbearer.expected.audience";
    private const int FieldsMax = 64;

    private readonly string _subjectClaim = settings.OAuthSubClaimName;
    private readonly TokenCheck _check = new(
        new(IdentityProvider.Of(settings, "sasl.oauthbearer.jwks.endpoint.url", time), settings.OAuthJwksEndpointRefresh, time),
        settings.OAuthExpectedIssuer,
        settings.List(AudienceKey) is [_, ..] audiences ? audiences : throw new InvalidDataException($"{AudienceKey} is not set."),
        TimeSpan.FromSeconds(Math.Max(0, settings.OAuthClockSkewSeconds))
    );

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
    public async Task<Identity> IdentifyAsync(string text)
    {
        var token = await _check.RequireValidAsync(text);
        if (!token.TryGetPayloadValue<string>(_subjectClaim, out var user) || string.IsNullOrWhiteSpace(user))
            throw new LoginException($"The token lacks the claim {_subjectClaim}.");
        var expiry = new DateTimeOffset(token.ValidTo.Ticks, TimeSpan.Zero);
        return new(Principal.User(user), expiry > time.GetUtcNow() ? expiry : expiry + _check.ClockSkew);
    }
}
