using LogCluster.Broker.Tests.Support;
using LogCluster.Core;
using LogCluster.Core.Security;
using LogCluster.Metadata.Configuration;
using LogCluster.Metadata.Images;
using LogCluster.Protocol;
using LogCluster.Protocol.MetadataRecords;
using LogCluster.Simulation.Queues;
using static LogCluster.Protocol.AcknowledgeType;

namespace LogCluster.Broker.Tests.Queues;

/// <summary>Share groups on one node, through the wire.</summary>
public sealed class QueueTests : IDisposable
{
    private MessageBroker _node = Start();

    [Fact]
    public void Workers_share_one_partition_and_only_the_holder_decides()
    {
        Put("x", "y", "z");
        var (a, b) = (new Worker(_node), new Worker(_node, "b"));
        Assert.Equal(["x#1", "y#1"], a.Fetch(2));
        Assert.Equal(["z#1"], b.Fetch());
        Assert.Equal(ErrorCode.InvalidRecordState, b.Try(Accept, 0));
        Assert.Equal(ErrorCode.InvalidRecordState, a.Try(Accept, 0, 2));
        a.Send(Release, 0);
        a.Send(Accept, 1);
        Assert.Equal(["x#2"], b.Fetch());
        _node.Restart();
        Assert.Equal(["x#2", "z#1"], new Worker(_node).Fetch());
    }

    [Fact]
    public void A_lock_ends_unless_it_is_renewed()
    {
        Set(("share.record.lock.duration.ms", "20000"));
        Put("x", "y");
        var a = new Worker(_node);
        a.Fetch();
        _node.Wait(19);
        a.Send(Renew, 1);
        _node.Wait(2);
        Assert.Equal(ErrorCode.InvalidRecordState, a.Try(Accept, 0));
        Assert.Equal(["x#2"], a.Fetch());
        Set(("share.renew.acknowledge.enable", "false"));
        Assert.Equal(ErrorCode.InvalidRecordState, a.Try(Renew, 1));
    }

    [Fact]
    public void Without_a_dead_letter_topic_the_default_delivery_limit_delays_a_job_but_does_not_discard_it()
    {
        Set(("errors.deadletterqueue.topic.name", ""));
        Put("x");
        var worker = new Worker(_node);
        for (var attempt = 1; attempt <= 5; attempt++)
        {
            Assert.Equal([$"x#{attempt}"], worker.Fetch());
            worker.Send(Release, 0);
        }

        Assert.Empty(worker.Fetch());
        _node.Restart();
        worker = new Worker(_node);
        _node.Wait(15);
        Assert.Equal(["x#6"], worker.Fetch());
        Set(("share.delivery.count.limit", "5"));
        worker.Send(Release, 0);
        _node.Wait(15);
        Assert.Empty(worker.Fetch());
    }

    [Fact]
    public void A_closed_connection_releases_its_records()
    {
        Put("x");
        new Worker(_node).Fetch();
        _node.Disconnect();
        Assert.Equal(["x#2"], new Worker(_node, "b").Fetch());
    }

    [Fact]
    public void A_dead_letter_keeps_the_headers_and_waits_for_its_topic()
    {
        Set(
            ("share.delivery.count.limit", "2"),
            ("errors.deadletterqueue.topic.name", "dlq.jobs"),
            ("errors.deadletterqueue.copy.record.enable", "true")
        );
        _node.Produce(Worker.Topic, new TextRecord("k", "poison", ("trace", "7")));
        var a = new Worker(_node);
        for (var attempt = 1; attempt <= 2; attempt++)
        {
            Assert.Equal([$"poison#{attempt}"], a.Fetch());
            a.Send(Release, 0);
        }

        _node.Create("dlq.jobs");
        _node.Restart();
        Assert.Empty(new Worker(_node).Fetch());
        Assert.Empty(_node.Read("dlq.jobs"));
        Assert.Contains(_node.Broker.Log, entry => entry.EventId == EventIds.QueueStuck);
        _node.Configure(ConfigResource.TopicType, "dlq.jobs", ("errors.deadletterqueue.group.enable", "true"));
        _node.Wait(3);
        var letter = Assert.Single(_node.Read("dlq.jobs"));
        Assert.Equal(
            ("k", "poison", "7", "jobs", "2"),
            (letter.Key, letter.Value, letter["trace"], letter["__dlq.errors.topic"], letter["__dlq.errors.delivery.count"])
        );
    }

