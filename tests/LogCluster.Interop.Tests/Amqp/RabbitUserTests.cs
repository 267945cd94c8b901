using System.Net;
using System.Security.Cryptography.X509Certificates;
using RabbitMQ.Client;
using RabbitMQ.Client.Exceptions;
using Lite = Amqp;

namespace LogCluster.Interop.Amqp;

/// <summary>The default user, the definitions at a start, RabbitMQ's hashes, and the console on the port of the management API.</summary>
public sealed class RabbitUserTests : IDisposable
{
    /// <summary>The hashes are of the passwords first and second.</summary>
    private const string Definitions = """
        {
          "vhosts": [{"name": "shop"}],
          "users": [
            {"name": "boss", "tags": ["administrator"], "password_hash": "kI3GCoddVAsXQSktqDOKtLOvCCqNegvl/qkKwkS85JvcHs1y"},
            {
              "name": "clerk",
              "hashing_algorithm": "rabbit_password_hashing_sha512",
              "password_hash": "kI3GCgF5o+OzU7PrQDj/6/OK7sAC/j6fXCDtluuz+A+Ae2UYDOMA3GI/aIBgaE+Swb4LWLdImbO8VA9G/90k7qers90="
            }
          ],
          "permissions": [{"vhost": "shop", "user": "clerk", "configure": "", "write": ".*", "read": "^orders$"}],
          "queues": [{"vhost": "shop", "name": "orders", "durable": true}]
        }
        """;

    private const string FullPermission = """{"configure":".*","write":".*","read":".*"}""";

    private static readonly string[] App = ["RABBITMQ_DEFAULT_USER=app", "RABBITMQ_DEFAULT_PASS=secret"];

    private readonly string _file = Path.GetTempFileName();
    private readonly string _config = Path.GetTempFileName();

    public void Dispose() => Array.ForEach([_file, _config], File.Delete);

    [Fact]
    public async Task Only_the_default_user_and_those_of_the_definitions_get_in()
    {
        await using var node = await StartWithDefinitionsAsync();
        await RefuseAsync(node, "guest:guest");
        await RefuseAsync(node, "clerk:first");
        Assert.NotEqual(
            0,
            (await new Tool(Executables.Logctl, "-b", node.Brokers.Bootstrap, "--timeout=2", "topics", "list").TryAsync()).ExitCode
        );
        await using var clerk = await ConnectAsync(node, "clerk:second");
        await clerk.PublishAsync("orders", "first order");
        Assert.Equal("first order", await clerk.GetAsync("orders"));

        using var browser = new HttpClient(new SocketsHttpHandler { UseProxy = false })
        {
            BaseAddress = new($"http://127.0.0.1:{node.ApiPorts[0]}"),
        };
        Assert.Contains("<html", await browser.GetStringAsync(new Uri("/", UriKind.Relative)), StringComparison.Ordinal);
        browser.DefaultRequestHeaders.Add("X-Requested-With", "console");
        foreach (var (password, isRight) in new[] { ("wrong", false), ("first", true) })
        {
            using var login = await browser.PostAsJsonAsync("/api/session", new { user = "boss", password });
            Assert.True(
                isRight ? login.IsSuccessStatusCode : login.StatusCode == HttpStatusCode.Unauthorized,
                await login.Content.ReadAsStringAsync()
            );
        }

        using var untagged = await browser.PostAsJsonAsync("/api/session", new { user = "clerk", password = "second" });
        Assert.Equal(HttpStatusCode.Forbidden, untagged.StatusCode);

        using ApiClient app = new(node.ApiPorts[0], "app:secret"),
            boss = new(node.ApiPorts[0], "boss:first");
        await app.ExpectAsync(200, "GET users");
        await boss.ExpectAsync(204, "DELETE users/clerk");
        await Wait.UntilAsync(() => !clerk.Connection.IsOpen);
        await boss.ExpectAsync(204, "DELETE users/app");
        await node.Nodes[0].RestartAsync(killed: false);
        await RefuseAsync(node, "app:secret");
    }

