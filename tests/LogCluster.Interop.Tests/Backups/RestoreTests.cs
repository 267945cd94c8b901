using System.Collections.Concurrent;
using System.Text;
using System.Text.Json;
using Confluent.Kafka;
using LogCluster.Interop.Amqp;
using LogCluster.Interop.Drivers;
using LogCluster.Interop.Matrix;
using RabbitMQ.Client.Exceptions;

namespace LogCluster.Interop.Backups;

/// <summary>Backups of real nodes in MinIO and Azurite, under stock clients.</summary>
public sealed class RestoreTests
{
    private const int NumbersPerKill = 60;

    /// <summary>The name is that of the topic or the queue in which the value must end up.</summary>
    private readonly ConcurrentQueue<(string Name, string Value, DateTimeOffset Time)> _acknowledged = new();

    private int _number;

    [MinioFact]
    public async Task A_deleted_topic_comes_back_for_each_client_and_its_group_goes_on()
    {
        await using var minio = await MinioProcess.StartAsync();
        await AssertDeletedTopicIsRestoredAsync(MinioProcess.WithCredentials, minio.BackupAddress);
    }

    [AzuriteFact]
    public async Task A_deleted_topic_is_restored_from_Azure()
    {
        using var azurite = await AzuriteProcess.StartAsync();
        await AssertDeletedTopicIsRestoredAsync(azurite.WithCredentials, AzuriteProcess.Address);
    }

    private static async Task AssertDeletedTopicIsRestoredAsync(string[] withCredentials, string address)
    {
        await using var node = BrokerProcess.CreateThrough(withCredentials, "group.initial.rebalance.delay.ms=0");
        await node.StartAgainAsync();
        var written = new WrittenTopic("orders", RealText.OfThisMachine, InteropClient.All["confluent"]);
        await LogctlAsync(node, $"backup start {address}");
        await StockClient.CreateAsync(node.Bootstrap, "orders");
        await InteropClient.All["confluent"].WriteAsync(node.Bootstrap, "orders", "none", written.Text);
        await LogctlAsync(node, "offsets commit billing --offset orders:0=5000 --execute");
        await LogctlAsync(node, "backup now").WaitAsync(Wait.DefaultTimeout);
        await LogctlAsync(node, "topics delete orders --execute");

        await LogctlAsync(node, "restore topic orders --execute");
        await node.RestartAsync(killed: true);
        foreach (var client in InteropClient.All.Values.Where(client => client.Name != ClientMatrix.Java))
            await client.ReadAsync(node.Bootstrap, "orders", written.Check());
        Assert.Equal("5000", await new Tool("kcat", "-b", node.Bootstrap, "-G", "billing", "-c", "1", "-f", "%o", "orders").OutputAsync());
    }

    [MinioFact]
    public async Task Three_nodes_under_load_and_kills_are_destroyed_and_come_back_with_all_before_the_stated_time()
    {
        await using var minio = await MinioProcess.StartAsync();
        var stated = await BackUpAndDestroyAsync(minio);
        var expected = _acknowledged.Where(one => one.Time < stated).ToLookup(one => one.Name, one => one.Value, StringComparer.Ordinal);
        Assert.All(["events", "dead", "due"], name => Assert.True(expected[name].Count() >= 2 * NumbersPerKill, name));

        await using var target = await StartAsync();
        await LogctlAsync(target.Brokers, $"backup verify {minio.BackupAddress} --at {stated:yyyy-MM-ddTHH:mm:ss.fffZ}");
        await LogctlAsync(target.Brokers, $"restore all --from {minio.BackupAddress} --at {stated:yyyy-MM-ddTHH:mm:ss.fffZ} --execute");
        await LogctlAsync(target.Brokers, "restore resume --execute");
        var (events, copies) = (ReadCommitted(target, "events"), ReadCommitted(target, "copies"));
        Assert.Equal(expected["events"], events.Take(expected["events"].Count()), StringComparer.Ordinal);
        Assert.NotEmpty(expected["copies"]);
        Assert.Empty(expected["copies"].Except(copies, StringComparer.Ordinal));
        Assert.Equal(events.Take(copies.Count), copies.Take(events.Count), StringComparer.Ordinal);

        // The group continues from its restored position, and must leave no gap.
        await using var copier = new ConfluentCopier(target.Brokers.Bootstrap, "copier", "events", "copies").Start();
        await Wait.UntilAsync(() => !events.Except(ReadCommitted(target, "copies"), StringComparer.Ordinal).Any());
        foreach (var queue in new[] { "dead", "due" })
        {
            await using var client = await AmqpClient.ConnectAsync(target.UriOf(2));
            await client.ConsumeAsync(queue);
            var missing = expected[queue].Except(client.Received.Select(message => message.Text), StringComparer.Ordinal);
            await Wait.UntilAsync(() => !missing.Any(), () => $"{queue} lacks {string.Join(' ', missing)}");
        }
    }

