using LogCluster.Broker.Tests.Support;
using LogCluster.Core;
using LogCluster.Metadata.Images;
using LogCluster.Protocol;
using LogCluster.Records;
using LogCluster.Simulation.Queues;

namespace LogCluster.Broker.Tests.Queues;

/// <summary>A queue costs memory, reads and traffic in proportion to what its members take.</summary>
[Trait("Category", "Slow")]
public sealed class QueueCostTests : IDisposable
{
    private readonly MessageBroker _node = new(("share.coordinator.state.topic.num.partitions", "1"), ("log.initial.task.delay.ms", "0"));

    public QueueCostTests() => _node.Create(Worker.Topic);

    private long UsedBytes => _node.Meters.Read("logcluster.budget.taken", "queues");

    private int OpenCount => CollectionCensus.Of(_node.Broker.Node).GetValueOrDefault("DeliveryWindow._open");

    [Theory]
    [InlineData("none")]
    [InlineData("key")]
    public void An_abandoned_backlog_keeps_one_record_in_memory_and_all_attempts(string ordering)
    {
        Put(5_000, keyCount: 100);
        var worker = Join(Worker.Group, ordering);
        worker.Fetch(50);
        worker.Send(AcknowledgeType.Accept, 1);
        Assert.True(UsedBytes > 200_000);
        _node.Disconnect();
        _node.Wait(45);
        Assert.Equal(1, OpenCount);
        Assert.InRange(UsedBytes, 1, 10_000);
        _node.Restart();
        _node.Wait(2);
        Assert.InRange(UsedBytes, 1, 10_000);
        Assert.Equal(4_999, _node.Meters.Read("logcluster.queue.records", "state=available"));
        Assert.Equal(["0#2", "2#2"], new Worker(_node).Fetch(2));
    }

    [Fact]
    public void Queues_at_rest_neither_tick_nor_read()
    {
        Put(10, keyCount: 10);
        var workers = Enumerable.Range(0, 30).Select(index => Join($"group-{index}")).ToList();
        var one = CostAfterLoading(workers[..1]);
        var many = CostAfterLoading(workers[1..]);
        Assert.Equal(0, many.Reads);
        // A tick in each second would add some ten thousand.
        Assert.InRange(many.Events, 0, one.Events + 300);

        (long Events, int Reads) CostAfterLoading(List<Worker> some)
        {
            some.ForEach(worker => Assert.Single(worker.Fetch(1)));
            _node.Disconnect();
            _node.Wait(900);
            return _node.CostOfWaiting(300);
        }
    }

    [Fact]
    public void A_queue_at_rest_follows_retention_and_the_deletion_of_its_group()
    {
        Put(10, keyCount: 10);
        Join(Worker.Group).Fetch(1);
        _node.Disconnect();
        _node.Configure(ConfigResource.TopicType, Worker.Topic, ("retention.ms", "60000"));
        _node.Wait(400);
        Assert.Contains(_node.Broker.Log, entry => entry.EventId == EventIds.QueueRecordsLost);
        Assert.Equal(ErrorCode.None, _node.Call(new DeleteGroupsRequest { GroupsNames = [Worker.Group] }, version: 2).Results[0].ErrorCode);
        _node.Wait(1);
        Assert.Equal(0, UsedBytes);
    }

    [Fact]
    public void A_queue_at_rest_follows_new_settings_and_new_records()
    {
        _node.Create("dlq.jobs", ("errors.deadletterqueue.group.enable", "true"));
        Put(3, keyCount: 1);
        Join(Worker.Group).Fetch(1);
        _node.Disconnect();
        _node.Wait(60);
        _node.Configure(
            ConfigResource.GroupType,
            Worker.Group,
            ("errors.deadletterqueue.topic.name", "dlq.jobs"),
            ("share.record.ttl.ms", "20000")
        );
        _node.Wait(10);
        Assert.Equal(3, _node.Read("dlq.jobs").Count);
        Put(3, keyCount: 1);
        _node.Wait(22);
        Assert.Equal(6, _node.Read("dlq.jobs").Count);
    }

    [Fact]
    public void Queues_that_want_more_than_their_budget_all_go_on_within_it()
    {
        _node.Broker.Limits = new(MemoryBytes: 12 << 20, OpenFilesMax: int.MaxValue);
        _node.Restart();
        Put(10_000, keyCount: 1);
        var workers = Enumerable.Range(0, 12).Select(index => Join($"group-{index}", "key")).ToList();
        for (var offset = 0; offset < 20; offset++)
        {
            foreach (var worker in workers)
            {
                Assert.Equal([$"{offset}#1"], worker.Fetch());
                worker.Send(AcknowledgeType.Accept, offset);
            }
        }
        Assert.InRange(OpenCount, 1_000, 9_000);
        Assert.InRange(UsedBytes, 1 << 20, 5 << 19);
    }

    [Fact]
    public void Queues_that_wait_for_a_key_give_memory_back_to_one_that_needs_it()
    {
        _node.Broker.Limits = new(MemoryBytes: 12 << 20, OpenFilesMax: int.MaxValue);
        _node.Restart();
        Put(10_000, keyCount: 1);
        for (var index = 0; index < 10; index++)
            FailFirst($"stuck-{index}", "key", count: 1);
        FailFirst("other", "none", count: 100);

        void FailFirst(string group, string ordering, int count)
        {
            _node.Configure(ConfigResource.GroupType, group, ("share.retry.backoff.ms", "600000"));
            var worker = Join(group, ordering);
            for (var offset = 0; offset < count; offset++)
            {
                Assert.Equal([$"{offset}#1"], worker.Fetch(ordering == "key" ? 500 : 1));
                worker.Send(AcknowledgeType.Release, offset);
                _node.Wait(0.2);
            }
        }
    }

    [Theory]
    [InlineData(CompressionCodec.None, "none", 1)]
    [InlineData(CompressionCodec.Gzip, "none", 1)]
    [InlineData(CompressionCodec.Gzip, "key", 500)]
    public void A_single_record_costs_neither_the_traffic_nor_the_read_of_its_batch(CompressionCodec codec, string ordering, int wanted)
    {
        Put(1_000, keyCount: 1, codec);
        var worker = Join(Worker.Group, ordering);
        var reads = _node.Broker.Machine.Disk.ReadCount;
        for (var offset = 0; offset < 200; offset++)
        {
            Assert.Equal([$"{offset}#1"], worker.Fetch(wanted));
            worker.Send(AcknowledgeType.Accept, offset);
        }
        Assert.InRange(worker.FetchedBytes, 0, 200 * 80);
        Assert.InRange(_node.Broker.Machine.Disk.ReadCount - reads, 0, 20);
    }

    public void Dispose() => _node.Dispose();

    private Worker Join(string group, string ordering = "none")
    {
        _node.Configure(ConfigResource.GroupType, group, ("share.auto.offset.reset", "earliest"), ("share.ordering", ordering));
        return new(_node, group: group);
    }

    private void Put(int count, int keyCount, CompressionCodec codec = CompressionCodec.Gzip) =>
        _node.ProduceCompressed(
            Worker.Topic,
            codec,
            Enumerable.Range(0, count).Select(index => new TextRecord($"{index % keyCount}", $"{index}"))
        );
}