    [Fact]
    public async Task A_default_user_with_a_new_name_replaces_a_deleted_one()
    {
        await File.WriteAllTextAsync(_config, "default_user = app\ndefault_pass = secret");
        await using var node = await AmqpNodes.StartWithVariablesAsync($"RABBITMQ_CONFIG_FILE={_config}");
        using var app = new ApiClient(node.ApiPorts[0], "app:secret");
        await app.ExpectAsync(201, "PUT users/boss", new { password = "first", tags = "administrator" });
        await app.ExpectAsync(204, "DELETE users/app");
        await File.WriteAllTextAsync(_config, "default_user = heir\ndefault_pass = secret");
        await node.Nodes[0].RestartAsync(killed: false);
        using var heir = new ApiClient(node.ApiPorts[0], "heir:secret");
        await heir.ExpectAsync(200, "GET users");
    }

    [Fact]
    public async Task A_move_copies_users_and_its_dry_run_foresees_what_the_target_refuses()
    {
        await using var from = await StartWithDefinitionsAsync();
        await using var to = await AmqpNodes.StartWithVariablesAsync("RABBITMQ_DEFAULT_USER=app", "RABBITMQ_DEFAULT_PASS=other");
        using var api = new ApiClient(to.ApiPorts[0], "app:other");
        using var source = new ApiClient(from.ApiPorts[0], "app:secret");
        await source.ExpectAsync(201, "PUT permissions/shop/app", FullPermission);
        await api.ExpectAsync(201, "PUT users/mover", new { password = "m", tags = "administrator" });
        Assert.Contains("would refuse the messages", (await Migrate("mover:m", to.AmqpPorts[0]).TryAsync()).Errors);
        await api.ExpectAsync(201, "PUT vhosts/shop");
        Assert.Contains("Cannot open vhost", (await Migrate("app:other", Ports.Free()).TryAsync()).Errors);
        await api.ExpectAsync(201, "PUT queues/shop/orders", new { durable = false });
        Assert.Contains("inequivalent arg 'durable'", (await Migrate("app:other", to.AmqpPorts[0]).TryAsync()).Errors);
        await api.ExpectAsync(204, "DELETE queues/shop/orders");

        await api.ExpectAsync(201, "PUT users/clerk", new { password = "own" });
        Assert.Contains("clerk (users): the target has this user too", (await Migrate("app:other", to.AmqpPorts[0]).TryAsync()).Errors);
        await Migrate("app:other", to.AmqpPorts[0], "--execute").RunAsync();
        await using var clerk = await ConnectAsync(to, "clerk:second");
        Assert.Equal("^orders$", await api.ReadAsync("permissions/shop/clerk", "read"));
        Assert.DoesNotContain("clerk", (await Migrate("app:other", to.AmqpPorts[0]).TryAsync()).Errors);

        await source.ExpectAsync(204, "DELETE users/clerk");
        Assert.Contains("clerk (permissions of shop): only the target", (await Migrate("app:other", to.AmqpPorts[0]).TryAsync()).Errors);

        Tool Migrate(string login, int port, params string[] options) =>
            new(
                Executables.Logctl,
                [
                    "migrate",
                    "rabbitmq",
                    "--timeout=60",
                    "--vhost=shop",
                    $"--from=amqp://app:secret@127.0.0.1:{from.AmqpPorts[0]}",
                    $"--from-api=http://127.0.0.1:{from.ApiPorts[0]}",
                    $"--to=amqp://{login}@127.0.0.1:{port}",
                    $"--to-api=http://127.0.0.1:{to.ApiPorts[0]}",
                    .. options,
                ]
            );
    }

    [Fact]
    public async Task A_default_user_that_would_not_keep_guest_out_stops_the_start()
    {
        await using var node = BrokerProcess.CreateThrough(
            ["env", .. App],
            $"amqp.listeners=PLAINTEXT://127.0.0.1:{Ports.Free()}",
            "listener.security.protocol.map=PLAINTEXT:PLAINTEXT"
        );
        await Assert.ThrowsAnyAsync<Exception>(node.Launch);
        Assert.Equal(1, await node.EndAsync());
        Assert.Contains(node.Lines, line => line.StartsWith("RABBITMQ_DEFAULT_USER cannot be used", StringComparison.Ordinal));
    }

