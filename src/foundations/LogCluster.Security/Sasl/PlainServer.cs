using System.Security.Cryptography;
using System.Text;
using LogCluster.Core.Security;
using LogCluster.Security.Settings;

namespace LogCluster.Security.Sasl;

/// <summary>
/// Implements the server side of SASL/PLAIN (RFC 4616), for users defined as <c>user_NAME="PASSWORD"</c> in <c>sasl.jaas.config</c>.
/// Immutable.
/// </summary>
public sealed class PlainServer
{
    /// <summary>
    /// The JAAS option that lets SCRAM users authenticate with PLAIN, including users that have only a RabbitMQ password hash.
    /// </summary>
    public const string ScramUsersOption = "scramUsers";

    private readonly Func<string, string, Task<Identity>>? _others;
    private readonly Dictionary<string, string> _passwords;

    /// <summary>
    /// The password digests by user name. Digests have one length, so the time of a comparison tells nothing about a password
    /// (CVE-2021-38153).
    /// </summary>
    private readonly Dictionary<string, byte[]> _digests;

    public PlainServer(SecuritySettings settings, Func<string, string, Task<Identity>>? identifyScramUser = null)
    {
        _passwords = JaasOptions
            .Of(settings)
            .Where(option => option.Key.StartsWith(JaasOptions.UserPrefix, StringComparison.Ordinal))
            .ToDictionary(option => option.Key[JaasOptions.UserPrefix.Length..], option => option.Value, StringComparer.Ordinal);
        _digests = _passwords.ToDictionary(user => user.Key, user => DigestOf(user.Value), StringComparer.Ordinal);
        _others = JaasOptions.Of(settings).GetValueOrDefault(ScramUsersOption) == "true" ? identifyScramUser : null;
        if (_digests.Count == 0 && _others is null)
            throw new InvalidDataException(
                $"PLAIN has no users: define them in {JaasOptions.Key} or a JAAS file as user_NAME=\"PASSWORD\"."
            );
    }

    public bool Knows(string user) => _digests.ContainsKey(user);

    internal string? PasswordOf(string user) => _passwords.GetValueOrDefault(user);

    public bool Accepts(string user, string password) =>
        CryptographicOperations.FixedTimeEquals(DigestOf(password), _digests.GetValueOrDefault(user, new byte[SHA256.HashSizeInBytes]))
        && password.Length > 0;

    public async Task<SaslStep> RespondAsync(string message)
    {
        if (message.Split('\0', 4) is not [var authorizationId, { Length: > 0 } user, var password])
            throw SaslNames.Malformed();
        // First, or a refusal that is not slowed down would confirm the password.
        SaslNames.RefuseImpersonation(authorizationId, user);
        if (Accepts(user, password))
            return new SaslStep.Success("", new Identity(Principal.User(user)));
        return _others is null ? throw SaslNames.WrongPassword(user, Knows(user)) : new SaslStep.Success("", await _others(user, password));
    }

    private static byte[] DigestOf(string password) => SHA256.HashData(Encoding.UTF8.GetBytes(password));
}