    [Fact]
    public void A_dead_letter_that_its_topic_refuses_waits_and_then_arrives_once()
    {
        _node.Create("dlq.jobs", ("errors.deadletterqueue.group.enable", "true"), ("max.message.bytes", "100"));
        Set(("errors.deadletterqueue.topic.name", "dlq.jobs"));
        Put("x");
        var a = new Worker(_node);
        a.Fetch();
        a.Send(Reject, 0);
        _node.Wait(5);
        Assert.Empty(_node.Read("dlq.jobs"));
        Assert.Single(_node.Broker.Log, entry => entry.EventId == EventIds.QueueStuck);
        _node.Configure(ConfigResource.TopicType, "dlq.jobs", ("max.message.bytes", "1000"));
        _node.Wait(5);
        Assert.Single(_node.Read("dlq.jobs"));
        Assert.Equal(0, _node.Meters.Read("logcluster.queue.records", "state=waiting"));
    }

    [Fact]
    public void Expired_records_become_dead_letters_undelivered()
    {
        _node.Configure(
            ConfigResource.BrokerType,
            "",
            ("errors.deadletterqueue.auto.create.topics.enable", "true"),
            ("errors.deadletterqueue.topic.name.prefix", "dead.")
        );
        Set(("share.record.ttl.ms", "60000"), ("errors.deadletterqueue.topic.name", "dead.jobs"));
        Put("old");
        _node.Wait(61);
        _node.Produce(Worker.Topic, new("", "brief", ("x-ttl-ms", "500")), new("", "fresh"));
        Assert.Equal(["fresh#1"], new Worker(_node).Fetch());
        _node.Wait(3);
        Assert.Equal([("", "0"), ("", "1")], _node.Read("dead.jobs").Select(letter => (letter.Value, letter["__dlq.errors.offset"])));
    }

    [Fact]
    public void The_header_expires_a_record_only_if_the_group_agrees()
    {
        _node.Produce(Worker.Topic, Enumerable.Repeat(new TextRecord("", "brief", ("x-ttl-ms", "1")), 2));
        var a = new Worker(_node);
        Assert.Single(a.Fetch(1));
        a.Send(Accept, 0);
        Set(("share.record.ttl.header.enable", "true"));
        _node.Wait(2);
        Assert.Empty(a.Fetch());
    }

    [Fact]
    public void A_back_off_grows_to_its_maximum_while_other_records_go_on()
    {
        Set(("share.retry.backoff.ms", "4000"), ("share.retry.backoff.max.ms", "10000"));
        Put("x");
        var a = new Worker(_node);
        a.Fetch();
        foreach (var (round, seconds) in new[] { (1, 4), (2, 8), (3, 10) })
        {
            a.Send(Release, 0);
            _node.Wait(seconds - 0.5);
            Put("other");
            Assert.Equal(["other#1"], a.Fetch());
            a.Send(Accept, round);
            _node.Wait(0.5);
            Assert.Equal([$"x#{round + 1}"], a.Fetch());
        }
    }

    [Fact]
    public void A_record_that_waits_does_not_hold_up_more_records_than_any_window_has()
    {
        Set(("share.retry.backoff.ms", "100000"));
        for (var i = 0; i < 60; i++)
            Put([.. Enumerable.Repeat("x", 1_000)]);
        var a = new Worker(_node);
        a.Fetch(1);
        a.Send(Release, 0);
        for (var next = 1; next < 60_000; )
        {
            var count = a.Fetch().Length;
            a.Send(Accept, next, next + count - 1);
            next += count;
        }

        _node.Restart();
        a = new Worker(_node);
        Assert.Empty(a.Fetch());
        _node.Wait(101);
        Assert.Equal(["x#2"], a.Fetch());
    }