    [Theory]
    [InlineData("default_user = app", "start created guest")]
    [InlineData("", "enable no authorizer")]
    public async Task A_changed_configuration_that_would_admit_strangers_prevents_startup(string changed, string error)
    {
        await File.WriteAllTextAsync(_file, "default_user = guest");
        await using var node = await AmqpNodes.StartWithVariablesAsync($"RABBITMQ_CONFIG_FILE={_file}");
        await node.Nodes[0].TerminateAsync();
        await File.WriteAllTextAsync(_file, changed);
        await Assert.ThrowsAnyAsync<Exception>(node.Nodes[0].Launch);
        Assert.Equal(1, await node.Nodes[0].EndAsync());
        Assert.Contains(node.Nodes[0].Lines, line => line.Contains(error, StringComparison.Ordinal));
    }

    [Fact]
    public async Task A_tenant_has_its_virtual_host()
    {
        await using var node = await AmqpNodes.StartAsync(
            1,
            "amqp.virtual.hosts=/,old",
            "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer",
            "super.users=User:ANONYMOUS"
        );
        foreach (var tenant in new[] { "shop", "bank" })
            await new Tool(Executables.Logctl, "-b", node.Brokers.Bootstrap, "tenants", "create", tenant, "--generate").RunAsync();
        using var api = new ApiClient(node.ApiPorts[0]);
        await api.UntilAsync("/; bank; old; shop", "vhosts", "name");
    }

    [Fact]
    public async Task A_restart_survives_what_clients_have_changed_and_undoes_no_password()
    {
        await using var node = await StartWithDefinitionsAsync();
        using (var before = new ApiClient(node.ApiPorts[0], "app:secret"))
        {
            await before.ExpectAsync(201, "PUT permissions/shop/app", FullPermission);
            await before.ExpectAsync(204, "DELETE queues/shop/orders");
            await before.ExpectAsync(201, "PUT queues/shop/orders", """{"durable":true,"arguments":{"x-message-ttl":600000}}""");
            await before.ExpectAsync(204, "PUT users/clerk", new { password = "rotated" });
        }

        var changed = Definitions
            .Replace(
                "\"password_hash\": \"kI3GCoddVAsXQSktqDOKtLOvCCqNegvl/qkKwkS85JvcHs1y\"",
                "\"password\": \"third\"",
                StringComparison.Ordinal
            )
            .Replace("\"queues\": [", "\"queues\": [{\"vhost\": \"shop\", \"name\": \"added\"}, ", StringComparison.Ordinal);
        await File.WriteAllTextAsync(_file, changed);
        await node.Nodes[0].RestartAsync(killed: false);
        await RefuseAsync(node, "clerk:second");
        await using var clerk = await ConnectAsync(node, "clerk:rotated");
        using var boss = new ApiClient(node.ApiPorts[0], "boss:third");
        Assert.Equal("added; orders", await boss.ReadAsync("queues/shop", "name"));
        Assert.Contains(node.Nodes[0].Lines, line => line.Contains("inequivalent arg", StringComparison.Ordinal));
    }

    [Theory]
    [InlineData("boss", "first")]
    [InlineData("owner", "secret")]
    public async Task A_default_user_has_the_rights_of_Kafka_also_beside_earlier_definitions(string user, string password)
    {
        await File.WriteAllTextAsync(_file, Definitions);
        await File.WriteAllTextAsync(_config, $"load_definitions = {_file}");
        await using var node = await AmqpNodes.StartWithVariablesAsync($"RABBITMQ_CONFIG_FILE={_config}");

        await File.AppendAllTextAsync(_config, $"\ndefault_user = {user}\ndefault_pass = {password}");
        await node.Nodes[0].RestartAsync(killed: false);
        await Logctl(node, $"{user}:{password}", "--sasl-mechanism plain topics create ledger").RunAsync();
    }

    [Fact]
    public async Task A_rejected_permission_in_the_definitions_revokes_the_previous_one()
    {
        await using var node = await StartWithDefinitionsAsync();
        await File.WriteAllTextAsync(_file, Definitions.Replace("^orders$", "^orders[", StringComparison.Ordinal));
        await node.Nodes[0].RestartAsync(killed: false);
        using var api = new ApiClient(node.ApiPorts[0], "app:secret");
        await api.ExpectAsync(404, "GET permissions/shop/clerk");
        Assert.Contains(node.Nodes[0].Lines, line => line.Contains("was revoked", StringComparison.Ordinal));
    }

