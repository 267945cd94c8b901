namespace LogCluster.Server.Tests.Authentication;

/// <summary>The process of a node with every mechanism, mutual TLS and HTTPS. Only alice may do anything.</summary>
public sealed class SecuredNode : IAsyncLifetime
{
    public const string Password = "do-not-tell";

    internal TestAuthority Authority { get; } = new();

    internal BrokerProcess Process { get; private set; } = null!;

    public int SaslPort { get; } = Ports.Free();

    public string Sasl => $"127.0.0.1:{SaslPort}";

    public string Ssl { get; } = $"127.0.0.1:{Ports.Free()}";

    public string Https { get; } = $"https://127.0.0.1:{Ports.Free()}";

    public string AliceStore { get; private set; } = "";

    public async Task InitializeAsync()
    {
        AliceStore = Authority.Store("alice", Authority.Issue("CN=alice"));
        Authority.Write("token", Authority.Token());
        Process = BrokerProcess.Create([
            $"listeners=SASL_SSL://{Sasl},SSL://{Ssl}",
            $"logcluster.http.listener={Https}",
            Authority.Trust,
            .. Authority.OAuth,
            Authority.Store("node", Authority.Issue("CN=127.0.0.1")),
            "listener.name.ssl." + Authority.Store("old", Authority.Issue("CN=127.0.0.1", toDays: 3)),
            "ssl.client.auth=required",
            "ssl.principal.mapping.rules=RULE:CN=(.*)/$1/",
            "sasl.enabled.mechanisms=PLAIN,SCRAM-SHA-256,SCRAM-SHA-512,OAUTHBEARER",
            $"listener.name.sasl_ssl.plain.{GuardedListener.Jaas} user_alice=\"{Password}\" user_bob=\"{Password}\";",
            $"delegation.token.secret.key={Password}",
            "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer",
            "super.users=User:alice",
            "sasl.server.max.receive.size=5000",
            "logcluster.login.timeout.ms=5000",
            "connection.failed.authentication.delay.ms=300",
            $"logcluster.initial.scram.users=SCRAM-SHA-512=[name=alice,password={Password}];SCRAM-SHA-512=[name=carol,password={Password}]",
        ]);
        await Process.FormatAsync(
            "MkU3OEVBNTcwNTJENDM2Qg",
            "--add-scram",
            $"SCRAM-SHA-256=[name=alice,iterations=8192,password=\"{Password}\"]"
        );
        await StartAsync(Process);
    }

    public async Task DisposeAsync()
    {
        await Process.DisposeAsync();
        Authority.Dispose();
        Assert.DoesNotMatch($"{Password}|Exception", string.Join('\n', Process.Lines));
    }

    /// <summary>The properties of a Java client for alice.</summary>
    public string[] Login(string mechanism) =>
        [
            "security.protocol=SASL_SSL",
            "ssl.truststore.type=PEM",
            Authority.Trust,
            $"sasl.mechanism={mechanism}",
            .. mechanism switch
            {
                "OAUTHBEARER" => new[]
                {
                    "sasl.jaas.config=org.apache.kafka.common.security.oauthbearer.OAuthBearerLoginModule required;",
                    "sasl.login.callback.handler.class=org.apache.kafka.common.security.oauthbearer.OAuthBearerLoginCallbackHandler",
                    $"sasl.oauthbearer.token.endpoint.url=file:{Authority.PathOf("token")}",
                },
                "PLAIN" => [$"{GuardedListener.Jaas} username=\"alice\" password=\"{Password}\";"],
                _ => [ScramLogin("alice")],
            },
        ];

    public static string ScramLogin(string user) =>
        $"sasl.jaas.config=org.apache.kafka.common.security.scram.ScramLoginModule required username=\"{user}\" password=\"{Password}\";";

    internal Tool Logctl(string address, string[] properties, params string[] words) =>
        new(Executables.Logctl, [.. words, "-b", address, "--command-config", Authority.Write("client.properties", properties)]);

    internal static Task StartAsync(BrokerProcess node) => node.Launch();
}
