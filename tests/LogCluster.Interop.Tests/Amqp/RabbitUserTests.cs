using System.Net;
using System.Net.Http.Json;
using RabbitMQ.Client.Exceptions;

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

        using ApiClient app = new(node.ApiPorts[0], "app:secret"),
            boss = new(node.ApiPorts[0], "boss:first");
        await boss.ExpectAsync(401, "PUT users/app", new { password = "taken" });
        await boss.ExpectAsync(204, "DELETE users/clerk");
        await Wait.UntilAsync(() => !clerk.Connection.IsOpen);
        await app.ExpectAsync(204, "DELETE users/app");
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
        await api.ExpectAsync(201, "PUT users/mover", new { password = "m", tags = "administrator" });
        Assert.Contains("would refuse the messages", (await Migrate("mover:m", to.AmqpPorts[0]).TryAsync()).Errors);
        Assert.Contains("Cannot open vhost", (await Migrate("app:other", Ports.Free()).TryAsync()).Errors);
        await api.ExpectAsync(201, "PUT vhosts/shop");
        await api.ExpectAsync(201, "PUT queues/shop/orders", new { durable = false });
        Assert.Contains("inequivalent arg 'durable'", (await Migrate("app:other", to.AmqpPorts[0]).TryAsync()).Errors);
        await api.ExpectAsync(204, "DELETE queues/shop/orders");

        await api.ExpectAsync(201, "PUT users/clerk", new { password = "own" });
        Assert.Contains("clerk (users): the target has this user too", (await Migrate("app:other", to.AmqpPorts[0]).TryAsync()).Errors);
        await Migrate("app:other", to.AmqpPorts[0], "--execute").RunAsync();
        await using var clerk = await ConnectAsync(to, "clerk:second");
        Assert.Equal("^orders$", await api.ReadAsync("permissions/shop/clerk", "read"));
        Assert.DoesNotContain("clerk", (await Migrate("app:other", to.AmqpPorts[0]).TryAsync()).Errors);

        using var source = new ApiClient(from.ApiPorts[0], "app:secret");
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

    [Fact]
    public async Task The_guest_of_an_earlier_start_does_not_outlast_a_default_user_unnoticed()
    {
        await File.WriteAllTextAsync(_file, "default_user = guest");
        await using var node = await AmqpNodes.StartWithVariablesAsync($"RABBITMQ_CONFIG_FILE={_file}");
        await node.Nodes[0].TerminateAsync();
        await File.WriteAllTextAsync(_file, "default_user = app");
        await Assert.ThrowsAnyAsync<Exception>(node.Nodes[0].Launch);
        Assert.Equal(1, await node.Nodes[0].EndAsync());
        Assert.Contains(node.Nodes[0].Lines, line => line.Contains("has created guest", StringComparison.Ordinal));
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
        await Wait.UntilAsync(() => node.Nodes[0].Lines.Any(line => line.Contains("no user has rights", StringComparison.Ordinal)));
        await File.AppendAllTextAsync(_config, $"\ndefault_user = {user}\ndefault_pass = {password}");
        await node.Nodes[0].RestartAsync(killed: false);
        // Only a right on all topics keeps a permission from limiting a user.
        using var api = new ApiClient(node.ApiPorts[0], $"{user}:{password}");
        var refusal = await api.ExpectAsync(400, $"PUT permissions/shop/{user}", """{"configure":"","write":"","read":""}""");
        Assert.Contains("an ACL for all topics", $"{refusal!["reason"]}", StringComparison.Ordinal);
    }

    [Fact]
    public async Task Logctl_tells_an_administrator_of_the_definitions_how_to_get_in_and_get_rights()
    {
        await using var node = await StartWithDefinitionsAsync();
        await File.WriteAllLinesAsync(
            _config,
            [
                "security.protocol=SASL_PLAINTEXT",
                "sasl.mechanism=SCRAM-SHA-512",
                "sasl.jaas.config=org.apache.kafka.common.security.scram.ScramLoginModule required username=\"boss\" password=\"first\";",
            ]
        );
        Assert.Contains("log in to the console once", await ErrorsOfAsync("queues list"));
        using var boss = new ApiClient(node.ApiPorts[0], "boss:first");
        await boss.ExpectAsync(204, "PUT users/boss", new { password = "first", tags = "administrator" });
        foreach (var command in (string[])["queues list", "queues peek orders", "queues skip orders", "health"])
            Assert.Contains("restart the node with a new RABBITMQ_DEFAULT_USER", await ErrorsOfAsync(command));

        async Task<string> ErrorsOfAsync(string command) =>
            (
                await new Tool(
                    Executables.Logctl,
                    ["-b", node.Brokers.Bootstrap, "--command-config", _config, .. command.Split(' ')]
                ).TryAsync()
            ).Errors;
    }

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
