using System.Text.Json.Nodes;
using LogCluster.Amqp.Management;
using LogCluster.Broker.Tests.Support;
using LogCluster.Core.Security;

namespace LogCluster.Broker.Tests.Amqp;

/// <summary>The statistics and alarms that RabbitMQ monitoring tools read.</summary>
public sealed class StatisticsTests : IDisposable
{
    private static readonly string Body = new('x', 2_000);

    private readonly TestCluster _cluster = AmqpNodes.Three(
        ("offsets.topic.num.partitions", "1"),
        ("share.coordinator.state.topic.num.partitions", "1")
    );

    public void Dispose() => _cluster.Dispose();

    [Fact]
    public void An_exchange_counts_the_publishes_through_all_nodes_until_it_is_deleted()
    {
        _cluster.RunAmqp(1, async channel =>
        {
            await channel.DeclareExchangeAsync("orders", "direct");
            await channel.BindAsync(await channel.DeclareAsync("a"), "orders", "new");
            await channel.BindAsync(await channel.DeclareAsync("b"), "orders", "new");
            await channel.PublishAsync("orders", "new", "1");
            var other = await _cluster.OpenAmqpAsync(2);
            await other.PublishAsync("orders", "new", "2");
            await other.PublishAsync("orders", "old", "3");
            await other.PublishAsync("", "missing", "4", mandatory: true);
        });
        Assert.Equal([3, 4, 1], Stats("exchanges/%2F/orders", "publish_in", "publish_out", "drop_unroutable"));
        Assert.Equal([1, 0], Stats("exchanges/%2F/amq.default", "publish_in", "publish_out"));
        Assert.Equal([1, 1], Stats("overview", "drop_unroutable", "return_unroutable"));
        Assert.True(Rate() > 0);
        _cluster.Run(() => _cluster.Delay(TimeSpan.FromSeconds(11)));
        Assert.Equal(0, Rate());
        Assert.Equal([3], Stats("exchanges/%2F/orders", "publish_in"));

        _cluster.RunAmqp(1, async channel =>
        {
            await channel.CallAsync("exchange.delete", "orders");
            await channel.DeclareExchangeAsync("orders", "direct");
        });
        Assert.Equal([0], Stats("exchanges/%2F/orders", "publish_in"));

        double Rate() => (double)Get("exchanges/%2F/orders")["message_stats"]!["publish_in_details"]!["rate"]!;
    }

    [Fact]
    public void A_queue_counts_each_kind_of_delivery()
    {
        _cluster.RunAmqp(1, async channel =>
        {
            await channel.FillAsync(await channel.DeclareAsync("jobs"), Enumerable.Repeat("a", 6));
            await channel.GetAsync("jobs");
            await channel.GetAsync("jobs", noAck: true);
            await channel.GetAsync("jobs", noAck: true);
            var tag = await channel.ConsumeAsync("jobs");
            await _cluster.Delay(TimeSpan.FromSeconds(1));
            await channel.CallAsync("basic.cancel", tag);
            await channel.FillAsync("jobs", Enumerable.Repeat("a", 4));
            await channel.ConsumeAsync("jobs", noAck: true);
            await _cluster.Delay(TimeSpan.FromSeconds(1));
        });
        Assert.Equal([1, 2, 3, 4, 10], Stats("queues/%2F/jobs", "get", "get_no_ack", "deliver", "deliver_no_ack", "deliver_get"));
    }

    [Theory]
    [InlineData(false, false, 1.1)]
    [InlineData(false, true, 1)]
    [InlineData(true, false, 1)]
    public void A_queue_reports_the_size_of_its_backlog(bool isTemporary, bool isLimited, double factorMax)
    {
        const int Count = 1_000;
        _cluster.RunAmqp(1, async channel =>
        {
            await channel.DeclareAsync("jobs", isLimited ? new() { ["x-max-length"] = 10 * Count } : null, exclusive: isTemporary);
            await channel.FillAsync("jobs", new string('x', 900_000));
            await channel.GetAsync("jobs", noAck: true);
            await channel.FillAsync("jobs", Enumerable.Repeat(Body, Count + 1));
            await channel.GetAsync("jobs");
            await _cluster.Delay(TimeSpan.FromSeconds(1));
        });
        var queue = Get("queues/%2F/jobs");
        Assert.Equal(Body.Length, (long)queue["message_bytes_unacknowledged"]!);
        Assert.InRange((double)queue["message_bytes_ready"]! / Count / Body.Length, 1 / factorMax, factorMax);
    }