    [Fact]
    public async Task Logctl_lets_a_reader_peek_and_park_and_redrives_no_forged_message()
    {
        await using var node = await StartWithDefinitionsAsync();
        Assert.Contains("--sasl-mechanism PLAIN", (await Logctl(node, "clerk:second", "queues list").TryAsync()).Errors);
        await File.WriteAllTextAsync(_config, "third");
        await Logctl(node, "app:secret", $"users password clerk --new-password-file {_config}").RunAsync();
        using var api = new ApiClient(node.ApiPorts[0], "clerk:third");
        await api.ExpectAsync(401, "GET queues");
        await api.ExpectAsync(401, "GET health/checks/alarms");
        await Logctl(node, "app:secret", "amqp permissions set app --vhost shop --configure .*").RunAsync();
        await Logctl(node, "app:secret", "queues create parked --vhost shop").RunAsync();
        Assert.Equal(2, (await Logctl(node, "app:secret", "amqp permissions set clerk --vhost shop --read *").TryAsync()).ExitCode);
        await Logctl(node, "app:secret", "amqp policies set p --pattern ^none --definition dead-letter-exchange=failed").RunAsync();
        Assert.Contains(
            "removes dead-letter-exchange=failed",
            (await Logctl(node, "app:secret", "amqp policies set p --definition max-length=2").TryAsync()).Errors
        );
        await Logctl(node, "app:secret", "amqp users set boss --tags management").RunAsync();
        Assert.Contains("only administrator", (await Logctl(node, "app:secret", "amqp users set app --tags management").TryAsync()).Errors);
        await using var clerk = await ConnectAsync(node, "clerk:third");
        await clerk.PublishAsync("orders", "poison", properties: Claiming("ledger"));

        Assert.Contains("poison", await Logctl(node, "clerk:third", "queues peek orders").OutputAsync());
        Assert.Equal(1, (await Logctl(node, "clerk:third", "queues peek parked").TryAsync()).ExitCode);
        await Logctl(node, "clerk:third", "queues skip orders --dead-letter parked --execute").RunAsync();
        Assert.Null(await clerk.GetAsync("orders"));
        await clerk.PublishAsync("parked", "forged", properties: Claiming("shop.orders-queue"));

        Assert.Contains(
            "A publisher set the headers",
            (await Logctl(node, "app:secret", "queues redrive parked --execute").TryAsync()).Errors
        );
        Assert.Equal(("poison", null), (await clerk.GetAsync("orders"), await clerk.GetAsync("orders")));

        static BasicProperties Claiming(string origin) =>
            new() { Headers = new Dictionary<string, object?> { ["__dlq.errors.topic"] = origin } };
    }

    [Theory]
    [InlineData("PLAIN")]
    [InlineData("EXTERNAL")]
    public async Task The_TLS_options_of_rabbitmq_conf_secure_both_AMQP_versions(string mechanism)
    {
        using var authority = new TestAuthority();
        using X509Certificate2 server = authority.Issue("CN=node"),
            client = authority.Issue("O=shop, CN=guest");
        var port = Ports.Free();
        var file = authority.Write(
            "rabbitmq.conf",
            "listeners.tcp = none",
            $"listeners.ssl.default = 127.0.0.1:{port}",
            "management.tcp.ip = 127.0.0.1",
            $"management.tcp.port = {Ports.Free()}",
            $"ssl_options.cacertfile = {authority.PathOf("ca.crt")}",
            $"ssl_options.certfile = {authority.Write("certificate.pem", server.ExportCertificatePem())}",
            $"ssl_options.keyfile = {authority.Write("key.pem", server.GetECDsaPrivateKey()!.ExportPkcs8PrivateKeyPem())}",
            "ssl_options.verify = verify_peer",
            "ssl_options.versions.1 = tlsv1.2",
            $"auth_mechanisms.1 = {mechanism}",
            "ssl_cert_login_from = common_name"
        );
        await using var node = BrokerProcess.CreateThrough(
            ["env", $"RABBITMQ_DATA_DIR={authority.PathOf("data")}", $"RABBITMQ_CONFIG_FILE={file}"],
            $"listeners=PLAINTEXT://127.0.0.1:{Ports.Free()},SSL://127.0.0.1:{Ports.Free()}"
        );
        await node.StartAgainAsync();

        await using var admitted = await ConnectWithAsync([client]);
        await admitted.DeclareAsync("jobs");
        await Assert.ThrowsAsync<BrokerUnreachableException>(() => ConnectWithAsync([]));

        var version10 = new Lite.ConnectionFactory
        {
            SSL = { RemoteCertificateValidationCallback = (_, shown, _, _) => server.Equals(shown) },
        };
        version10.SSL.ClientCertificates.Add(client);
        if (mechanism == "EXTERNAL")
            version10.SASL.Profile = Lite.Sasl.SaslProfile.External;
        var address = new Lite.Address($"amqps://{(mechanism == "PLAIN" ? "guest:guest@" : "")}127.0.0.1:{port}");
        var session = new Lite.Session(await version10.CreateAsync(address));
        using var message = new Lite.Message("tea") { Properties = new() { UserId = "guest"u8.ToArray() } };
        await new Lite.SenderLink(session, "in", "/queues/jobs").SendAsync(message);
        await session.Connection.CloseAsync();
        await Wait.UntilAsync(async () => await admitted.Channel.MessageCountAsync("jobs") == 1);

        Task<AmqpClient> ConnectWithAsync(X509Certificate2Collection certificates) =>
            AmqpClient.ConnectAsync($"amqps://guest:guest@127.0.0.1:{port}", factory =>
            {
                factory.Ssl.Certs = certificates;
                factory.Ssl.CertificateValidationCallback = (_, shown, _, _) => server.Equals(shown);
                factory.AuthMechanisms = [mechanism == "PLAIN" ? new PlainMechanismFactory() : new ExternalMechanismFactory()];
            });
    }

