using LogCluster.Core.Security;
using LogCluster.Metadata.Images;
using LogCluster.Security.Sasl;

namespace LogCluster.Node.Authentication;

/// <summary>Looks up SCRAM users, delegation tokens and access keys in the cluster metadata. Thread-safe.</summary>
/// <param name="tokenSecret"><c>delegation.token.secret.key</c>; null if tokens are off.</param>
/// <param name="own">
/// On a controller listener, this node's own credentials. They override the metadata, because controllers receive the metadata only after
/// they have authenticated to each other.
/// </param>
internal sealed class NodeAccounts(Func<CredentialsImage> credentials, Func<string> decoySecret, string? tokenSecret, SaslLogin? own)
    : IScramAccounts
{
    private readonly ScramCredential? _own =
        own?.Account is { } account && ScramMechanism.Find(own.Mechanism) is { } scram
            ? ScramServer.CredentialOf(scram, account.Password)
            : null;

    public string DecoySecret => decoySecret();

    public IEnumerable<ScramCredential> ListCredentials(ScramMechanism mechanism) =>
        credentials().Users.Values.Select(user => user.GetValueOrDefault(mechanism.Code)).OfType<ScramCredential>();

    public ScramCredential? FindUser(string name, ScramMechanism mechanism) =>
        own?.Mechanism == mechanism.Name && own.Account?.User == name ? _own : credentials().Find(name, mechanism);

    public (string Password, Identity Owner)? FindToken(string id)
    {
        if (tokenSecret is null || !credentials().Tokens.TryGetValue(id, out var token) || Principal.TryParse(token.Owner) is not { } owner)
            return null;
        var expiryMs = Math.Clamp(token.ExpirationTimestamp, 0, DateTimeOffset.MaxValue.ToUnixTimeMilliseconds());
        return (
            Convert.ToBase64String(CredentialsImage.HmacOf(id, tokenSecret)),
            new Identity(owner, DateTimeOffset.FromUnixTimeMilliseconds(expiryMs), IsTokenAuthenticated: true)
        );
    }

    public (string Secret, Identity Owner)? FindAccessKey(string id) =>
        credentials().FindAccessKey(id) is var (user, key)
            ? (key.Secret, new Identity(Principal.User(user)) { IsRevoked = () => !credentials().AccessKeysOf(user).Contains(key) })
            : null;
}
