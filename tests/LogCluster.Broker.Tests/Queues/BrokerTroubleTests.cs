using LogCluster.Broker.Tests.Support;
using LogCluster.Coordinators.ShareStates;
using LogCluster.Core;
using LogCluster.DeliveryEngine;
using LogCluster.DeliveryEngine.Queues;
using LogCluster.Metadata.Images;
using LogCluster.Protocol;
using LogCluster.Simulation.Queues;

namespace LogCluster.Broker.Tests.Queues;

/// <summary>No job pays for a restart, a stall or a truncation of its broker.</summary>
public sealed class BrokerTroubleTests : IDisposable
{
    private readonly MessageBroker _node = new();

    public BrokerTroubleTests()
    {
        _node.Create(Worker.Topic);
        Set(("share.auto.offset.reset", "earliest"), ("share.delivery.count.limit", "2"), ("share.retry.backoff.ms", "0"));
    }

    [Theory]
    [InlineData(true)]
    [InlineData(false)]
    public void A_restart_uses_no_attempt(bool isClean)
    {
        Put("x");
        for (var i = 0; i < 3; i++)
        {
            Assert.Equal(["x#1"], new Worker(_node).Fetch());
            _node.Restart(isClean);
        }
    }

    [Fact]
    public void A_lock_that_ends_in_a_pause_of_the_broker_uses_no_attempt()
    {
        Put("x");
        var a = new Worker(_node);
        a.Fetch();
        _node.Broker.Machine.Pause(TimeSpan.FromSeconds(2.5));
        _node.Wait(31);
        Assert.Equal(["x#1"], a.Fetch());
        _node.Wait(31);
        Assert.Equal(["x#2"], a.Fetch());
    }

    [Fact]
    public void An_ordered_key_goes_on_at_once_with_its_holder_and_waits_for_one_that_stays_away()
    {
        Set(("share.ordering", "key"));
        _node.Produce(Worker.Topic, new("k", "k1"), new("m", "m1"), new("k", "k2"));
        Assert.Equal(["k1#1"], new Worker(_node).Fetch(1));
        Assert.Equal(["m1#1"], new Worker(_node, "away").Fetch(1));
        _node.Restart(isClean: true);
        var (a, b) = (new Worker(_node), new Worker(_node, "b"));
        Assert.Empty(b.Fetch());
        Assert.Equal(["k1#1"], a.Fetch());
        a.Send(AcknowledgeType.Accept, 0);
        Assert.Equal(["k2#1"], b.Fetch());
        b.Send(AcknowledgeType.Accept, 2);
        _node.Wait(30);
        Assert.Equal(["m1#1"], b.Fetch());
    }

    [Fact]
    public void Without_a_list_of_locks_each_delivered_record_may_be_held()
    {
        var state = ShareState.None with { Ranges = [new(3, 4, DeliveryState.Available, 0), new(5, 5, DeliveryState.Acknowledged, 1)] };
        Assert.Equal([3, 4], StoredLocks.HoldersOf(state).Keys);
    }

    [Theory]
    [InlineData(true)]
    [InlineData(false)]
    public void New_jobs_at_the_offsets_of_lost_ones_are_delivered(bool comeBeforeTheLoad)
    {
        _node.Configure(ConfigResource.TopicType, Worker.Topic, ("flush.policy", "async"));
        Put("open", "done");
        var loseTail = _node.MarkTail(Worker.Topic);
        Put("done", "done", "lost");
        var a = new Worker(_node);
        a.Fetch();
        a.Send(AcknowledgeType.Accept, 1, 3);
        _node.Broker.Kill();
        _node.Disconnect();
        loseTail();
        _node.Broker.Start();
        _node.Wait(comeBeforeTheLoad ? 0 : 2);
        Put("a", "b", "c", "d");
        Assert.Equal(comeBeforeTheLoad, !_node.Broker.Log.Exists(entry => entry.EventId == EventIds.QueueTruncated));
        _node.Wait(2);
        Assert.Equal(1, _node.Meters.Read("logcluster.queue.lost", "reason=Truncation"));
        _node.Restart();
        Assert.Equal(["open#1", "a#1", "b#1", "c#1", "d#1"], new Worker(_node).Fetch());
        Assert.Single(_node.Broker.Log, entry => entry.EventId == EventIds.QueueTruncated);
    }

    /// <summary>The simulator cannot produce this interleaving, because it runs no other event under a queue lock.</summary>
    [Theory]
    [InlineData(2, "c#1 d#1")]
    [InlineData(3, "d#1")]
    public void A_scan_that_is_overtaken_by_record_deletion_skips_only_the_deleted_jobs(int deleted, string delivered)
    {
        var worker = new Worker(_node);
        Assert.Empty(worker.Fetch());
        var replicas = _node.Broker.Node.Replicas!;
        _node.Broker.Interleave = () =>
        {
            if (replicas.Parts.Require<ShareGroupPart>().Engine.Partitions.All.Exists(queue => queue.IsLockHeld))
                replicas.Partitions.Find(Worker.Topic, 0)!.DeleteBelow(deleted);
        };
        Put("a", "b", "c");
        Put("d");
        Assert.Equal(delivered, string.Join(' ', [.. worker.Fetch(), .. worker.Fetch()]));
    }

    [Theory]
    [InlineData(true)]
    [InlineData(false)]
    public void Jobs_expire_without_a_fetch_after_a_restart_or_a_new_setting(bool restarts)
    {
        _node.Create("dlq.jobs", ("errors.deadletterqueue.group.enable", "true"));
        Assert.Empty(new Worker(_node).Fetch());
        Set(("share.record.ttl.ms", "10000"), ("errors.deadletterqueue.topic.name", "dlq.jobs"));
        Put("x");
        if (restarts)
            _node.Restart();
        _node.Wait(12);
        Assert.Single(_node.Read("dlq.jobs"));
    }

    [Fact]
    public void The_coordinator_has_leaders_on_other_nodes_load_their_queues()
    {
        using var cluster = TestCluster.Combined(3, ("share.coordinator.state.topic.num.partitions", "1"));
        cluster.Run(1, async connection =>
        {
            var id = await connection.CreateTopicAsync("t", 3);
            await connection.CallAsync(new FindCoordinatorRequest { KeyType = 2, CoordinatorKeys = [$"g:{id}:0"] }, version: 6);
            await cluster.Delay(TimeSpan.FromSeconds(2));
            using var coordinator = await cluster.ConnectAsync(cluster.Image.Topics["__share_group_state"].Partitions[0].Leader.Value);
            var create = new InitializeShareGroupStateRequest { GroupId = "g", Topics = [new() { TopicId = id }] };
            var read = new ReadShareGroupStateSummaryRequest { GroupId = "g", Topics = [new() { TopicId = id }] };
            for (var index = 0; index < 3; index++)
            {
                create.Topics[0].Partitions.Add(new() { Partition = index });
                read.Topics[0].Partitions.Add(new() { Partition = index });
            }

            await coordinator.CallAsync(create, version: 0);
            await connection.CreateTopicAsync("any-change");
            await cluster.Delay(TimeSpan.FromSeconds(2));
            // Only a leader writes notes.
            Assert.Equal(3, (await coordinator.CallAsync(read, version: 1)).Results[0].Partitions.Count(state => state.Notes.Length > 0));
        });
    }

    public void Dispose() => _node.Dispose();

    private void Set(params (string Key, string Value)[] settings) => _node.Configure(ConfigResource.GroupType, Worker.Group, settings);

    private void Put(params string[] values) => _node.Produce(Worker.Topic, values.Select(value => new TextRecord("", value)));
}
