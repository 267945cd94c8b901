using System.Text;
using System.Text.Json.Nodes;
using EasyNetQ.Management.Client;
using RabbitMQ.Client;
using RabbitMQ.Client.Exceptions;

namespace LogCluster.AmqpComparison.Management;

/// <summary>The calls for users, permissions and definitions, and what the users can then do. A user's password is its name.</summary>
internal sealed class UserSteps(ApiPorts ports)
{
    private const string Host = "guarded";
    private const string Narrow = """{"configure":"^own\\.","write":"^(own\\..*|amq\\.default)$","read":"^own\\.a$|^open$"}""";

    private const string Definitions = """
        {
          "vhosts": [{"name": "filed", "metadata": {"description": "From a file", "tags": ["a"]}}],
          "users": [{"name": "hashed", "tags": ["monitoring"], "password_hash": "kI3GCnbOkJYEemA5hK6Z25VHedhnWVQwKMp978KpFFUwuncq"}],
          "permissions": [{"vhost": "filed", "user": "hashed", "configure": "", "write": ".*", "read": "^jobs"}]
        }
        """;

    public List<ApiStep> All => [.. OfUsers, .. OfClients, .. OfTags, .. OfDefinitions, .. OfDeletions];

    private ApiStep[] OfUsers =>
        [
            Call($"PUT vhosts/{Host}", """{"description":"For users","tags":"a,b"}"""),
            Call($"GET vhosts/{Host}?columns=name,description,tags"),
            Call("PUT users/clerk", """{"password":"other","tags":"management,custom"}"""),
            Call("PUT users/clerk", """{"password":"clerk","tags":""}"""),
            Call("PUT users/wrong", """{"password_hash":"not Base64!","tags":""}"""),
            Call("GET users/clerk?columns=name,tags,hashing_algorithm,limits"),
            Call("GET users/none"),
            Call("GET users/without-permissions?columns=name"),
            Amqp("clerk", Host, "open", _ => Task.CompletedTask),
            Call($"PUT permissions/{Host}/clerk", """{"configure":"","write":"","read":""}"""),
            Amqp("clerk", Host, "open", _ => Task.CompletedTask),
            Call($"PUT permissions/{Host}/clerk", Narrow),
            // A rejected permission revokes the previous one here, so these use a virtual host in which the user has none.
            Call("PUT permissions/%2F/clerk", """{"configure":"(","write":"","read":""}"""),
            Call("PUT permissions/%2F/clerk", """{"read":".*"}"""),
            Call($"PUT permissions/{Host}/none", Narrow),
            Call("PUT permissions/none/clerk", Narrow),
            Call($"GET permissions/{Host}/clerk"),
            Call($"GET permissions/{Host}/none"),
            Call($"GET vhosts/{Host}/permissions"),
            Call("GET vhosts/none/permissions"),
            Call("GET users/clerk/permissions"),
            Call("GET users/none/permissions"),
            new("EasyNetQ reads users and permissions", IsRead: false, async () =>
            {
                using var api = new ManagementClient(ports.Address, "guest", "guest", timeout: Wait.DefaultTimeout);
                var permissions = (await api.GetPermissionsAsync()).Where(permission => permission.Vhost == Host);
                return new object[] { (await api.GetUsersAsync()).Select(user => user.Name), permissions };
            }),
        ];

    private ApiStep[] OfClients =>
        [
            Call($"PUT queues/{Host}/open", """{"durable":true}"""),
            Amqp("clerk", "/", "open", _ => Task.CompletedTask),
            Amqp("clerk", Host, "declare its own", channel => DeclareAsync(channel, "own.b")),
            Amqp("clerk", Host, "declare another", channel => DeclareAsync(channel, "other")),
            Amqp("clerk", Host, "declare one without a name", channel => channel.QueueDeclareAsync()),
            Amqp("clerk", Host, "get", channel => channel.BasicGetAsync("open", autoAck: true)),
            Amqp("clerk", Host, "get from its own", channel => channel.BasicGetAsync("own.b", autoAck: true)),
            Amqp("clerk", Host, "purge", channel => channel.QueuePurgeAsync("open")),
            Amqp("clerk", Host, "delete another", channel => channel.QueueDeleteAsync("open")),
            Amqp("clerk", Host, "publish directly", channel => channel.BasicPublishAsync("", "open", "a"u8.ToArray()).AsTask()),
            Amqp("clerk", Host, "publish", channel => channel.BasicPublishAsync("amq.topic", "open", "a"u8.ToArray()).AsTask()),
            Amqp("clerk", Host, "declare an exchange", channel => channel.ExchangeDeclareAsync("own.a", "fanout")),
            Amqp("clerk", Host, "bind its own", channel => channel.QueueBindAsync("own.b", "own.a", "")),
            Amqp("clerk", Host, "bind another", channel => channel.QueueBindAsync("open", "own.a", "")),
            Amqp("clerk", Host, "bind to another", channel => channel.QueueBindAsync("own.b", "amq.topic", "")),
            Amqp("clerk", Host, "delete its own", channel => channel.QueueDeleteAsync("own.b")),
        ];

