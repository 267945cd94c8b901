using System.Text;
using LogCluster.Interop.Amqp;
using LogCluster.Interop.Nodes;
using RabbitMQ.Client;

namespace LogCluster.Interop.Upgrades;

/// <summary>
/// A node has removed the finished messages between the open ones of a queue. Other programs then find exactly the open ones, although
/// the log has gaps, emptied batches, and batches that lack some of their records.
/// </summary>
public sealed class FreedQueueTests
{
    private const int MessageCount = 600;
    private const int BodyBytes = 10_000;

    private static readonly string[] Open = ["0", "1", "7", "299", "300", "555", "unread"];

    [Fact]
    [Trait("Category", "Long")]
    public async Task The_previous_release_delivers_exactly_the_open_messages()
    {
        var old = await RollingUpgradeTests.OldNodeAsync();
        // Only an upgrade that is not finalized can be rolled back, so the previous release creates the cluster.
        var (node, uri) = await StartAsync(old);
        await using var owner = node;
        await node.TerminateAsync();
        node.Executable = Executables.Server;
        await node.StartAgainAsync();
        await FreeAsync(node, uri, "jobs");
        await FreeAsync(node, uri, "urgent", new() { ["x-max-priority"] = 3 });
        await node.TerminateAsync();
        await new Tool(Executables.Logctl, "log", "verify", node.DataDirectory).RunAsync();
        node.Executable = old;
        await node.StartAgainAsync();

        await using var client = await AmqpClient.ConnectAsync(uri);
        foreach (var queue in new[] { "jobs", "urgent" })
        {
            var found = new List<string>();
            while (await client.GetAsync(queue) is { } text)
                found.Add(text.Trim());
            Assert.Equal(Open, found);
        }

        Assert.DoesNotContain(node.Lines, IsTrouble);
    }

    [KafkaToolsFact]
    [Trait("Category", "Slow")]
    public async Task The_share_consumer_of_Kafka_gets_exactly_the_open_messages()
    {
        var (node, uri) = await StartAsync(Executables.Server);
        await using var owner = node;
        await FreeAsync(node, uri, "jobs");
        await node.RestartAsync(killed: true);
        var comparison = QuorumText.Logctl(node.Bootstrap, "log", "verify", "--cluster", "--topic", "jobs-queue");
        Assert.Matches(@"records\s+identical", await comparison.OutputAsync());

        string[] queue = ["--bootstrap-server", node.Bootstrap, "--topic", "jobs-queue", "--group", "jobs-queue"];
        var printed = await KafkaTools.Run("console-share-consumer", [.. queue, "--max-messages", $"{Open.Length}"]).OutputAsync();

        Assert.Equal(Open, printed.Split('\n', StringSplitOptions.TrimEntries | StringSplitOptions.RemoveEmptyEntries));
        await using var client = await AmqpClient.ConnectAsync(uri);
        Assert.Null(await client.GetAsync("jobs"));
        Assert.DoesNotContain(node.Lines, IsTrouble);
    }

    private static bool IsTrouble(string line) =>
        Array.Exists(["Unexpected failure", "damaged", "before it was done", "before acknowledging", "has lost its records"], text =>
            line.Contains(text, StringComparison.Ordinal)
        );

    private static async Task<(BrokerProcess Node, string Uri)> StartAsync(string executable)
    {
        var port = Ports.Free();
        var node = BrokerProcess.Create(
            $"amqp.listeners=PLAINTEXT://127.0.0.1:{port}",
            "amqp.keep.ms=0",
            "log.roll.ms=5",
            "offsets.topic.num.partitions=1",
            "share.coordinator.state.topic.num.partitions=1"
        );
        node.Executable = executable;
        await node.StartAgainAsync();
        return (node, $"amqp://guest:guest@127.0.0.1:{port}");
    }

    /// <summary>Leaves a queue with the <see cref="Open"/> messages, whose log has lost most of the others.</summary>
    private static async Task FreeAsync(BrokerProcess node, string uri, string queue, Dictionary<string, object?>? arguments = null)
    {
        await using var client = await AmqpClient.ConnectAsync(uri);
        await client.DeclareAsync(queue, arguments);
        // Without confirms many messages share a batch.
        await using var hasty = await client.Connection.CreateChannelAsync();
        for (var number = 0; number < MessageCount; number++)
        {
            var body = Encoding.UTF8.GetBytes($"{number}".PadRight(BodyBytes));
            await hasty.BasicPublishAsync("", queue, mandatory: false, new BasicProperties { Priority = 1 }, body);
        }

        await Wait.ForAsync(() => hasty.MessageCountAsync(queue), count => count == MessageCount);
        for (var number = 0; number < MessageCount; number++)
            Assert.NotNull(await client.GetAsync(queue, autoAck: !Open.Contains($"{number}", StringComparer.Ordinal)));
        // It comes more than log.roll.ms after the others, so it seals their last segment.
        await client.PublishAsync(queue, "unread");
        var directory = new DirectoryInfo(Path.Combine(node.DataDirectory, $"{queue}-queue-0"));
        await Wait.UntilAsync(() => SizeOf(directory) < MessageCount * BodyBytes / 10, () => $"The log has {SizeOf(directory)} bytes.");
    }

    private static long SizeOf(DirectoryInfo log)
    {
        try
        {
            return log.EnumerateFiles("*.log").Sum(file => file.Length);
        }
        catch (FileNotFoundException)
        {
            // The node has just replaced a segment.
            return long.MaxValue;
        }
    }
}
