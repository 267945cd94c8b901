using System.Security.Cryptography;
using System.Text;
using LogCluster.Core.Security;
using LogCluster.Networking;
using LogCluster.Networking.Tcp;

namespace LogCluster.Security.Sasl;

/// <summary>Supplies the user credentials and delegation tokens that SCRAM verifies against. Thread-safe.</summary>
public interface IScramAccounts
{
    ScramCredential? FindUser(string name, ScramMechanism mechanism);

    /// <summary>Finds a delegation token's password and owner (KIP-48); null for an unknown id. The token may have expired.</summary>
    (string Password, Identity Owner)? FindToken(string id);

    /// <summary>Finds an access key's secret and owner; null for an unknown id.</summary>
    (string Secret, Identity Owner)? FindAccessKey(string id);
}

/// <summary>The server's side of SCRAM (RFC 5802), without channel binding, as in Kafka. Thread-safe.</summary>
public sealed class ScramServer(ScramMechanism mechanism, IScramAccounts accounts)
{
    /// <summary>
    /// The maximum message length. Real messages have a few hundred characters, and the first stays in memory until the second arrives.
    /// </summary>
    private const int MessageLengthMax = 4_096;

    /// <summary>
    /// The key that derives salts for unknown users. All listeners share it, because a real user's salt is the same everywhere.
    /// </summary>
    private static readonly byte[] DecoyKey = RandomNumberGenerator.GetBytes(32);

    /// <summary>Hashes the password with a fresh salt.</summary>
    public static ScramCredential CredentialOf(ScramMechanism mechanism, string password, int iterations = ScramCredential.IterationsMin)
    {
        var salt = RandomNumberGenerator.GetBytes(32);
        return ScramCredential.Of(mechanism, mechanism.SaltPassword(password, salt, iterations), salt, iterations);
    }

    internal string Name => mechanism.Name;

    internal Identity IdentityOf(string user) => new(Principal.User(user)) { IsDeleted = () => !Knows(user) };

    public bool Knows(string user) => accounts.FindUser(user, mechanism) is not null;

    /// <summary>
    /// Verifies a plaintext password, as sent in HTTP Basic authentication, against the user's SCRAM credential or RabbitMQ hash.
    /// </summary>
    public Task<bool> AcceptsAsync(string user, string password) =>
        LoginThreads.RunAsync(() =>
        {
            var credential = accounts.FindUser(user, mechanism) ?? DecoyFor(user);
            return IsKeyOf(credential, mechanism.ClientKey(mechanism.SaltPassword(password, credential.Salt, credential.Iterations)))
                || RabbitHashes.Fits(credential.RabbitHash, password);
        });

    public async Task<SaslStep> RespondAsync(string message)
    {
        if (
            Split(message)
            is not [("n" or "y") and var binding, var authorizationId, ['n', '=', .. var name], ['r', '=', _, ..] nonce, .. var extensions]
        )
            throw SaslNames.Malformed();
        SaslNames.RefuseImpersonation(authorizationId, $"a={name}");
        var user = SaslNames.Unescape(name);
        var (credential, identity) = await FindAsync(
            user,
            isToken: extensions.Contains("tokenauth=true", StringComparer.OrdinalIgnoreCase)
        );
        var (header, clientNonce) = ($"{binding},{authorizationId},", nonce[2..]);
        var fullNonce = clientNonce + ScramClient.NewNonce();
        var challenge = $"r={fullNonce},s={Convert.ToBase64String(credential.Salt)},i={credential.Iterations}";
        var begun = new PendingLogin(user, header, clientNonce, fullNonce, $"{message[header.Length..]},{challenge}", credential, identity);
        return new SaslStep.Challenge(challenge, last => Task.FromResult<SaslStep>(Finish(begun, last)));
    }

    private SaslStep.Success Finish(PendingLogin begun, string message)
    {
        var clientKey = new byte[mechanism.HashBytes];
        if (Split(message) is not [['c', '=', .. var binding], ['r', '=', .. var nonce], .., ['p', '=', .. var proof]])
            throw SaslNames.Malformed();
        var isDecoded = Convert.TryFromBase64String(proof, clientKey, out var length);
        if (!isDecoded || length != clientKey.Length || binding != Convert.ToBase64String(Encoding.UTF8.GetBytes(begun.Header)))
            throw SaslNames.Malformed();
        // librdkafka before 2.6.1 repeats its own nonce in front. That form still has the fresh one (CVE-2024-56128).
        if (nonce != begun.Nonce && nonce != begun.ClientNonce + begun.Nonce)
            throw new LoginException("The nonce does not match this authentication exchange.");
        var transcript = Encoding.UTF8.GetBytes($"{begun.Transcript},{message[..message.LastIndexOf(',')]}");
        ScramClient.Xor(clientKey, mechanism.Hmac(begun.Credential.StoredKey, transcript));
        if (!IsKeyOf(begun.Credential, clientKey) || begun.Identity is null || !IsCurrent(begun, begun.Identity))
            throw SaslNames.WrongPassword(begun.Identity?.Principal.Name ?? begun.User, isKnown: begun.Identity is not null);
        return new($"v={Convert.ToBase64String(mechanism.Hmac(begun.Credential.ServerKey, transcript))}", begun.Identity);
    }

    /// <summary>
    /// Returns whether the credential that started the exchange is still valid. A client may hold back its last message until its password
    /// has been changed or deleted.
    /// </summary>
    private bool IsCurrent(PendingLogin begun, Identity identity) =>
        identity.IsTokenAuthenticated
            ? accounts.FindToken(begun.User) is not null
            : accounts.FindUser(begun.User, mechanism) is { } current
                && CryptographicOperations.FixedTimeEquals(current.StoredKey, begun.Credential.StoredKey);

    private async Task<(ScramCredential Credential, Identity? Identity)> FindAsync(string name, bool isToken)
    {
        if (isToken && accounts.FindToken(name) is { } token)
        {
            var owner = token.Owner with { IsDeleted = () => accounts.FindToken(name) is null };
            return (await LoginThreads.RunAsync(() => CredentialOf(mechanism, token.Password)), owner);
        }

        if (!isToken && accounts.FindUser(name, mechanism) is { } credential)
            return (credential, IdentityOf(name));
        // A real token has a fresh salt for each login.
        return (isToken ? DecoyWith(RandomNumberGenerator.GetBytes(32)) : DecoyFor(name), null);
    }

    /// <summary>Creates a fake credential, so that an unknown user fails at the same step as a wrong password.</summary>
    private ScramCredential DecoyFor(string name) =>
        DecoyWith(HMACSHA256.HashData(DecoyKey, Encoding.UTF8.GetBytes($"{mechanism.Name},{name}")));

    private ScramCredential DecoyWith(byte[] salt) => new(salt, new byte[mechanism.HashBytes], [], ScramCredential.IterationsMin);

    private bool IsKeyOf(ScramCredential credential, byte[] clientKey) =>
        CryptographicOperations.FixedTimeEquals(mechanism.Hash(clientKey), credential.StoredKey);

    private static string[] Split(string message) => message.Length <= MessageLengthMax ? message.Split(',') : [];

    private sealed record PendingLogin(
        string User,
        string Header,
        string ClientNonce,
        string Nonce,
        string Transcript,
        ScramCredential Credential,
        Identity? Identity
    );
}
