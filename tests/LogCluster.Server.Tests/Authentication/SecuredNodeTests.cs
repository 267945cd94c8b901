using System.Diagnostics;
using System.Net;
using System.Net.Sockets;
using System.Text;
using Confluent.Kafka;
using LogCluster.Core.Security;
using LogCluster.Networking;
using LogCluster.Protocol;
using LogCluster.Security;
using LogCluster.Security.Tls;

namespace LogCluster.Server.Tests.Authentication;

[Trait("Category", "Slow")]
public sealed class SecuredNodeTests(SecuredNode node) : IClassFixture<SecuredNode>
{
    public static TheoryData<string> Mechanisms => ["PLAIN", "SCRAM-SHA-256", "SCRAM-SHA-512", "OAUTHBEARER"];

    private string Authority => node.Authority.PathOf("ca.crt");

    private string[] ByCertificate => ["security.protocol=SSL", node.Authority.Trust, node.AliceStore];

    internal static Task<BrokerClient> ConnectAsync(string address, params string[] properties) =>
        BrokerClient.ConnectAsync(
            ClientSecurity.Of(GuardedListener.Settings(properties), TimeProvider.System).Over(GuardedListener.Network),
            new PeerAddress("127.0.0.1", IPEndPoint.Parse(address).Port),
            "test",
            TimeProvider.System,
            Wait.DefaultTimeout
        );

    [Theory]
    [MemberData(nameof(Mechanisms))]
    public async Task Confluent_produces_and_logctl_consumes(string mechanism)
    {
        var config = new ProducerConfig
        {
            BootstrapServers = node.Sasl,
            SecurityProtocol = SecurityProtocol.SaslSsl,
            SslCaLocation = Authority,
            SaslUsername = "alice",
            SaslPassword = SecuredNode.Password,
            MessageTimeoutMs = 30_000,
        };
        config.Set("sasl.mechanism", mechanism);
        using var producer = new ProducerBuilder<Null, string>(config)
            .SetOAuthBearerTokenRefreshHandler(
                (client, _) => client.OAuthBearerSetToken(node.Authority.Token(), 4_000_000_000_000, "alice")
            )
            .Build();
        var value = string.Join(' ', Enumerable.Range(0, 120_000));
        await producer.ProduceAsync(mechanism, new() { Value = value });
        Assert.Contains(
            value,
            await node.Logctl(node.Sasl, node.Login(mechanism), "consume", mechanism, "--from", "earliest").OutputAsync(),
            StringComparison.Ordinal
        );
    }

    [Theory]
    [InlineData("node", "kafkajs-login.cjs")]
    [InlineData("/usr/bin/python3", "python-login.py")]
    public async Task A_script_produces_with_each_mechanism(string program, string script) =>
        Assert.Equal(
            "0\n1\n2\n3\n",
            await new Tool(
                program,
                Path.Combine(Repository.Clients, script),
                node.Sasl,
                Authority,
                SecuredNode.Password,
                node.Authority.Token()
            ).OutputAsync()
        );

    [Theory]
    [InlineData("sasl.mechanism=PLAIN")]
    [InlineData("sasl.mechanism=SCRAM-SHA-256")]
    [InlineData("sasl.mechanism=SCRAM-SHA-512")]
    [InlineData("security.protocol=SSL")]
    public async Task Kcat_produces(string way)
    {
        string[] settings =
        [
            "security.protocol=SASL_SSL",
            $"ssl.ca.location={Authority}",
            "sasl.username=alice",
            $"sasl.password={SecuredNode.Password}",
            $"ssl.certificate.location={node.Authority.PathOf("alice/tls.crt")}",
            $"ssl.key.location={node.Authority.PathOf("alice/tls.key")}",
            "message.timeout.ms=30000",
            way,
            "",
        ];
        var address = way.EndsWith("SSL", StringComparison.Ordinal) ? node.Ssl : node.Sasl;
        await new Tool(
            "kcat",
            "-F",
            node.Authority.Write("kcat.conf", settings),
            "-b",
            address,
            "-P",
            "-t",
            "kcat",
            Authority
        ).OutputAsync();
    }

    [KafkaToolsFact]
    public Task A_tool_of_Kafka_logs_in() => A_tool_of_Kafka_creates_a_topic("SCRAM-SHA-512");

    [KafkaToolsTheory]
    [Trait("Category", "Long")]
    [MemberData(nameof(Mechanisms))]
    public async Task A_tool_of_Kafka_creates_a_topic(string mechanism)
    {
        var (java, arguments) = KafkaTools.Class(
            "org.apache.kafka.tools.TopicCommand",
            "--bootstrap-server",
            node.Sasl,
            "--command-config",
            node.Authority.Write("java.properties", node.Login(mechanism)),
            "--create",
            "--topic",
            $"java-{Guid.NewGuid()}"
        );
        var allowed = $"-Dorg.apache.kafka.sasl.oauthbearer.allowed.urls=file:{node.Authority.PathOf("token")}";
        Assert.Contains(
            "Created topic",
            await new Tool(java, ["-XX:TieredStopAtLevel=1", allowed, .. arguments]).OutputAsync(),
            StringComparison.Ordinal
        );
    }

