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

    /// <summary>A lasting value for <see cref="ScramDecoys"/> that all nodes share, and no unauthenticated client knows.</summary>
    string DecoySecret { get; }

    /// <summary>Lists the credentials of a mechanism, in the same order on every node.</summary>
    IEnumerable<ScramCredential> ListCredentials(ScramMechanism mechanism);
}

/// <summary>The server's side of SCRAM (RFC 5802), without channel binding, as in Kafka. Thread-safe.</summary>
public sealed class ScramServer(ScramMechanism mechanism, IScramAccounts accounts)
{
    /// <summary>
    /// The maximum message length. Real messages have a few hundred characters, and the first stays in memory until the second arrives.
    /// </summary>
    private const int MessageLengthMax = 4_096;

    /// <summary>Hashes the password with a fresh salt.</summary>
    public static ScramCredential CredentialOf(ScramMechanism mechanism, string password, int iterations = ScramCredential.IterationsMin)
    {
        var salt = RandomNumberGenerator.GetBytes(32);
        return ScramCredential.Of(mechanism, mechanism.SaltPassword(password, salt, iterations), salt, iterations);
    }

    internal string Name => mechanism.Name;

    public bool Knows(string user) => accounts.FindUser(user, mechanism) is not null;

    /// <summary>
    /// Verifies a plaintext password, as sent in HTTP Basic authentication, against the user's SCRAM credential or RabbitMQ hash. Returns
    /// null if it is wrong.
    /// </summary>
    public Task<Identity?> IdentifyAsync(string user, string password) =>
        LoginThreads.RunAsync(() =>
        {
            var credential = accounts.FindUser(user, mechanism) ?? DecoyFor(user);
            var isRight =
                credential.Matches(mechanism, mechanism.SaltPassword(password, credential.Salt, credential.Iterations))
                || RabbitHashes.Fits(credential.RabbitHash, password);
            return isRight ? IdentityOf(user, credential) : null;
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
        // A client may hold back its last message until its password has been changed or deleted.
        if (!IsKeyOf(begun.Credential, clientKey) || begun.Identity?.IsRevoked?.Invoke() != false)
            throw SaslNames.WrongPassword(begun.Identity?.Principal.Name ?? begun.User, isKnown: begun.Identity is not null);
        return new($"v={Convert.ToBase64String(mechanism.Hmac(begun.Credential.ServerKey, transcript))}", begun.Identity);
    }

    /// <summary>Returns the identity of a user, which lasts as long as the password of this credential.</summary>
    private Identity IdentityOf(string user, ScramCredential credential) =>
        new(Principal.User(user)) { IsRevoked = () => !credential.HasSamePassword(accounts.FindUser(user, mechanism)) };

    private async Task<(ScramCredential Credential, Identity? Identity)> FindAsync(string name, bool isToken)
    {
        if (isToken && accounts.FindToken(name) is { } token)
        {
            var owner = token.Owner with { IsRevoked = () => accounts.FindToken(name) is null };
            return (await LoginThreads.RunAsync(() => CredentialOf(mechanism, token.Password)), owner);
        }

        if (!isToken && accounts.FindUser(name, mechanism) is { } credential)
            return (credential, IdentityOf(name, credential));
        // A real token has a fresh salt for each login.
        return (isToken ? ScramDecoys.ForToken(mechanism) : DecoyFor(name), null);
    }

    private ScramCredential DecoyFor(string name) =>
        ScramDecoys.ForUser(mechanism, name, accounts.DecoySecret, accounts.ListCredentials(mechanism));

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
