using LogCluster.Broker.Tests.Queues;
using LogCluster.Broker.Tests.Support;
using LogCluster.Core;
using LogCluster.Metadata.Images;
using LogCluster.Protocol;
using LogCluster.Simulation.Queues;

namespace LogCluster.Broker.Tests.Shipping;

/// <summary>A record that its target refuses stops no others, and loses nothing silently.</summary>
public sealed class AwkwardRecordTests : IDisposable
{
    private static readonly string Noise = new Random(1).GetHexString(8_000);
    private static readonly string Inflated = new('x', 8_000);

    private readonly MessageBroker _node = new();

    [Theory]
    [InlineData("max.message.bytes", "2000", 1)]
    [InlineData("cleanup.policy", "compact", 0)]
    public void Dead_jobs_keep_their_bodies_or_count_as_lost(string key, string value, int lostCount)
    {
        Reject([Inflated, Noise, "small"], (key, value));
        Assert.Equal([Inflated, lostCount == 0 ? Noise : "", "small"], Arrived("dlq.jobs"));
        Assert.Equal(lostCount, _node.Meters.Read("logcluster.queue.lost", "reason=CopyRefused"));
    }

    [Fact]
    public void A_dead_job_that_is_refused_unexpectedly_becomes_a_pointer()
    {
        Reject([Inflated, "small"], ("max.message.bytes", "2000"), ("max.decompressed.message.bytes", "2000"));
        Assert.Equal(["", "small"], Arrived("dlq.jobs"));
        Assert.Equal(1, _node.Meters.Read("logcluster.queue.lost", "reason=CopyRefused"));
    }

    [Fact]
    public void A_dead_job_that_retention_takes_before_its_copy_counts_as_lost()
    {
        Reject(["x"], ("max.message.bytes", "100"));
        _node.Trim(Worker.Topic, 1);
        _node.Wait(3);
        _node.Configure(ConfigResource.TopicType, "dlq.jobs", ("max.message.bytes", "1000"));
        Assert.Equal([""], Arrived("dlq.jobs"));
        Assert.Equal(1, _node.Meters.Read("logcluster.queue.lost", "reason=Retention"));
    }

    [Fact]
    public void A_large_or_keyless_dead_letter_of_an_exchange_holds_up_no_others()
    {
        _node.Create("dead", ("max.message.bytes", "2000"), ("cleanup.policy", "compact"));
        _node.Create("x", ("exchange.type", "fanout"), ("exchange.deadletter.topic", "dead"));
        _node.Produce("x", new("k", Noise), new("", "keyless"), new("", Inflated));
        Assert.Equal(["keyless", Inflated], Arrived("dead"));
        Assert.Distinct(_node.Read("dead").Select(letter => letter.Key), StringComparer.Ordinal);
        _node.Restart();
        _node.Configure(ConfigResource.TopicType, "dead", ("max.message.bytes", "20000"));
        Assert.Equal(["keyless", Inflated, Noise], Arrived("dead"));
    }

    [Fact]
    public void A_refused_shipment_is_split_until_the_record_at_fault_stands_alone()
    {
        _node.Create("source");
        _node.Create("dead");
        _node.Create("t", ("message.timestamp.before.max.ms", "60000"));
        foreach (var value in new[] { "1", "2", "old", "3", "4" })
            _node.Use(connection => connection.ProduceAsync("source", Batches.At(value == "old" ? 1 : _node.NowMs, value)));
        _node.Create("x", ("exchange.type", "fanout"), ("exchange.bindings", "t"), ("exchange.source", "source:0-5"));
        Assert.Equal(["1", "2"], Arrived("t"));
        _node.Configure(ConfigResource.TopicType, "x", ("exchange.deadletter.topic", "dead"));
        Assert.Equal(["1", "2", "3", "4"], Arrived("t"));
        Assert.Equal(["old"], Arrived("dead"));
    }

    [Theory]
    [InlineData("max.message.bytes", "100", ErrorCode.MessageTooLarge)]
    [InlineData("internal.segment.bytes", "2000", ErrorCode.RecordListTooLarge)]
    [InlineData("cleanup.policy", "compact", ErrorCode.InvalidRecord)]
    public void The_retry_of_an_appended_batch_succeeds_although_the_topic_has_become_stricter(string key, string value, ErrorCode refusal)
    {
        _node.Create("t");
        Assert.Equal(ErrorCode.None, Send(sequence: 0));
        _node.Configure(ConfigResource.TopicType, "t", (key, value));
        Assert.Equal((ErrorCode.None, refusal), (Send(sequence: 0), Send(sequence: 1)));
        Assert.Single(_node.Read("t"));

        ErrorCode Send(int sequence) =>
            _node.Use(connection => connection.ProduceAsync("t", Batches.Idempotent(7, 0, sequence, Noise))).ErrorCode;
    }

    [Fact]
    public void A_job_that_decompresses_to_too_much_memory_leaves_a_pointer()
    {
        Reject(["small"]);
        Assert.Equal(
            ErrorCode.None,
            _node.Use(connection => connection.ProduceAsync(Worker.Topic, Batches.Compressed(17 << 20))).ErrorCode
        );
        var worker = new Worker(_node, "b");
        worker.Request(1);
        worker.Send(AcknowledgeType.Reject, 1);
        Assert.Equal([5, 0], Arrived("dlq.jobs").Select(value => value.Length));
    }

    public void Dispose() => _node.Dispose();

    private void Reject(string[] jobs, params (string Key, string? Value)[] target)
    {
        _node.Create(Worker.Topic);
        _node.Create("dlq.jobs", [("errors.deadletterqueue.group.enable", "true"), .. target]);
        _node.Configure(
            ConfigResource.GroupType,
            Worker.Group,
            ("share.auto.offset.reset", "earliest"),
            ("errors.deadletterqueue.topic.name", "dlq.jobs"),
            ("errors.deadletterqueue.copy.record.enable", "true")
        );
        _node.Produce(Worker.Topic, jobs.Select(job => new TextRecord("", job)));
        var worker = new Worker(_node);
        worker.Fetch();
        worker.Send(AcknowledgeType.Reject, 0, jobs.Length - 1);
    }

    private List<string> Arrived(string topic)
    {
        _node.Wait(5);
        return _node.Read(topic).ConvertAll(record => record.Value);
    }
}
