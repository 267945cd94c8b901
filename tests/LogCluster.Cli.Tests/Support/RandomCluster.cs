using System.Text.Json;

namespace LogCluster.Cli.Tests.Support;

/// <summary>Generates a cluster file with awkward names, which all begin with r. Any such file can follow any other.</summary>
internal sealed class RandomCluster(int seed)
{
    private static readonly string[] Names = ["r", "r-1", "r.1", "r 1", "r: #é", "r/%2F", "r*", "r\"'", "r,=x"];
    private static readonly string[] Hosts = ["/", "r/host"];

    private static readonly (string Key, object[] Values)[] TopicSettings =
    [
        ("retention.ms", [-1, "90m", "1w", 9223372036854775807]),
        ("retention.bytes", ["1GiB", -1]),
        ("cleanup.policy", ["compact", "compact, delete"]),
        ("min.cleanable.dirty.ratio", [0.0001, "0.50", 1]),
        ("preallocate", [false, "FALSE"]),
        ("min.insync.replicas", [1]),
        ("flush.policy", ["async"]),
    ];

    private static readonly (string Key, object[] Values)[] GroupSettings =
    [
        ("share.retry.backoff.ms", [0, "2s"]),
        ("errors.deadletterqueue.topic.name", ["", "dlq.r"]),
        ("share.auto.offset.reset", ["earliest", "by_duration:PT1H"]),
    ];

    private static readonly (string Key, object[] Values)[] Rates =
    [
        ("producer_byte_rate", ["10MB", 5]),
        ("request_percentage", [12.5, 200]),
    ];

    private static readonly (string Key, object[] Values)[] Headers =
    [
        ("kind", ["5", 5, 1.5, true, "true", ""]),
        ("nested", [new[] { 1, 2 }, new { b = 1, a = "x" }]),
    ];

    private readonly Random _random = new(seed);

    public static string Create(int seed) => JsonSerializer.Serialize(new RandomCluster(seed).CreateFile());

    private object CreateFile()
    {
        var queues = Some(from vhost in Hosts from name in Names select (vhost, name));
        return new
        {
            topics = Some(Enumerable.Range(0, 30))
                .Select(index => new
                {
                    name = $"r{index}",
                    partitions = 1 + (index % 3),
                    config = Some(TopicSettings),
                }),
            groups = Some(Names).Select(name => new { name, config = Some(GroupSettings) }),
            users = Some(Names).Select(name => CreateUser(name, "User")).Append(CreateUser("r", "Group")),
            // Pruning rejects the quota of a deleted user, so these users never have a password.
            quotas = Some(from user in (string?[])["rq", "r q", null] from clientId in (string[])["r", "r: #é"] select (user, clientId))
                .Select(entity =>
                    (object)
                        new
                        {
                            entity.user,
                            entity.clientId,
                            limits = Some(Rates),
                        }
                )
                .Append(new { user = "*", limits = Some(Rates) })
                .Append(new { ip = "10.0.0.1", limits = new { connection_creation_rate = 50 } }),
            vhosts = new[] { new { name = Hosts[1], description = One(Names) } },
            exchanges = Hosts.Select(vhost => new
            {
                vhost,
                name = "r: events",
                type = "headers",
                @internal = vhost == "/",
            }),
            queues = queues.Select(queue => new
            {
                queue.vhost,
                queue.name,
                arguments = new Dictionary<string, object>(StringComparer.Ordinal)
                {
                    ["x-max-length"] = queue.name.Length,
                    ["x-queue-type"] = queue.name.Length == 3 ? "quorum" : "classic",
                },
            }),
            bindings = from queue in queues
            from routingKey in Some(["", "a.#", "1"])
            select new
            {
                queue.vhost,
                source = One(["r: events", "amq.topic"]),
                destination = queue.name,
                routingKey,
                arguments = Some(Headers),
            },
            policies = Some(Names)
                .Select(name => new
                {
                    name,
                    vhost = One(Hosts),
                    pattern = One(["", "^r\\.", ".*"]),
                    applyTo = One(["all", "queues"]),
                    priority = _random.Next(-2, 3),
                    definition = new Dictionary<string, int>(StringComparer.Ordinal)
                    {
                        [One(["max-length", "message-ttl"])] = _random.Next(1, 9),
                    },
                }),
        };
    }

    private object CreateUser(string name, string type) =>
        new
        {
            name,
            type,
            passwordEnv = type == "User" ? One(["SECRET", null]) : null,
            acls = Some(["cluster", "topic/*", "topic/r", "topic/r.*", "group/r: #é", "group/r*", "transactional-id/r**", "user/User:r"])
                .Select(resource => new
                {
                    resource,
                    pattern = resource == "group/r*" ? One(["literal", "prefixed", null]) : null,
                    operations = Some(["read", "DESCRIBE_CONFIGS", "all"]),
                    deny = One([true, false]),
                    host = One(["*", "10.0.0.1", "::1"]),
                }),
        };

    private T One<T>(T[] choices) => choices[_random.Next(choices.Length)];

    private List<T> Some<T>(IEnumerable<T> choices) => [.. choices.Where(_ => _random.Next(3) > 0)];

    private Dictionary<string, object> Some((string Key, object[] Values)[] settings) =>
        Some(settings.AsEnumerable()).ToDictionary(setting => setting.Key, setting => One(setting.Values), StringComparer.Ordinal);
}
