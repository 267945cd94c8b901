using System.Text;
using LogCluster.Core;
using LogCluster.Core.Security;
using LogCluster.Networking;
using LogCluster.Protocol;
using LogCluster.Security.Settings;

namespace LogCluster.Security.Sasl;

/// <summary>Logs a client in with SaslHandshake and SaslAuthenticate (KIP-152). Thread-safe.</summary>
public sealed class SaslLogin : ILogin
{
    /// <summary>The version of both SASL APIs. It wraps SASL messages in Kafka requests, and reports the session lifetime.</summary>
    private const short Version = 1;

    private readonly Func<SaslExchange, Task> _converse;
    private readonly OAuthClient? _oauth;

    /// <summary>
    /// Reads the mechanism and the credentials from the settings. Throws <see cref="InvalidDataException"/> with one plain sentence.
    /// </summary>
    /// <param name="mechanismKey">The key that names the mechanism.</param>
    public SaslLogin(SecuritySettings settings, string mechanismKey, TimeProvider time)
    {
        OpenSsl.Require();
        Mechanism = settings.Required(mechanismKey);
        var own = settings.OfMechanism(Mechanism);
        own.RefuseJavaClasses();
        if (Mechanism == SaslNames.OAuthBearer)
        {
            _oauth = new(own, time);
            _converse = _oauth.RunAsync;
            return;
        }

        var scram = ScramMechanism.Find(Mechanism);
        if (scram is null && Mechanism != SaslNames.Plain)
            throw SaslNames.Unsupported(mechanismKey, Mechanism);
        var options = JaasOptions.Of(own);
        if (!options.TryGetValue("username", out var user) || !options.TryGetValue("password", out var password))
            throw new InvalidDataException(
                $"Authentication with {Mechanism} requires username and password in {JaasOptions.Key} or a JAAS file."
            );
        var isToken = "true".Equals(options.GetValueOrDefault("tokenauth"), StringComparison.OrdinalIgnoreCase);
        Account = isToken ? null : (user, password);
        _converse = ConversationOf(scram, user, password, isToken);
    }

    /// <summary>Configures authentication with a user name and a password.</summary>
    /// <param name="mechanism">PLAIN, SCRAM-SHA-256 or SCRAM-SHA-512.</param>
    public SaslLogin(string mechanism, string user, string password) =>
        (Mechanism, Account, _converse) = (
            mechanism,
            (user, password),
            ConversationOf(ScramMechanism.Find(mechanism), user, password, isToken: false)
        );

    /// <summary>Configures authentication with an OAuth bearer token.</summary>
    /// <param name="token">Returns the current token for OAUTHBEARER.</param>
    public SaslLogin(Func<string> token) =>
        (Mechanism, _converse) = (SaslNames.OAuthBearer, exchange => OAuthClient.ShowAsync(exchange, token()));

    private static Func<SaslExchange, Task> ConversationOf(ScramMechanism? scram, string user, string password, bool isToken) =>
        scram is null ? exchange => exchange($"\0{user}\0{password}") : new ScramClient(scram, user, password, isToken).RunAsync;

    public string Mechanism { get; }

    /// <summary>The user and the password; null for a login with a token.</summary>
    public (string User, string Password)? Account { get; }

    /// <summary>Called with the reason when authentication is rejected.</summary>
    public Action<string>? Refused { get; init; }

    public Task PrepareAsync() => _oauth?.PrepareAsync() ?? Task.CompletedTask;

    public async Task<TimeSpan?> RunAsync(ILoginCalls connection)
    {
        var lifetimeMs = 0L;
        try
        {
            using var offer = await connection.SendAsync(new SaslHandshakeRequest { Mechanism = Mechanism }, Version);
            if (offer.Body.ErrorCode != ErrorCode.None)
                throw new LoginException(
                    offer.Body.Mechanisms is []
                        ? "The listener does not use SASL."
                        : $"The listener offers {string.Join(", ", offer.Body.Mechanisms)}."
                );
            await _converse(ExchangeAsync);
            return lifetimeMs > 0 ? TimeSpan.FromMilliseconds(int.CreateSaturating(lifetimeMs)) : null;
        }
        catch (LoginException e)
        {
            var sentence = $"Cannot authenticate to {connection.Remote} with {Mechanism}: {e.Message}";
            Refused?.Invoke(sentence);
            throw new LoginException(sentence, e);
        }

        async Task<string> ExchangeAsync(string message)
        {
            using var response = await connection.SendAsync(
                new SaslAuthenticateRequest { AuthBytes = Encoding.UTF8.GetBytes(message) },
                Version
            );
            if (response.Body.ErrorCode != ErrorCode.None)
                throw new LoginException(Excerpt.Of(response.Body.ErrorMessage ?? $"{response.Body.ErrorCode}"));
            lifetimeMs = response.Body.SessionLifetimeMs;
            return Encoding.UTF8.GetString(response.Body.AuthBytes.Span);
        }
    }
}