    [Fact]
    public void Records_of_one_key_come_one_after_the_other()
    {
        Set(("share.ordering", "key"));
        _node.Produce(Worker.Topic, new("k", "k1"), new("k", "k2"), new("m", "m1"));
        var a = new Worker(_node);
        Assert.Equal(["k1#1", "m1#1"], a.Fetch());
        Assert.Equal(1, _node.Meters.Read("logcluster.queue.records", "state=waiting"));
        a.Send(Release, 0);
        Assert.Equal(["k1#2"], a.Fetch());
        a.Send(Accept, 0);
        Assert.Equal(["k2#1"], a.Fetch());
    }

    [Fact]
    public void A_group_gets_no_more_than_its_rate()
    {
        Set(("share.max.records.per.second", "100"));
        Put([.. Enumerable.Repeat("x", 2_000)]);
        var (a, count) = (new Worker(_node), 0);
        for (var endMs = _node.NowMs + 10_000; _node.NowMs < endMs; )
            count += a.Fetch().Length;
        Assert.InRange(count, 950, 1_015);
        _node.Wait(1);
        Assert.InRange(a.Fetch().Length, 100, 101);
    }

    [Fact]
    public void Read_uncommitted_delivers_aborted_and_open_transactions()
    {
        Set(("share.isolation.level", "read_uncommitted"));
        _node.Begin(Worker.Topic, "aborted")(false);
        _node.Begin(Worker.Topic, "open");
        var a = new Worker(_node);
        Assert.Equal(["aborted#1", "open#1"], [.. a.Fetch(), .. a.Fetch()]);
    }

    [Fact]
    public void Read_committed_omits_aborted_records_and_waits_for_open_ones()
    {
        Set(("share.isolation.level", "read_committed"));
        _node.Begin(Worker.Topic, "aborted")(false);
        var end = _node.Begin(Worker.Topic, "committed");
        var a = new Worker(_node);
        Assert.Empty(a.Fetch());
        end(true);
        Assert.Equal(["committed#1"], a.Fetch());
        Assert.Equal(0, _node.Meters.Read("logcluster.queue.lost", Worker.Group));
    }

    [Fact]
    public void Records_that_retention_takes_are_counted()
    {
        Put("x", "y", "z");
        var a = new Worker(_node);
        a.Fetch(1);
        a.Send(Accept, 0);
        _node.Trim(Worker.Topic, 2);
        Assert.Equal(["z#1"], a.Fetch());
        Assert.Equal(1, _node.Meters.Read("logcluster.queue.lost", "reason=Retention"));
    }

    [Fact]
    public void Records_that_compaction_takes_are_counted()
    {
        StartWith(("log.initial.task.delay.ms", "0"), ("log.cleanup.policy", "compact"), ("log.roll.ms", "1000"));
        _node.Produce(Worker.Topic, new("k", "old"), new("k", "new"));
        _node.Wait(2);
        _node.Produce(Worker.Topic, new TextRecord("m", "last"));
        _node.Wait(60);
        Assert.Equal(["new#1", "last#1"], new Worker(_node).Fetch());
        Assert.Equal(1, _node.Meters.Read("logcluster.queue.lost", "reason=Compaction"));
    }

    [Fact]
    public void A_reset_needs_an_empty_group_and_reaches_the_leader()
    {
        Put("x", "y");
        var a = new Worker(_node);
        a.Fetch();
        a.Send(Accept, 0, 1);
        var reset = new AlterShareGroupOffsetsRequest
        {
            GroupId = Worker.Group,
            Topics = [new() { TopicName = Worker.Topic, Partitions = [new() { StartOffset = 1 }] }],
        };
        Assert.Equal(ErrorCode.NonEmptyGroup, _node.Call(reset, version: 0).ErrorCode);
        a.Heartbeat(epoch: -1);
        Assert.Equal(ErrorCode.None, _node.Call(reset, version: 0).ErrorCode);
        Assert.Equal(["y#1"], new Worker(_node, "b").Fetch());
    }