    private async Task<DateTimeOffset> BackUpAndDestroyAsync(MinioProcess minio)
    {
        await using var source = await StartAsync();
        await DeclareAsync(source);
        await LogctlAsync(source.Brokers, $"backup start {minio.BackupAddress} --lag 2s");
        await using var copier = new RecordingCopier(this, source.Brokers.Bootstrap).Start();
        using var stop = new CancellationTokenSource();
        var writing = WriteAsync(source, stop.Token);
        try
        {
            await UntilMoreAsync();
            foreach (var node in source.Nodes.Take(2))
            {
                await node.RestartAsync(killed: true);
                await BrokerCluster.InSyncAsync(node);
                await UntilMoreAsync();
            }

            await LogctlAsync(source.Brokers, "backup now --timeout 2m");
            var status = await new Tool(
                Executables.Logctl,
                "-b",
                source.Brokers.Bootstrap,
                "backup",
                "status",
                "--output",
                "jsonl"
            ).TryAsync();
            return status
                .Output.Split('\n', StringSplitOptions.RemoveEmptyEntries)
                .Min(line => JsonElement.Parse(line).GetProperty("time").GetDateTimeOffset());
        }
        finally
        {
            await stop.CancelAsync();
            await writing;
        }
    }

    private Task UntilMoreAsync()
    {
        var count = CountOf("due") + NumbersPerKill;
        return Wait.UntilAsync(() => CountOf("due") >= count && CountOf("copies") > 0, timeout: Wait.LongTimeout);

        int CountOf(string name) => _acknowledged.Count(one => one.Name == name);
    }

    private static async Task DeclareAsync(AmqpNodes nodes)
    {
        await LogctlAsync(nodes.Brokers, "topics create events copies --partitions 1");
        await using var client = await AmqpClient.ConnectAsync(nodes.UriOf(3));
        await client.DeclareAsync("dead");
        await client.DeclareAsync("due");
        await client.DeclareAsync(
            "expiring",
            new()
            {
                ["x-message-ttl"] = 200,
                ["x-dead-letter-exchange"] = "",
                ["x-dead-letter-routing-key"] = "dead",
            }
        );
        var arguments = new Dictionary<string, object?> { ["x-delayed-type"] = "fanout" };
        await client.Channel.ExchangeDeclareAsync("later", "x-delayed-message", durable: true, autoDelete: false, arguments);
        await client.Channel.QueueBindAsync("due", "later", "");
    }

    /// <summary>It publishes through the node that is not killed.</summary>
    private async Task WriteAsync(AmqpNodes nodes, CancellationToken stop)
    {
        using var producer = StockClient.Producer(nodes.Brokers.Bootstrap, idempotent: true);
        await using var client = await AmqpClient.ConnectAsync(nodes.UriOf(3));
        var delayed = new RabbitMQ.Client.BasicProperties { Headers = new Dictionary<string, object?> { ["x-delay"] = 1_000 } };
        while (!stop.IsCancellationRequested)
        {
            var value = $"{++_number}";
            await producer.ProduceAsync("events", new() { Value = value }, CancellationToken.None);
            Note("events", value);
            try
            {
                await client.PublishAsync("expiring", value);
                Note("dead", value);
                await client.Channel.BasicPublishAsync(
                    "later",
                    "",
                    mandatory: false,
                    delayed,
                    Encoding.UTF8.GetBytes(value),
                    CancellationToken.None
                );
                Note("due", value);
            }
            catch (PublishException)
            {
                // A nack promises nothing.
            }

            await RealTime.PassAsync(20);
        }
    }

    private void Note(string name, string value) => _acknowledged.Enqueue((name, value, DateTimeOffset.UtcNow));

    private static async Task<AmqpNodes> StartAsync()
    {
        int[] ports = [Ports.Free(), Ports.Free(), Ports.Free()];
        var cluster = await BrokerCluster.StartThroughAsync(MinioProcess.WithCredentials, id =>
            [$"amqp.listeners=PLAINTEXT://127.0.0.1:{ports[id - 1]}"]
        );
        return new(cluster, cluster.Nodes, ports);
    }

    private static List<string> ReadCommitted(AmqpNodes nodes, string topic)
    {
        using var consumer = StockClient.Consumer(nodes.Brokers.Bootstrap, topic, reportsEnds: true);
        var values = new List<string>();
        while (consumer.Consume(Wait.DefaultTimeout) is { IsPartitionEOF: false } read)
            values.Add(Encoding.UTF8.GetString(read.Message.Value));
        return values;
    }

    private static Task<string> LogctlAsync(IBrokers brokers, string line) =>
        new Tool("env", [.. MinioProcess.WithCredentials, Executables.Logctl, "-b", brokers.Bootstrap, .. line.Split(' ')]).OutputAsync();

    private sealed class RecordingCopier(RestoreTests test, string bootstrap) : ConfluentCopier(bootstrap, "copier", "events", "copies")
    {
        private readonly List<string> _open = [];

        protected override void OnProducer() => _open.Clear();

        protected override void OnRead(ConsumeResult<Ignore, string> original) => _open.Add(original.Message.Value);

        protected override void OnEnded(bool? isCommitted)
        {
            if (isCommitted == true)
                _open.ForEach(value => test.Note("copies", value));
            _open.Clear();
        }
    }
}