    [Fact]
    public async Task A_delegation_token_logs_in_as_its_owner_and_gets_no_further_token()
    {
        using var owner = await ConnectAsync(node.Ssl, ByCertificate);
        var request = new CreateDelegationTokenRequest { MaxLifetimeMs = -1 };
        using var token = await owner.SendAsync(request, 2, Wait.DefaultTimeout);
        var password = Convert.ToBase64String(token.Body.Hmac.Span);
        string[] login =
        [
            .. node.Login("SCRAM-SHA-512"),
            $"{GuardedListener.Jaas} username={token.Body.TokenId} password='{password}' tokenauth=true;",
        ];
        await node.Logctl(node.Sasl, login, "topics", "create", "delegated").OutputAsync();
        using var bearer = await ConnectAsync(node.Sasl, login);
        using var further = await bearer.SendAsync(request, 2, Wait.DefaultTimeout);
        Assert.Equal(Core.ErrorCode.DelegationTokenRequestNotAllowed, further.Body.ErrorCode);
    }

    [Theory]
    [InlineData("users")]
    [InlineData("tenants")]
    public async Task A_name_is_not_free_while_it_owns_a_token(string kind)
    {
        using var admin = await ConnectAsync(node.Ssl, ByCertificate);
        using var token = await admin.SendAsync(
            new CreateDelegationTokenRequest { OwnerPrincipalType = "User", OwnerPrincipalName = kind },
            3,
            Wait.DefaultTimeout
        );
        var create = node.Logctl(node.Ssl, ByCertificate, kind, "create", kind, "--generate");
        Assert.Contains("still owns", (await create.TryAsync()).Errors, StringComparison.Ordinal);
        using var expired = await admin.SendAsync(
            new ExpireDelegationTokenRequest { Hmac = token.Body.Hmac, ExpiryTimePeriodMs = -1 },
            2,
            Wait.DefaultTimeout
        );
        await create.OutputAsync();
    }

    [Fact]
    public async Task Logctl_says_what_it_lacks()
    {
        Assert.Contains("uses TLS", await ErrorAsync(node.Sasl), StringComparison.Ordinal);
        Assert.Contains("not trusted here", await ErrorAsync(node.Sasl, "security.protocol=SSL"), StringComparison.Ordinal);
        Assert.Contains("requires authentication with PLAIN or", await ErrorAsync(node.Sasl, ByCertificate), StringComparison.Ordinal);
        Assert.Contains("may require a client certificate", await ErrorAsync(node.Ssl, ByCertificate[..2]), StringComparison.Ordinal);
        Assert.Contains(
            "does not use SASL",
            await ErrorAsync(node.Ssl, [.. node.Login("PLAIN"), node.AliceStore]),
            StringComparison.Ordinal
        );
        Assert.Contains(
            "credentials are not valid",
            await ErrorAsync(node.Sasl, [.. node.Login("SCRAM-SHA-256"), SecuredNode.ScramLogin(SecuredNode.Password)]),
            StringComparison.Ordinal
        );
        Assert.Matches("Refused .* on the listener SASL_SSL: The client does not use TLS", string.Join('\n', node.Process.Lines));

        async Task<string> ErrorAsync(string address, params string[] properties) =>
            (await node.Logctl(address, properties, "topics", "create", "x").TryAsync()).Errors;
    }

    [Fact]
    public async Task Logctl_finds_its_file_in_a_context_or_a_variable_and_warns_of_the_expiry()
    {
        var (contexts, file) = (node.Authority.PathOf("contexts"), node.Authority.Write("own.properties", ByCertificate));
        await new Tool(
            Executables.Logctl,
            "context",
            "set",
            "prod",
            node.Ssl,
            "--command-config",
            file,
            "--context",
            contexts
        ).OutputAsync();
        Assert.Contains(
            "the certificate of broker 1 expires at",
            (await new Tool(Executables.Logctl, "health", "--context", contexts).TryAsync()).Output,
            StringComparison.Ordinal
        );
        node.Authority.Write("own.properties", node.Login("PLAIN"));
        Assert.Contains(
            "are valid until",
            (await new Tool("env", $"LOGCLUSTER_COMMAND_CONFIG={file}", Executables.Logctl, "health", "-b", node.Sasl).TryAsync()).Output,
            StringComparison.Ordinal
        );
    }

