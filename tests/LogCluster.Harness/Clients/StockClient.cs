using System.Collections.Concurrent;
using System.Text;
using Confluent.Kafka;

namespace LogCluster.Harness.Clients;

/// <summary>Clients of Confluent.Kafka that many tests use.</summary>
public static class StockClient
{
    private static readonly ConcurrentDictionary<string, IReadOnlyDictionary<string, string>> Logins = new();

    /// <summary>Gives all later clients of these servers the settings of librdkafka for TLS and SASL; an empty set ends that.</summary>
    public static void UseLogin(string bootstrap, IReadOnlyDictionary<string, string> login) => Logins[bootstrap] = login;

    /// <summary>The settings with which a client reaches these servers.</summary>
    public static Dictionary<string, string> Reaching(string bootstrap) =>
        new(Logins.GetValueOrDefault(bootstrap) ?? new Dictionary<string, string>()) { ["bootstrap.servers"] = bootstrap };

    public static Dictionary<string, string> ScramLogin(string authorityFile, string user, string password) =>
        new()
        {
            ["security.protocol"] = "SASL_SSL",
            ["ssl.ca.location"] = authorityFile,
            ["sasl.mechanism"] = "SCRAM-SHA-512",
            ["sasl.username"] = user,
            ["sasl.password"] = password,
        };

    /// <param name="onIdempotenceLog">Receives the librdkafka debug log for sequence numbers and producer epochs.</param>
    public static IProducer<string?, string> Producer(
        string bootstrap,
        Acks acks = Acks.All,
        bool idempotent = false,
        int messageTimeoutMs = 60_000,
        Action<LogMessage>? onIdempotenceLog = null
    ) => new ProducerBuilder<string?, string>(
            new ProducerConfig(Reaching(bootstrap))
            {
                Acks = acks,
                EnableIdempotence = idempotent,
                LingerMs = 2,
                MessageTimeoutMs = messageTimeoutMs,
                ReconnectBackoffMs = 20,
                ReconnectBackoffMaxMs = 200,
                Debug = onIdempotenceLog is null ? null : "eos",
            }
        ).SetLogHandler((_, line) => onIdempotenceLog?.Invoke(line)).Build();

    /// <summary>Reads partition 0 without a group, from <paramref name="offset"/> or the start.</summary>
    /// <param name="reportsEnds">True to get a result also when the consumer reaches the end of a partition.</param>
    public static IConsumer<byte[], byte[]> Consumer(string bootstrap, string topic, long? offset = null, bool reportsEnds = false)
    {
        var config = new ConsumerConfig(Reaching(bootstrap))
        {
            GroupId = "none",
            EnableAutoCommit = false,
            CheckCrcs = true,
            EnablePartitionEof = reportsEnds,
            AutoOffsetReset = AutoOffsetReset.Error,
        };
        var consumer = new ConsumerBuilder<byte[], byte[]>(config).SetLogHandler((_, _) => { }).Build();
        consumer.Assign(new TopicPartitionOffset(topic, 0, offset ?? Offset.Beginning));
        return consumer;
    }

    public static IAdminClient Admin(string bootstrap) => new AdminClientBuilder(Reaching(bootstrap)).SetLogHandler((_, _) => { }).Build();

    /// <summary>The first <paramref name="count"/> values in partition 0.</summary>
    public static string[] Values(string bootstrap, string topic, int count)
    {
        using var consumer = Consumer(bootstrap, topic);
        var values = new string[count];
        for (var i = 0; i < count; i++)
        {
            var result = consumer.Consume(Wait.DefaultTimeout) ?? throw new TimeoutException($"only {i} of {count} records arrived");
            values[i] = Encoding.UTF8.GetString(result.Message.Value);
        }

        return values;
    }

    public static long EndOffset(string bootstrap, string topic)
    {
        using var consumer = Consumer(bootstrap, topic);
        return consumer.QueryWatermarkOffsets(new TopicPartition(topic, 0), Wait.DefaultTimeout).High;
    }

    /// <summary>Creates a topic with one partition.</summary>
    /// <param name="settings">Each as KEY=VALUE.</param>
    public static async Task CreateAsync(string bootstrap, string topic, params string[] settings)
    {
        using var admin = Admin(bootstrap);
        var configs = settings
            .Select(setting => setting.Split('=', 2))
            .ToDictionary(pair => pair[0], pair => pair[1], StringComparer.Ordinal);
        await admin.CreateTopicsAsync([
            new()
            {
                Name = topic,
                NumPartitions = 1,
                Configs = configs,
            },
        ]);
    }

    public static Headers HeadersOf(params IEnumerable<(string Name, string Value)> pairs)
    {
        var headers = new Headers();
        foreach (var (name, value) in pairs)
            headers.Add(name, Encoding.UTF8.GetBytes(value));
        return headers;
    }
}
