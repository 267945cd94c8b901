using LogCluster.Core.Security;
using LogCluster.Networking;
using LogCluster.Security.Settings;

namespace LogCluster.Security.Sasl;

/// <summary>Authenticates clients with the SASL mechanisms enabled on one listener. Thread-safe.</summary>
public sealed class SaslServer
{
    private const string Key = "sasl.enabled.mechanisms";

    private readonly List<ScramServer> _scram = [];
    private readonly IScramAccounts _accounts;
    private PlainServer? _plain;

    /// <summary>
    /// Prepares the mechanisms that the settings enable. Throws <see cref="InvalidDataException"/> with one plain sentence.
    /// </summary>
    public SaslServer(SecuritySettings settings, IScramAccounts accounts, TimeProvider time)
    {
        OpenSsl.Require();
        _accounts = accounts;
        Offers = [.. settings.List(Key).DefaultIfEmpty("nothing").Select(name => Add(name, settings.OfMechanism(name), accounts, time))];
    }

    internal IReadOnlyList<SaslOffer> Offers { get; }

    /// <summary>The mechanisms that take a name and a password.</summary>
    public IEnumerable<string> PasswordMechanisms => Offers.Select(offer => offer.Name).Where(name => name != SaslNames.OAuthBearer);

    /// <summary>The OAuth token validator; null if OAUTHBEARER is disabled.</summary>
    public OAuthServer? OAuth { get; private set; }

    /// <summary>Whether a SCRAM mechanism is enabled, so that users stored in the cluster metadata can authenticate.</summary>
    public bool HasScram => _scram.Count > 0;

    /// <summary>Whether the configuration names this user for PLAIN.</summary>
    public bool HasPlainUser(string user) => _plain?.Knows(user) == true;

    /// <summary>Whether PLAIN or SCRAM has a user of this name.</summary>
    public bool Knows(string user) => HasPlainUser(user) || _scram.Exists(scram => scram.Knows(user));

    /// <summary>Returns whether the password is correct for the named PLAIN or SCRAM user.</summary>
    public async Task<bool> AcceptsAsync(string user, string password) =>
        _plain?.Accepts(user, password) == true
        || (await Task.WhenAll(_scram.Select(scram => scram.IdentifyAsync(user, password)))).Any(identity => identity is not null);

    /// <summary>
    /// Authenticates a user name and secret, and returns the identity and maximum session lifetime. If the secret is a JSON Web Token, the
    /// token determines the user, as in RabbitMQ. Throws <see cref="LoginException"/>.
    /// </summary>
    internal async Task<(Identity Identity, TimeSpan SessionMax)> IdentifyAsync(string user, string secret)
    {
        var isToken = secret.StartsWith("eyJ", StringComparison.Ordinal) && secret.AsSpan().Count('.') == 2;
        if (isToken && OAuth is not null)
            return (await OAuth.IdentifyAsync(secret), SessionMaxOf(SaslNames.OAuthBearer));
        if (_plain?.Accepts(user, secret) == true)
            return (new(Principal.User(user)), SessionMaxOf(SaslNames.Plain));
        foreach (var scram in _scram)
        {
            if (await scram.IdentifyAsync(user, secret) is { } identity)
                return (identity, SessionMaxOf(scram.Name));
        }

        throw SaslNames.WrongPassword(user, Knows(user));
    }

    /// <summary>
    /// Finds the secret that verifies signatures: a PLAIN user's password, a SCRAM user's access key, or a delegation token.
    /// </summary>
    internal (string Secret, Identity Owner)? FindAccessKey(string id) =>
        _plain?.PasswordOf(id) is { } password ? (password, new(Principal.User(id)))
        : HasScram && _accounts.FindAccessKey(id) is { } key ? key
        : HasScram && _accounts.FindToken(id) is var (secret, owner)
            ? (secret, owner with { IsRevoked = () => _accounts.FindToken(id) is null })
        : null;

    private TimeSpan SessionMaxOf(string mechanism) => Offers.First(offer => offer.Name == mechanism).SessionMax;

    private SaslOffer Add(string name, SecuritySettings settings, IScramAccounts accounts, TimeProvider time)
    {
        settings.RefuseJavaClasses();
        var sessionMax = settings.ConnectionsMaxReauth;
        switch (name)
        {
            case SaslNames.OAuthBearer:
                RefuseForeignTokenRules(settings);
                OAuth = new OAuthServer(settings, time);
                return new(name, OAuth.RespondAsync, sessionMax);
            case SaslNames.Plain:
                _plain = new PlainServer(settings, async (user, password) => (await IdentifyAsync(user, password)).Identity);
                return new(name, _plain.RespondAsync, sessionMax);
            default:
                _scram.Add(new ScramServer(ScramMechanism.Find(name) ?? throw SaslNames.Unsupported(Key, name), accounts));
                return new(name, _scram[^1].RespondAsync, sessionMax);
        }
    }

    /// <summary>
    /// Rejects the JAAS options that configure token validation for Strimzi's plugin or Kafka's unsigned token validator.
    /// </summary>
    private static void RefuseForeignTokenRules(SecuritySettings settings)
    {
        foreach (var option in JaasOptions.Of(settings).Keys)
        {
            if (option.StartsWith("oauth.", StringComparison.Ordinal) || option.StartsWith("unsecuredValidator", StringComparison.Ordinal))
                throw new InvalidDataException($"{JaasOptions.Key} has {option}, but tokens are checked only by sasl.oauthbearer.*.");
        }
    }
}

/// <summary>An enabled SASL mechanism, with the handler for its first message and its maximum session lifetime.</summary>
/// <param name="SessionMax">Zero or less for no limit.</param>
internal sealed record SaslOffer(string Name, SaslResponder First, TimeSpan SessionMax);