    [Fact]
    public async Task Https_knows_its_caller_by_password_or_certificate()
    {
        using var http = Open(node.Authority.Trust);
        Assert.Equal(HttpStatusCode.OK, await StatusAsync($"alice:{SecuredNode.Password}"));
        // The same connection must not remember the login.
        Assert.NotEqual(HttpStatusCode.OK, await StatusAsync(null));
        Assert.Equal(HttpStatusCode.Forbidden, await StatusAsync($"carol:{SecuredNode.Password}"));
        Assert.Equal(HttpStatusCode.Unauthorized, await StatusAsync("alice:guess"));
        using var certified = Open(ByCertificate);
        Assert.Contains("on the listener HTTP", await certified.GetStringAsync(new Uri($"{node.Https}/log")), StringComparison.Ordinal);
        var metrics = await certified.GetStringAsync(new Uri($"{node.Https}/metrics"));
        Assert.Contains("logcluster_login_failures_total{listener=\"HTTP\"} 1", metrics, StringComparison.Ordinal);
        Assert.Contains("logcluster_certificate_expiration_timestamp_seconds{listener=\"SSL\"}", metrics, StringComparison.Ordinal);

        static HttpClient Open(params string[] lines) =>
            new(
                new SocketsHttpHandler
                {
                    SslOptions = new TlsContext(GuardedListener.Settings(lines), TimeProvider.System).OptionsFor("127.0.0.1"),
                }
            );

        async Task<HttpStatusCode> StatusAsync(string? login)
        {
            http.DefaultRequestHeaders.Authorization = login is null
                ? null
                : new("Basic", Convert.ToBase64String(Encoding.UTF8.GetBytes(login)));
            using var response = await http.GetAsync(new Uri($"{node.Https}/log"));
            return response.StatusCode;
        }
    }

    [Fact]
    public async Task The_limits_before_a_login_are_those_of_the_configuration()
    {
        using var silent = new TcpClient("127.0.0.1", node.SaslPort);
        var closed = silent.GetStream().ReadAsync(new byte[1]).AsTask().WaitAsync(TimeSpan.FromSeconds(9.9));
        using var large = await ConnectAsync(node.Sasl, ByCertificate);
        await Assert.ThrowsAsync<IOException>(() =>
            large.SendAsync(new SaslHandshakeRequest { Mechanism = new string('x', 5_000) }, 1, Wait.DefaultTimeout)
        );
        using var wrong = await ConnectAsync(node.Sasl, ByCertificate);
        var clock = Stopwatch.StartNew();
        using var refusal = await wrong.SendAsync(new SaslHandshakeRequest { Mechanism = "GSSAPI" }, 1, Wait.DefaultTimeout);
        Assert.True(clock.ElapsedMilliseconds >= 280);
        Assert.Equal(0, await closed);
    }

    [Fact]
    public async Task A_connection_outlasts_a_repeated_credential_but_not_its_user_even_if_the_name_is_reused_at_once()
    {
        using var admin = await ConnectAsync(node.Ssl, ByCertificate);
        await AlterAsync(Creation(salt: 1));
        using var dave = await LogInAsync();
        await AlterAsync(Creation(salt: 1));
        await GuardedListener.AskAsync(dave);
        await AlterAsync(new() { Deletions = [new() { Name = "dave", Mechanism = ScramMechanism.Sha512.Code }] });
        await AlterAsync(Creation(salt: 2));
        using var namesake = await LogInAsync();
        await Assert.ThrowsAnyAsync<IOException>(() => GuardedListener.AskAsync(dave));
        await GuardedListener.AskAsync(namesake);

        Task<BrokerClient> LogInAsync() => ConnectAsync(node.Sasl, [.. node.Login("SCRAM-SHA-512"), SecuredNode.ScramLogin("dave")]);

        async Task AlterAsync(AlterUserScramCredentialsRequest request)
        {
            using var response = await admin.SendAsync(request, 0, Wait.DefaultTimeout);
            await Wait.UntilAsync(async () =>
            {
                using var known = await admin.SendAsync(
                    new DescribeUserScramCredentialsRequest { Users = [new() { Name = "dave" }] },
                    0,
                    Wait.DefaultTimeout
                );
                return known.Body.Results[0].CredentialInfos.Count == request.Upsertions.Count;
            });
        }

        static AlterUserScramCredentialsRequest Creation(byte salt) =>
            new()
            {
                Upsertions =
                [
                    new()
                    {
                        Name = "dave",
                        Mechanism = ScramMechanism.Sha512.Code,
                        Iterations = 4096,
                        Salt = new[] { salt },
                        SaltedPassword = ScramMechanism.Sha512.SaltPassword(SecuredNode.Password, [salt], 4096),
                    },
                ],
            };
    }
}