    [Fact]
    public void A_reset_of_no_partition_creates_no_group()
    {
        new Worker(_node).Fetch();
        Assert.Equal(ErrorCode.None, _node.Call(new AlterShareGroupOffsetsRequest { GroupId = "other" }, version: 0).ErrorCode);
        Assert.Equal(Worker.Group, Assert.Single(_node.Call(new ListGroupsRequest(), version: 5).Groups).GroupId);
    }

    [Fact]
    public void The_limits_of_the_node_count()
    {
        StartWith(
            ("group.share.partition.max.record.locks", "100"),
            ("group.share.record.lock.duration.ms", "15000"),
            ("group.share.delivery.count.limit", "2"),
            ("group.share.max.share.sessions", "1"),
            ("group.share.max.size", "1")
        );
        Put([.. Enumerable.Repeat("x", 150)]);
        var a = new Worker(_node);
        Assert.Equal(100, a.Fetch().Length);
        _node.Wait(15);
        // The last attempt comes alone.
        Assert.Equal(["x#2"], a.Fetch());
        Assert.Equal(
            ErrorCode.ShareSessionLimitReached,
            _node.Call(new ShareFetchRequest { GroupId = "other", MemberId = "b" }, version: 1).ErrorCode
        );
    }

    [Fact]
    public void The_state_topic_is_pruned_and_still_complete()
    {
        StartWith(
            ("share.coordinator.state.topic.num.partitions", "1"),
            ("share.coordinator.state.topic.prune.interval.ms", "5000"),
            ("share.coordinator.snapshot.update.records.per.snapshot", "0")
        );
        Put("x", "y");
        var a = new Worker(_node);
        a.Fetch();
        a.Send(Accept, 1);
        Assert.True(_node.Read("__share_group_state").Count(record => record.Key[1] == 0) > 2);
        _node.Wait(16);
        Assert.Equal(1, _node.OffsetOf("__share_group_state", -1) - _node.OffsetOf("__share_group_state", -2));
        _node.Restart();
        Assert.Equal(["x#1"], new Worker(_node).Fetch());
    }

    [Fact]
    public void A_session_loses_its_topic_with_the_permission()
    {
        StartWith(AclRequests.Open);
        var a = new Worker(_node);
        a.Fetch();
        Put("x");
        _node.Broker.Run(connection => connection.AddAclsAsync(AclRequests.Deny(AclOperation.Read, Resource.Topic(Worker.Topic))));
        Assert.Equal(ErrorCode.TopicAuthorizationFailed, a.Request(1).Responses[0].Partitions[0].ErrorCode);
    }

    [Fact]
    public void A_member_above_its_quota_is_throttled()
    {
        _node.Call(
            new AlterClientQuotasRequest
            {
                Entries =
                [
                    new()
                    {
                        Entity = [new() { EntityType = "client-id", EntityName = null }],
                        Ops = [new() { Key = QuotaKeys.Consume, Value = 1_000 }],
                    },
                ],
            },
            version: 1
        );
        Put(new string('x', 50_000));
        Assert.True(new Worker(_node).Request(1).ThrottleTimeMs > 0);
    }

    [Fact]
    public void A_setting_of_the_group_stays_within_the_limits_of_the_node()
    {
        var image = new MetadataImageBuilder();
        image.Apply(
            new ConfigRecord
            {
                ResourceType = ConfigResource.GroupType,
                ResourceName = "g",
                Name = "share.delivery.count.limit",
                Value = "25",
            }
        );
        Assert.Equal(10, image.Build(1).ConfigOfGroup("g", NodeConfig.Defaults).ShareDeliveryCountLimit);
    }

    [Fact]
    public void A_write_of_the_state_times_out()
    {
        using var cluster = TestCluster.Combined(
            2,
            ("share.coordinator.write.timeout.ms", "100"),
            ("share.coordinator.state.topic.num.partitions", "1"),
            ("share.coordinator.state.topic.replication.factor", "2")
        );
        cluster.Run(1, async connection =>
        {
            var id = await connection.CreateTopicAsync("t");
            await connection.CallAsync(new FindCoordinatorRequest { KeyType = 2, CoordinatorKeys = [$"g:{id}:0"] }, version: 6);
            await cluster.Delay(TimeSpan.FromSeconds(2));
            var leader = cluster.Image.Topics["__share_group_state"].Partitions[0].Leader.Value;
            using var coordinator = await cluster.ConnectAsync(leader);
            cluster.Machine(3 - leader).Pause(TimeSpan.FromSeconds(1));
            var response = await coordinator.CallAsync(
                new InitializeShareGroupStateRequest { GroupId = "g", Topics = [new() { TopicId = id, Partitions = [new()] }] },
                version: 0
            );
            Assert.Equal(ErrorCode.CoordinatorNotAvailable, response.Results[0].Partitions[0].ErrorCode);
        });
    }