    [Fact]
    [Trait("Category", "Long")]
    public async Task Users_and_bindings_survive_an_upgrade_and_a_rollback()
    {
        await File.WriteAllTextAsync(_file, Definitions);
        var old = await Upgrades.RollingUpgradeTests.OldNodeAsync();
        await using var node = await AmqpNodes.StartReleaseWithVariablesAsync(old, [.. App, $"RABBITMQ_LOAD_DEFINITIONS={_file}"]);
        using var api = new ApiClient(node.ApiPorts[0], "boss:first");
        List<string> users = [];
        foreach (var next in new[] { Executables.Server, old, Executables.Server })
        {
            users.Add($"service-{users.Count}");
            await api.ExpectAsync(201, $"PUT users/{users[^1]}", new { password = "p", tags = "" });
            await api.ExpectAsync(
                201,
                $"PUT permissions/shop/{users[^1]}",
                new
                {
                    configure = "",
                    write = "^orders$",
                    read = ".*",
                }
            );
            node.Nodes[0].Executable = next;
            await node.Nodes[0].RestartAsync(killed: false);
            await using var service = await ConnectAsync(node, $"{users[^1]}:p");
            await service.Channel.QueueBindAsync("orders", "amq.direct", users[^1]);
        }

        Assert.DoesNotContain("User:", await Logctl(node, "app:secret", "acls list").OutputAsync());
        await api.ExpectAsync(204, "POST users/bulk-delete", new { users = users.Append("app") });
        await node.Nodes[0].RestartAsync(killed: true);
        await RefuseAsync(node, "app:secret");
        await using var clerk = await ConnectAsync(node, "clerk:second");
        foreach (var user in users)
        {
            await clerk.PublishAsync(user, user, "amq.direct");
            Assert.Equal(user, await clerk.GetAsync("orders"));
        }
    }

    private static Tool Logctl(AmqpNodes node, string login, string command) =>
        new(
            "env",
            [
                $"LOGCLUSTER_PASSWORD={login.Split(':')[1]}",
                Executables.Logctl,
                "-b",
                node.Brokers.Bootstrap,
                "-u",
                login.Split(':')[0],
                .. command.Split(' '),
            ]
        );

    private static Task<AmqpClient> ConnectAsync(AmqpNodes node, string login) =>
        AmqpClient.ConnectAsync($"amqp://{login}@127.0.0.1:{node.AmqpPorts[0]}/shop");

    private static async Task RefuseAsync(AmqpNodes node, string login) =>
        Assert.IsType<AuthenticationFailureException>(
            (await Assert.ThrowsAsync<BrokerUnreachableException>(() => ConnectAsync(node, login))).InnerException
        );

    private async Task<AmqpNodes> StartWithDefinitionsAsync()
    {
        await File.WriteAllTextAsync(_file, Definitions);
        return await AmqpNodes.StartWithVariablesAsync([
            .. App,
            $"RABBITMQ_SERVER_ADDITIONAL_ERL_ARGS=-rabbitmq_management load_definitions \"{_file}\"",
        ]);
    }
}
