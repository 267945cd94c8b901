using LogCluster.Core.Security;
using LogCluster.Networking;

namespace LogCluster.Security.Sasl;

/// <summary>
/// Handles one SASL client message, and returns the server's next step. Throws <see cref="LoginException"/> with the reason for the log.
/// </summary>
public delegate Task<SaslStep> SaslResponder(string message);

/// <summary>Sends one message of a client, and returns the server's response. Throws <see cref="IOException"/>.</summary>
public delegate Task<string> SaslExchange(string message);

/// <summary>One step of a SASL exchange: the server's response, and how the exchange continues.</summary>
public abstract record SaslStep(string Answer)
{
    public sealed record Challenge(string Answer, SaslResponder Next) : SaslStep(Answer);

    public sealed record Success(string Answer, Identity Identity) : SaslStep(Answer);
}

/// <summary>An authenticated user.</summary>
/// <param name="ExpiresAt">The token's expiry time; null for password authentication.</param>
public sealed record Identity(Principal Principal, DateTimeOffset? ExpiresAt = null, bool IsTokenAuthenticated = false)
{
    /// <summary>Returns whether the credential has since been deleted or changed; null if that cannot happen. Thread-safe.</summary>
    public Func<bool>? IsRevoked { get; init; }
}

/// <summary>The SASL mechanism names, and helpers that the mechanisms share.</summary>
public static class SaslNames
{
    public const string Plain = "PLAIN";
    public const string OAuthBearer = "OAUTHBEARER";

    internal static InvalidDataException Unsupported(string key, string mechanism) =>
        new($"{key} specifies {mechanism}, which is not supported; valid values are PLAIN, SCRAM-SHA-256, SCRAM-SHA-512 and OAUTHBEARER.");

    /// <summary>Escapes a user name for a SASL message (RFC 5801, section 4).</summary>
    internal static string Escape(string user) =>
        user.Replace("=", "=3D", StringComparison.Ordinal).Replace(",", "=2C", StringComparison.Ordinal);

    internal static string Unescape(string text)
    {
        var user = text.Replace("=2C", ",", StringComparison.Ordinal).Replace("=3D", "=", StringComparison.Ordinal);
        return Escape(user) == text ? user : throw Malformed();
    }

    /// <summary>Rejects an authorization id that names another user (CVE-2017-12610).</summary>
    internal static void RefuseImpersonation(string authorizationId, string own)
    {
        if (authorizationId.Length > 0 && authorizationId != own)
            throw new LoginException("The client requested to act as another user.");
    }

    internal static LoginException Malformed() => new("A SASL message is malformed.");

    /// <summary>
    /// Creates the exception for invalid credentials. An unknown name stays out of the log: it may be a password in the wrong field.
    /// </summary>
    public static LoginException WrongPassword(string user, bool isKnown) =>
        new(isKnown ? $"The password of {user} is wrong." : "The user or token is unknown.") { Guess = (user, isKnown) };
}