    [Fact]
    public void Every_node_reports_the_disk_alarm_of_another()
    {
        _cluster.RunAmqp(1, channel => channel.DeclareAsync("jobs"));
        Assert.All(Get("nodes").AsArray(), node => Assert.False((bool)node!["disk_free_alarm"]! || (bool)node["mem_alarm"]!));
        var disk = _cluster.Machine(2).Disk;
        disk.Faults.CapacityBytes = 4_000_000;
        var full = Assert.Single(Get("nodes").AsArray(), node => (bool)node!["disk_free_alarm"]!)!;
        Assert.True((long)full["disk_free"]! < (long)full["disk_free_limit"]!);
        Assert.True((bool)Get($"nodes/rabbit@{_cluster.Machine(2).Name}")["disk_free_alarm"]!);
    }

    [Fact]
    public void The_memory_alarm_lasts_while_a_publisher_waits_for_memory()
    {
        const string Alarm = "rabbitmq_alarms_memory_used_watermark";
        var pool = _cluster.Node(1).Budgets!.AmqpPublishes;
        _cluster.RunAmqp(1, async channel =>
        {
            await channel.DeclareAsync("jobs");
            pool.Charge(pool.LimitBytes + pool.OverdraftBytes);
            _ = channel.PublishAsync("", "jobs", Body);
            await _cluster.Delay(TimeSpan.FromSeconds(5));
        });
        Assert.Equal(1, Sum("/metrics", Alarm));
        Assert.Single(Get("nodes").AsArray(), node => (bool)node!["mem_alarm"]!);
        _cluster.RunAmqp(2, _ =>
        {
            pool.Release(pool.LimitBytes + pool.OverdraftBytes);
            return _cluster.Delay(TimeSpan.FromSeconds(2));
        });
        Assert.Equal(0, Sum("/metrics", Alarm));
    }

    [Fact]
    public void The_scrapes_of_all_nodes_count_each_queue_and_connection_once()
    {
        const string Name = "a\"b\\c";
        const string Labels = """{vhost="/",queue="a\"b\\c"}""";
        Assert.Equal(0, Sum("/metrics", "rabbitmq_queues"));
        _cluster.RunAmqp(1, async channel =>
        {
            await channel.FillAsync(await channel.DeclareAsync("mine", exclusive: true), "1");
            await channel.FillAsync(await channel.DeclareAsync(Name), "1", "2", "3");
            await channel.ConsumeAsync(Name, prefetch: 1);
            await channel.NextAsync();
        });
        Assert.Equal(3, Sum("/metrics", "rabbitmq_queue_messages_ready"));
        Assert.Equal(4, Sum("/metrics", "rabbitmq_global_messages_received_total"));
        foreach (var series in (string[])["connections", "queue_consumers", "queue_messages_unacked", "global_messages_delivered_total"])
            Assert.Equal(1, Sum("/metrics", $"rabbitmq_{series}"));
        Assert.Equal(2, Sum("/metrics/per-object", $"rabbitmq_queue_messages_ready{Labels}"));
        Assert.Equal(3, Sum("/metrics/detailed", $"rabbitmq_detailed_queue_messages{Labels}", "?family=queue_coarse_metrics&vhost=%2F"));
        Assert.Equal(0, Sum("/metrics/detailed", $"rabbitmq_detailed_queue_messages{Labels}", "?family=queue_coarse_metrics&vhost=x"));
    }

    [Fact]
    public void A_scrape_reports_a_lost_peer_and_fails_on_an_isolated_node()
    {
        _cluster.RunAmqp(1, channel => channel.DeclareAsync("jobs"));
        _cluster.Kill(2);
        _cluster.Run(() => _cluster.Delay(TimeSpan.FromSeconds(20)));
        Assert.Contains("\nrabbitmq_unreachable_cluster_peers_count 1\n", Scrape(1, "/metrics"), StringComparison.Ordinal);
        _cluster.Kill(3);
        _cluster.Run(() => _cluster.Delay(TimeSpan.FromSeconds(30)));
        Assert.Throws<IOException>(() => Scrape(1, "/metrics"));
    }

    private int Sum(string path, string series, string query = "") =>
        Enumerable
            .Range(1, 3)
            .SelectMany(id => Scrape(id, path, query).Split('\n'))
            .Where(line => line.StartsWith($"{series} ", StringComparison.Ordinal))
            .Sum(line => int.Parse(line.AsSpan(series.Length), provider: null));

    private string Scrape(int id, string path, string query = "")
    {
        string? text = null;
        _cluster.Run(() => _cluster.Machine(id).Run(async () => text = await _cluster.Node(id).ScrapeAmqpAsync(path, query)));
        return text!;
    }

    private long[] Stats(string path, params string[] names) => Array.ConvertAll(names, name => (long)Get(path)["message_stats"]![name]!);

    private JsonNode Get(string path)
    {
        var request = new ManagementRequest(new(Principal.Anonymous, "10.0.0.1"), "GET", path);
        var response = ManagementResponse.Missing;
        _cluster.Run(() => _cluster.Machine(3).Run(async () => response = await _cluster.Node(3).ManageAmqpAsync(request)));
        return JsonNode.Parse(response.Body.Span)!;
    }
}