    [Fact]
    public void The_last_attempt_takes_no_record_of_another_partition_with_it()
    {
        Set(("share.delivery.count.limit", "2"));
        _node.Call(
            new CreatePartitionsRequest
            {
                Topics =
                [
                    new()
                    {
                        Name = Worker.Topic,
                        Count = 2,
                        Assignments = null,
                    },
                ],
            },
            version: 3
        );
        Put("poison");
        _node.Use(connection => connection.ProduceAsync(Worker.Topic, Batches.Of("good"), partition: 1));
        var a = new Worker(_node);
        a.Request(9);
        a.Request(9);
        _node.Wait(31);
        Assert.Single(a.Request(9).Responses[0].Partitions, data => data.AcquiredRecords.Count > 0);
    }

    [Fact]
    public void A_refused_renewal_spares_the_accept_beside_it()
    {
        Set(("share.renew.acknowledge.enable", "false"));
        Put("done", "slow");
        var a = new Worker(_node);
        a.Fetch();
        Assert.Equal(ErrorCode.InvalidRecordState, a.Try([Accept, Renew], 0, 1));
        _node.Wait(31);
        Assert.Equal(["slow#2"], a.Fetch());
    }

    [Fact]
    public void A_worker_that_acknowledges_in_requests_of_their_own_is_served_by_all_partitions()
    {
        _node.Call(
            new CreatePartitionsRequest
            {
                Topics =
                [
                    new()
                    {
                        Name = Worker.Topic,
                        Count = 2,
                        Assignments = null,
                    },
                ],
            },
            version: 3
        );
        Put("a", "b", "c", "d", "e");
        _node.Use(connection => connection.ProduceAsync(Worker.Topic, Batches.Of("a", "b", "c", "d", "e"), partition: 1));
        var (a, served) = (new Worker(_node), new List<int>());
        for (var i = 0; i < 5; i++)
        {
            served.Add(a.Request(1).Responses[0].Partitions.Single(data => data.AcquiredRecords.Count > 0).PartitionIndex);
            a.Try(Accept, 0);
            _node.Wait(1);
        }

        Assert.Equal([0, 0, 1, 1], served.Skip(1).Order());
    }

    [Fact]
    public void Changed_settings_keep_the_locks_that_run()
    {
        Put("x", "y");
        var a = new Worker(_node);
        a.Fetch(1);
        Set(("share.record.lock.duration.ms", "15000"));
        a.Fetch(1);
        Set(("share.record.ttl.ms", "86400000"));
        _node.Wait(16);
        Assert.Equal(ErrorCode.InvalidRecordState, a.Try(Accept, 1));
        Assert.Equal(ErrorCode.InvalidRecordState, a.Try(Renew, 0));
        a.Send(Accept, 0);
        Assert.Equal(["y#2"], a.Fetch());
    }

    public void Dispose() => _node.Dispose();

    private static MessageBroker Start(params (string Key, string Value)[] config)
    {
        var node = new MessageBroker(config);
        node.Create(Worker.Topic);
        node.Configure(ConfigResource.GroupType, Worker.Group, ("share.auto.offset.reset", "earliest"), ("share.retry.backoff.ms", "0"));
        return node;
    }

    private void StartWith(params (string Key, string Value)[] config)
    {
        _node.Dispose();
        _node = Start(config);
    }

    private void Set(params (string Key, string Value)[] settings) => _node.Configure(ConfigResource.GroupType, Worker.Group, settings);

    private void Put(params string[] values) => _node.Produce(Worker.Topic, values.Select(value => new TextRecord("", value)));
}
