using System.Globalization;

namespace LogCluster.Security.Settings;

/// <summary>
/// Resolves the Kafka TLS and SASL settings of one client, listener or mechanism. Readers throw <see cref="InvalidDataException"/> with a
/// one-sentence message for an invalid value. Immutable.
/// </summary>
/// <param name="find">The value of a full key; null if it has none.</param>
/// <param name="prefixes">The key prefixes to try, in order, before the unprefixed key (KIP-103).</param>
public sealed class SecuritySettings(Func<string, string?> find, params string[] prefixes)
{
    private const string KafkaPackage = "org.apache.kafka.common.security.";

    private static readonly string[] ClassKeys =
    [
        "principal.builder.class",
        "sasl.client.callback.handler.class",
        "sasl.login.callback.handler.class",
        "sasl.login.class",
        "sasl.oauthbearer.jwt.retriever.class",
        "sasl.oauthbearer.jwt.validator.class",
        "sasl.server.callback.handler.class",
        "security.providers",
        "ssl.engine.factory.class",
    ];

    /// <summary>The Kafka plugin classes whose functionality LogCluster provides natively.</summary>
    private static readonly string[] BuiltIn =
    [
        "BrokerJwtValidator",
        "ClientCredentialsJwtRetriever",
        "DefaultJwtRetriever",
        "DefaultJwtValidator",
        "DefaultKafkaPrincipalBuilder",
        "DefaultSslEngineFactory",
        "FileJwtRetriever",
        "OAuthBearerLoginCallbackHandler",
        "OAuthBearerValidatorCallbackHandler",
        "PlainServerCallbackHandler",
    ];

    public string? AuthorizerClassName => Text("authorizer.class.name");
    public TimeSpan ConnectionFailedAuthenticationDelay => Milliseconds("connection.failed.authentication.delay.ms");
    public TimeSpan ConnectionsMaxReauth => Milliseconds("connections.max.reauth.ms");
    public string? DelegationTokenSecretKey => Text("delegation.token.secret.key");
    public TimeSpan LoginTimeout => Milliseconds("logcluster.login.timeout.ms");
    public string OAuthClientCredentialsClientId => Required("sasl.oauthbearer.client.credentials.client.id");
    public string OAuthClientCredentialsClientSecret => Required("sasl.oauthbearer.client.credentials.client.secret");
    public int OAuthClockSkewSeconds => Number("sasl.oauthbearer.clock.skew.seconds");
    public string OAuthExpectedIssuer => Required("sasl.oauthbearer.expected.issuer");
    public TimeSpan OAuthJwksEndpointRefresh => Milliseconds("sasl.oauthbearer.jwks.endpoint.refresh.ms");
    public string? OAuthScope => Text("sasl.oauthbearer.scope");
    public string OAuthSubClaimName => Required("sasl.oauthbearer.sub.claim.name");
    public string RequiredSslKeyPassword => Required("ssl.key.password");
    public int SaslServerMaxReceiveSize => Number("sasl.server.max.receive.size");
    public string? SecurityProtocol => Text("security.protocol");
    public string[] SslCipherSuites => List("ssl.cipher.suites");
    public string? SslClientAuth => Text("ssl.client.auth");
    public string[] SslEnabledProtocols => List("ssl.enabled.protocols");
    public string? SslEndpointIdentificationAlgorithm => Raw("ssl.endpoint.identification.algorithm");
    public string? SslKeyLocation => Text("logcluster.ssl.key.location");
    public string? SslKeyPassword => Text("ssl.key.password");

    /// <summary>The name of the listener in lower case; null for a client.</summary>
    internal string? Listener { get; private init; }

    public SecuritySettings OfListener(string name) =>
        new(find, $"listener.name.{name.ToLowerInvariant()}.") { Listener = name.ToLowerInvariant() };

    public SecuritySettings OfMechanism(string name) =>
        prefixes is [var listener] ? new(find, $"{listener}{name.ToLowerInvariant()}.", listener) { Listener = Listener } : this;

    /// <summary>Returns the value of a key; null if it has none, or an empty one.</summary>
    public string? Text(string key) => Raw(key) is { Length: > 0 } value ? value : null;

    /// <summary>Returns a setting's value even if it is empty, because an empty value disables some checks.</summary>
    public string? Raw(string key) => Prefixed(key) ?? find(key);

    /// <summary>Returns a setting's listener-specific override; null if there is none.</summary>
    public string? Prefixed(string key) => prefixes.Select(prefix => find(prefix + key)).FirstOrDefault(value => value is not null);

    public string Required(string key) => Text(key) ?? throw new InvalidDataException($"{key} is not set.");

    public string[] List(string key) =>
        (Text(key) ?? "").Split(',', StringSplitOptions.TrimEntries | StringSplitOptions.RemoveEmptyEntries);

    /// <summary>Returns a numeric node setting, which the node has already validated or defaulted.</summary>
    private int Number(string key) => int.CreateSaturating(long.Parse(Required(key), CultureInfo.InvariantCulture));

    private TimeSpan Milliseconds(string key) => TimeSpan.FromMilliseconds(Number(key));

    /// <summary>Rejects settings that name unsupported Java plugins. Ignoring a plugin could remove the only access control.</summary>
    public void RefuseJavaClasses()
    {
        foreach (var key in ClassKeys)
        {
            if (
                Text(key) is { } name
                && !(
                    name.StartsWith(KafkaPackage, StringComparison.Ordinal) && BuiltIn.Contains(name.Split('.')[^1], StringComparer.Ordinal)
                )
            )
                throw new InvalidDataException($"{key} is {name}, but LogCluster cannot run Java classes.");
        }
    }
}
