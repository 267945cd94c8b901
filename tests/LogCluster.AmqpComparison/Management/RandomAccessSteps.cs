using System.Text;
using System.Text.Json;
using RabbitMQ.Client;
using RabbitMQ.Client.Events;

namespace LogCluster.AmqpComparison.Management;

/// <summary>
/// Generates a random sequence in a virtual host of its own. Users come and go, and their tags and permissions change, while they declare,
/// bind, publish and consume. The same seed gives the same steps for both servers.
/// </summary>
internal sealed class RandomAccessSteps(UserSteps server, int seed)
{
    private const int StepCount = 100;

    private static readonly string[] Patterns =
    [
        ".*",
        ".*",
        ".*",
        ".*",
        "",
        "celery.*",
        @"^(?!amq\.)",
        @"^app[0-9]+|^amq\.default$",
        "(?<!2)$",
    ];
    private static readonly string[] Queues = ["app1", "app2", "reply.celery"];
    private static readonly string[] Exchanges = ["amq.topic", "amq.topic", "app1", "celery"];
    private static readonly string[] Keys = ["app1", "celery.2"];

    private readonly Random _random = new(seed);
    private readonly string _host = $"random-{seed}";
    private readonly string[] _users = [$"a{seed}", $"b{seed}"];

    public List<ApiStep> Generate() =>
        [
            server.Call($"PUT vhosts/{_host}", "{}"),
            .. _users.SelectMany(user => new[] { SetUser(user, "guest"), Permit(user) }),
            .. Enumerable
                .Range(0, StepCount)
                .SelectMany(number => _random.Next(4) == 0 ? Administer(Pick(_users)) : [Use(Pick(_users), $"{number}")]),
            server.Call($"GET bindings/{_host}?columns=source,destination,routing_key"),
            .. Queues.Select(queue =>
                server.Observe("guest", _host, $"count {queue}", async channel => $"{await channel.MessageCountAsync(queue)}")
            ),
            server.Call($"DELETE vhosts/{_host}"),
            .. _users.Select(user => server.Call($"DELETE users/{user}")),
        ];

    private ApiStep[] Administer(string user) =>
        _random.Next(11) switch
        {
            0 => [server.Call($"DELETE users/{user}"), SetUser(user, "guest"), server.Call($"GET users/{user}/permissions"), Permit(user)],
            1 => [SetUser(user, "guest")],
            2 => [SetUser(user, Pick(_users))],
            3 => [server.Call($"DELETE permissions/{_host}/{user}"), Use(user, "revoked"), Permit(user)],
            4 =>
            [
                server.Call(
                    $"PUT topic-permissions/{_host}/{user}",
                    JsonSerializer.Serialize(
                        new
                        {
                            exchange = Pick(Exchanges),
                            write = Pick(Patterns),
                            read = Pick(Patterns),
                        }
                    )
                ),
            ],
            5 => [server.Call($"GET topic-permissions/{_host}/{user}"), server.Call($"DELETE topic-permissions/{_host}/{user}")],
            6 => [server.Call($"GET queues/{_host}?columns=name", user: user)],
            7 =>
            [
                server.Call(
                    $"PUT {Pick("", "operator-")}policies/{_host}/p",
                    """{"pattern":"^app","definition":{"max-length":999}}""",
                    user
                ),
            ],
            _ => [Permit(user)],
        };

    private ApiStep Use(string user, string body)
    {
        var (queue, exchange, key) = (Pick(Queues), Pick(Exchanges), Pick(Keys));
        var arguments = queue == "app2" ? new Dictionary<string, object?> { ["x-dead-letter-exchange"] = "celery" } : null;
        return _random.Next(20) switch
        {
            < 4 => Do($"declare {queue}", channel => channel.QueueDeclareAsync(queue, true, false, false, arguments)),
            < 6 => Do($"declare exchange {exchange}", channel => channel.ExchangeDeclareAsync(exchange, "topic", durable: true)),
            < 9 => Do($"bind {queue} to {exchange} with {key}", channel => channel.QueueBindAsync(queue, exchange, key)),
            < 12 => Do($"publish to {exchange} with {key}", channel =>
                channel.BasicPublishAsync(exchange, key, Encoding.UTF8.GetBytes(body)).AsTask()
            ),
            < 14 => Do($"publish to {queue}", channel => channel.BasicPublishAsync("", queue, Encoding.UTF8.GetBytes(body)).AsTask()),
            14 => Do($"unbind {queue} from {exchange} with {key}", channel => channel.QueueUnbindAsync(queue, exchange, key)),
            15 => Do($"consume {queue}", async channel =>
            {
                await channel.BasicConsumeAsync(queue, autoAck: false, new AsyncEventingBasicConsumer(channel));
                await channel.CloseAsync();
            }),
            16 => Do($"declare {queue} passively", channel => channel.QueueDeclarePassiveAsync(queue)),
            17 => _random.Next(2) == 0
                ? Do($"purge {queue}", channel => channel.QueuePurgeAsync(queue))
                : Do($"delete {queue}", channel => channel.QueueDeleteAsync(queue)),
            _ => server.Observe(user, _host, $"get from {queue}", async channel =>
                Encoding.UTF8.GetString(((await channel.BasicGetAsync(queue, autoAck: true))?.Body ?? default).Span)
            ),
        };

        ApiStep Do(string name, Func<IChannel, Task> work) => server.Amqp(user, _host, name, work);
    }

    private ApiStep SetUser(string user, string by) =>
        server.Call(
            $"PUT users/{user}",
            JsonSerializer.Serialize(new { password = user, tags = Pick("", "management", "policymaker", "monitoring", "administrator") }),
            by
        );

    private ApiStep Permit(string user) =>
        server.Call(
            $"PUT permissions/{_host}/{user}",
            JsonSerializer.Serialize(
                new
                {
                    configure = Pick(Patterns),
                    write = Pick(Patterns),
                    read = Pick(Patterns),
                }
            )
        );

    private string Pick(params string[] options) => options[_random.Next(options.Length)];
}