    private IEnumerable<ApiStep> OfTags =>
        new[] { "", "management", "policymaker", "monitoring", "administrator" }.SelectMany(tag =>
            new[]
            {
                Call("PUT users/clerk", $$"""{"password":"clerk","tags":"{{tag}}"}"""),
                Call("GET whoami?columns=name,tags", user: "clerk"),
                new($"the virtual hosts that a user with the tag '{tag}' sees", IsRead: false, async () =>
                    (await SendAsync("GET vhosts", body: null, "clerk")).Json?.AsArray().Select(row => $"{row!["name"]}")
                ),
                Call("GET users?columns=name", user: "clerk"),
                Call($"PUT policies/{Host}/by-{tag}", """{"pattern":"^none$","definition":{"max-length":1}}""", "clerk"),
                Call($"PUT users/by-{tag}", """{"password":"secret","tags":""}""", "clerk"),
            }
        );

    private ApiStep[] OfDefinitions =>
        [
            Call("POST definitions", Definitions),
            Call("GET users/hashed"),
            Call("GET users/hashed/permissions"),
            Call("GET vhosts/filed?columns=name,description,tags"),
            Call("GET whoami?columns=name,tags", user: "hashed"),
            Amqp("hashed", "filed", "open", _ => Task.CompletedTask),
            Amqp("hashed", "filed", "declare", channel => DeclareAsync(channel, "jobs")),
            new("the export of the user hashed", IsRead: false, async () =>
            {
                var export = (await SendAsync("GET definitions", body: null, "guest")).Json!;
                return new[] { "users", "permissions" }
                    .SelectMany(section => export[section]!.AsArray())
                    .Where(row => $"{row!["name"] ?? row["user"]}" == "hashed");
            }),
        ];

    private ApiStep[] OfDeletions =>
        [
            Call($"DELETE permissions/{Host}/clerk"),
            Call($"DELETE permissions/{Host}/clerk"),
            Amqp("clerk", Host, "open", _ => Task.CompletedTask),
            Call("DELETE vhosts/filed"),
            Call("GET users/hashed/permissions"),
            Call("DELETE users/clerk"),
            Call("DELETE users/clerk"),
            Call("GET whoami", user: "clerk"),
            Call("POST users/bulk-delete", """{"users":["hashed","by-administrator"]}"""),
            Call("GET users?columns=name"),
            Call($"DELETE vhosts/{Host}"),
        ];

    private static Task<QueueDeclareOk> DeclareAsync(IChannel channel, string queue) =>
        channel.QueueDeclareAsync(queue, durable: true, exclusive: false, autoDelete: false);

    /// <summary>Compares the status, and the body of a success.</summary>
    public ApiStep Call(string call, string? body = null, string user = "guest") => new($"{user}: {call} {body}", IsRead: false, async () =>
        {
            var (status, json) = await SendAsync(call, body, user);
            return new JsonObject { ["status"] = status, ["body"] = json };
        });

    private async Task<(int Status, JsonNode? Json)> SendAsync(string call, string? body, string user)
    {
        using var http = new HttpClient();
        using var request = new HttpRequestMessage(new(call.Split(' ')[0]), new Uri(ports.Address, $"api/{call.Split(' ')[1]}"));
        request.Headers.Authorization = new("Basic", Convert.ToBase64String(Encoding.UTF8.GetBytes($"{user}:{user}")));
        request.Content = body is null ? null : new StringContent(body, Encoding.UTF8, "application/json");
        using var response = await http.SendAsync(request);
        var text = response.IsSuccessStatusCode ? await response.Content.ReadAsStringAsync() : "";
        return ((int)response.StatusCode, text.Length == 0 ? null : JsonNode.Parse(text));
    }

    /// <summary>Compares the code of a refusal.</summary>
    public ApiStep Amqp(string user, string host, string name, Func<IChannel, Task> work) => Observe(user, host, name, async channel =>
        {
            await work(channel);
            return "done";
        });

    /// <summary>Compares the result, or the code of a refusal.</summary>
    public ApiStep Observe(string user, string host, string name, Func<IChannel, Task<string>> work) =>
        new($"{user} in {host}: {name}", IsRead: false, async () =>
        {
            var factory = new ConnectionFactory
            {
                HostName = "127.0.0.1",
                Port = ports.Amqp,
                UserName = user,
                Password = user,
                VirtualHost = host,
                AutomaticRecoveryEnabled = false,
            };
            try
            {
                await using var connection = await factory.CreateConnectionAsync();
                await using var channel = await connection.CreateChannelAsync(
                    new(publisherConfirmationsEnabled: true, publisherConfirmationTrackingEnabled: true)
                );
                return await work(channel);
            }
            catch (Exception e) when (e is OperationInterruptedException or BrokerUnreachableException)
            {
                return $"refused with {((e.InnerException ?? e) as OperationInterruptedException)?.ShutdownReason?.ReplyCode}";
            }
        });
}
