using System.Text;
using LogCluster.Amqp.Management;
using LogCluster.AmqpComparison.Wire;
using LogCluster.Broker.Tests.Amqp;
using LogCluster.Broker.Tests.Amqp10;
using LogCluster.Broker.Tests.Queues;
using LogCluster.Broker.Tests.Support;
using LogCluster.Core;
using LogCluster.Core.Security;
using LogCluster.Metadata.Images;
using LogCluster.Protocol;
using LogCluster.Protocol.Amqp;
using LogCluster.Simulation.Amqp;
using LogCluster.Simulation.Buckets;
using LogCluster.Simulation.Queues;
using LogCluster.Storage;
using static LogCluster.Broker.Tests.Tiering.TieredCluster;

namespace LogCluster.Broker.Tests.Tiering;

/// <summary>Queues whose backlog is in the bucket, for Kafka's share consumers and for AMQP.</summary>
[Trait("Category", "Slow")]
public sealed class TieredQueueTests : IDisposable
{
    private const string Queue = "work";
    private const string QueueTopic = "work-queue";
    private const string TieringKey = "remote.storage.enable";
    private const int Count = 40;

    /// <summary>After this time the node has dropped all that it has downloaded.</summary>
    private const int ColdSeconds = 70;

    private static readonly (string, string)[] Tiered =
    [
        (TieringKey, "true"),
        ("internal.segment.bytes", "2000"),
        ("local.retention.ms", "1000"),
    ];

    private readonly MessageBroker _node = new([
        .. Settings,
        AmqpNodes.Listener,
        ("share.coordinator.state.topic.num.partitions", "1"),
        ("offsets.topic.num.partitions", "1"),
        ("amqp.keep.ms", "1000"),
        ("amqp.quorum.queue.behavior", "4.3"),
    ]);

    private SimulatedBucket Bucket => _node.Broker.Bucket;

    public void Dispose() => _node.Dispose();

    [Theory]
    [InlineData(BucketFault.Refuses)]
    [InlineData(BucketFault.Hangs)]
    public void Workers_get_each_record_once_across_a_restart_and_a_bucket_that_is_away(BucketFault fault)
    {
        FillForWorkers();
        var got = Work(new Worker(_node), 0, 10);
        _node.Restart(whileDown: () => Bucket.Faults = (_, _) => fault);
        var worker = new Worker(_node);
        AssertGetsNothing(worker);
        Bucket.Faults = (_, _) => BucketFault.None;
        got.AddRange(Work(worker, 10, 11));

        // Now the window knows the next records, but the node no longer has their batches.
        _node.Wait(ColdSeconds);
        Bucket.Faults = (_, _) => fault;
        worker.Heartbeat(epoch: 0);
        AssertGetsNothing(worker);
        Bucket.Faults = (_, _) => BucketFault.None;
        got.AddRange(Work(worker, 11, Count));
        Assert.Equal(ValuesOf(0, Count).Select(value => $"{value}#1"), got);
        Assert.Equal(0, _node.Meters.Read("logcluster.queue.lost", Worker.Group));
    }

    [Fact]
    public void An_AMQP_1_0_message_returns_from_the_bucket_unchanged()
    {
        var bare = Amqp10Client.Message("job", Amqp10Client.Composite(Descriptor.Properties, new string('i', 300)));
        FillQueue();
        _node.Broker.RunAmqp(async channel =>
        {
            await channel.CallAsync("queue.purge", Queue);
            await (await (await _node.Broker.OpenAmqp10Async()).SenderAsync(Queue)).SendAsync(bare);
        });
        _node.Wait(ColdSeconds);
        Assert.Equal(Count + 1, LogOf(QueueTopic).LocalStartOffset);
        _node.Broker.Run(async () =>
        {
            var worker = await (await _node.Broker.OpenAmqp10Async()).ReceiverAsync(Queue, credit: 0);
            await worker.FlowAsync(2, drains: true);
            Assert.Equal(bare, Assert.Single(worker.Deliveries).Bare);
        });
    }

    [Fact]
    public void The_default_retention_deletes_only_the_uploaded_jobs_that_are_processed()
    {
        FillForWorkers();
        Work(new Worker(_node), 0, Count / 2);
        _node.Broker.SkipTime(TimeSpan.FromDays(8));
        _node.Wait(2 * ColdSeconds);
        Assert.InRange(LogOf(Worker.Topic).LogStartOffset, 1, Count / 2);
        Assert.Equal(0, _node.Meters.Read("logcluster.queue.lost", Worker.Group));
    }

    [Fact]
    public void A_dead_letter_of_a_share_group_waits_for_its_body()
    {
        _node.Create("dlq.jobs", ("errors.deadletterqueue.group.enable", "true"));
        _node.Configure(
            ConfigResource.GroupType,
            Worker.Group,
            ("errors.deadletterqueue.topic.name", "dlq.jobs"),
            ("errors.deadletterqueue.copy.record.enable", "true"),
            ("share.record.lock.duration.ms", "60000")
        );
        FillForWorkers();
        var worker = new Worker(_node);
        while (worker.Fetch(1) is []) { }
        for (var i = 0; i < 2; i++)
        {
            _node.Wait(ColdSeconds / 2.0);
            worker.Heartbeat(epoch: 0);
            worker.Send(AcknowledgeType.Renew, 0);
        }

        Bucket.Faults = (_, _) => BucketFault.Refuses;
        worker.Send(AcknowledgeType.Reject, 0);
        _node.Wait(10);
        Assert.Empty(_node.Read("dlq.jobs"));
        Bucket.Faults = (_, _) => BucketFault.None;
        _node.Wait(10);
        Assert.Equal(ValueOf(0), Assert.Single(_node.Read("dlq.jobs")).Value);
        Assert.Equal(0, _node.Meters.Read("logcluster.queue.lost", Worker.Group));
    }

    [Theory]
    [InlineData(BucketFault.Refuses)]
    [InlineData(BucketFault.Hangs)]
    public void A_consumer_gets_each_message_once_across_a_restart_and_a_bucket_that_is_away(BucketFault fault)
    {
        FillQueue();
        var got = new List<string>();
        _node.Broker.RunAmqp(async channel =>
        {
            while (got.Count < 10)
                got.Add(BodyOf((await channel.GetAsync(Queue, noAck: true))!));
            await channel.CloseAsync();
        });
        _node.Restart(isClean: true, whileDown: () => Bucket.Faults = (_, _) => fault);
        _node.Broker.RunAmqp(async channel =>
        {
            Assert.Equal(541, await (await _node.Broker.OpenAmqpAsync()).GetAsync(Queue).RefusalAsync());
            await channel.ConsumeAsync(Queue, prefetch: 1);
            Assert.Null(await channel.NextAsync(TimeSpan.FromSeconds(20)));
            Assert.Equal(Count - 10, await channel.CountAsync(Queue));
            Bucket.Faults = (_, _) => BucketFault.None;
            var held = await channel.NextAsync();

            await _node.Broker.Delay(TimeSpan.FromSeconds(ColdSeconds));
            Bucket.Faults = (_, _) => fault;
            got.Add(BodyOf(held));
            channel.Ack(held);
            Assert.Null(await channel.NextAsync(TimeSpan.FromSeconds(20)));
            Bucket.Faults = (_, _) => BucketFault.None;
            while (got.Count < Count)
            {
                var message = await channel.NextAsync();
                Assert.False(message.Has("redelivered"));
                got.Add(BodyOf(message));
                channel.Ack(message);
            }
        });
        Assert.Equal(ValuesOf(0, Count), got);
        Assert.Equal(0, _node.Meters.Read("logcluster.queue.lost", QueueTopic));
    }

    [Fact]
    public void A_queue_refuses_to_turn_tiering_off_and_leaves_the_bucket_when_its_copies_stop()
    {
        FillQueue();
        _node.Configure(ConfigResource.TopicType, QueueTopic, ("remote.log.delete.on.disable", "true"));
        var refused = _node.TryConfigure(ConfigResource.TopicType, QueueTopic, TieringKey, "false");
        Assert.Equal(ErrorCode.InvalidConfig, refused.ErrorCode);
        Assert.Contains("would lose the messages of its AMQP queue in tiered storage", refused.ErrorMessage, StringComparison.Ordinal);

        _node.Configure(ConfigResource.TopicType, QueueTopic, ("local.retention.ms", "-2"), ("remote.log.copy.disable", "true"));
        _node.Wait(10);
        _node.Broker.RunAmqp(async channel => Assert.Equal(ValuesOf(0, Count), await channel.DrainAsync(Queue)));
        _node.Wait(20);
        Assert.Empty(Bucket.Objects);
    }

    [Theory]
    [InlineData(BucketFault.Refuses)]
    [InlineData(BucketFault.Hangs)]
    public void A_queue_waits_for_a_bucket_that_is_away_and_is_only_stuck_by_its_consumer(BucketFault fault)
    {
        FillQueue();
        _node.Restart(isClean: true, whileDown: () => Bucket.Faults = (_, _) => fault);
        _node.Broker.RunAmqp(async channel =>
        {
            await channel.ConsumeAsync(Queue, prefetch: 1);
            Assert.Null(await channel.NextAsync(TimeSpan.FromSeconds(5)));
            await AssertStaysAsync("WaitsForBucket");
            Bucket.Faults = (_, _) => BucketFault.None;
            await AssertStaysAsync("Stuck");
        });

        async Task AssertStaysAsync(string verdict)
        {
            await _node.Broker.Delay(TimeSpan.FromSeconds(150));
            for (var i = 0; i < 8; i++)
            {
                await _node.Broker.Delay(TimeSpan.FromSeconds(15));
                Assert.Equal(verdict, $"{Assert.Single(_node.Broker.Node.Replicas!.Groups.Monitor.Statuses).Condition}");
            }
        }
    }

    [Fact]
    public void A_queue_can_be_trimmed_past_lost_messages_but_no_further()
    {
        FillQueue();
        _node.Restart(isClean: true, whileDown: () => Bucket.Expire(3));
        _node.Broker.RunAmqp(async channel => Assert.Equal(541, await channel.GetAsync(Queue).RefusalAsync()));
        _node.Wait(5);
        var lostEnd = LogOf(QueueTopic).RemoteStatus!.LostEndOffset;
        Assert.InRange(lostEnd, 1, Count / 2);
        Assert.Equal(ErrorCode.PolicyViolation, _node.Trim(QueueTopic, lostEnd + 1));
        Assert.Equal(ErrorCode.PolicyViolation, _node.Trim(QueueTopic, -1));
        Assert.Equal(ErrorCode.None, _node.Trim(QueueTopic, lostEnd));
        _node.Broker.RunAmqp(async channel => Assert.Equal(ValuesOf((int)lostEnd, Count), await channel.DrainAsync(Queue)));
    }

    [Fact]
    public void Workers_continue_after_a_trim_past_lost_records()
    {
        FillForWorkers();
        Bucket.Expire(3);
        var worker = new Worker(_node);
        AssertGetsNothing(worker);
        Assert.Equal(ErrorCode.None, _node.Trim(Worker.Topic, LogOf(Worker.Topic).RemoteStatus!.LostEndOffset));
        Assert.Equal(ValuesOf(12, Count).Select(value => $"{value}#1"), Work(worker, 12, Count));
    }

    [Fact]
    public void A_get_waits_for_its_download()
    {
        FillQueue();
        _node.Restart(isClean: true);
        _node.Wait(ColdSeconds);
        _node.Broker.RunAmqp(async channel =>
        {
            var startMs = _node.NowMs;
            Assert.Equal(ValuesOf(0, Count), await channel.DrainAsync(Queue));
            Assert.InRange(_node.NowMs - startMs, 0, 3_000);
        });
    }

    [Fact]
    public void A_rejected_message_waits_for_the_bucket_on_its_way_to_the_dead_letter_exchange()
    {
        FillQueue(AmqpDeadLetterTests.Into("parked"));
        _node.Broker.RunAmqp(async channel =>
        {
            await channel.DeclareAsync("parked");
            var message = await channel.GetAsync(Queue);
            await _node.Broker.Delay(TimeSpan.FromSeconds(ColdSeconds));
            Bucket.Faults = (_, _) => BucketFault.Refuses;
            channel.Reject(message!, requeue: false);
            await _node.Broker.Delay(TimeSpan.FromSeconds(10));
            Assert.Equal((0, Count - 1), (await channel.CountAsync("parked"), await channel.CountAsync(Queue)));
            Bucket.Faults = (_, _) => BucketFault.None;
            await _node.Broker.Delay(TimeSpan.FromSeconds(5));
            Assert.Equal(ValuesOf(0, 1), await channel.DrainAsync("parked"));
            Assert.Equal(ValuesOf(1, Count), await channel.DrainAsync(Queue));
        });
    }

    [Fact]
    public void Finished_messages_leave_the_bucket()
    {
        FillQueue();
        var objectCount = Bucket.Objects.Count;
        _node.Broker.RunAmqp(async channel =>
        {
            for (var i = 0; i < Count / 2; i++)
                Assert.NotNull(await channel.GetAsync(Queue, noAck: true));
            await _node.Broker.Delay(TimeSpan.FromSeconds(10));
            Assert.Equal(Count / 2, LogOf(QueueTopic).LogStartOffset);
            Assert.InRange(Bucket.Objects.Count, objectCount / 3, objectCount * 2 / 3);
            Assert.Equal(ValuesOf(Count / 2, Count), await channel.DrainAsync(Queue));
        });
        _node.Wait(10);
        Assert.Empty(Bucket.Objects);
    }

    [Fact]
    public void The_gaps_of_finished_messages_go_to_the_bucket_and_hold_up_no_consumer()
    {
        _node.Broker.RunAmqp(channel => channel.DeclareAsync(Queue));
        _node.Configure(ConfigResource.TopicType, QueueTopic, ("internal.segment.bytes", "2000"));
        _node.Broker.RunAmqp(async channel =>
        {
            foreach (var value in ValuesOf(0, Count))
                await channel.FillAsync(Queue, value);
            for (var number = 0; number < Count; number++)
            {
                var message = await channel.GetAsync(Queue);
                if (number % 10 != 0)
                    channel.Ack(message!);
            }

            await _node.Broker.Delay(TimeSpan.FromSeconds(10));
            await channel.CloseAsync();
        });
        Assert.InRange(LogOf(QueueTopic).SizeBytes, 0, Count * 400 / 2);
        _node.Configure(ConfigResource.TopicType, QueueTopic, Tiered);
        _node.Wait(10);
        Assert.Equal(Count, LogOf(QueueTopic).LocalStartOffset);
        _node.Restart();
        _node.Broker.RunAmqp(async channel =>
            Assert.Equal([ValueOf(0), ValueOf(10), ValueOf(20), ValueOf(30)], await channel.DrainAsync(Queue))
        );
        Assert.Equal(0, _node.Meters.Read("logcluster.queue.lost", QueueTopic));
    }

    [Theory]
    [InlineData("x-max-priority", 3, "priorities")]
    [InlineData("x-queue-type", "quorum", "priorities")]
    [InlineData("x-max-length", 100, "a length limit")]
    [InlineData("x-max-length-bytes", 100, "a length limit")]
    public void A_queue_that_must_scan_its_backlog_refuses_tiering(string argument, object value, string reason)
    {
        _node.Broker.RunAmqp(channel => channel.DeclareAsync(Queue, new() { [argument] = value }));
        AssertRefusesTiering(reason);
    }

    [Fact]
    public void A_policy_with_a_length_and_tiering_refuse_each_other()
    {
        const string Short = """{"pattern":"^work$","definition":{"max-length":5}}""";
        _node.Broker.RunAmqp(channel => channel.DeclareAsync(Queue));
        Assert.Equal(201, Policy("PUT", "short", Short).Status);
        AssertRefusesTiering("a length limit");
        Assert.Equal(201, Policy("PUT", "higher", """{"pattern":"","priority":1,"definition":{"message-ttl":5}}""").Status);
        _node.Configure(ConfigResource.TopicType, QueueTopic, Tiered);

        Assert.Contains("remote.storage.enable", Encoding.UTF8.GetString(Policy("DELETE", "higher").Body.Span), StringComparison.Ordinal);
        Assert.Equal(204, Policy("DELETE", "short").Status);
        Assert.Equal(204, Policy("DELETE", "higher").Status);
        Assert.Equal(400, Policy("PUT", "short", Short).Status);
        Assert.Equal(201, Policy("PUT", "others", """{"pattern":"^other","definition":{"max-length":5}}""").Status);
    }

    private static string BodyOf(Method message) => Encoding.UTF8.GetString(message.Content!.Body);

    private PartitionLog LogOf(string topic) => _node.Broker.Node.Replicas!.Partitions.Find(topic, 0)!.Log;

    private void FillForWorkers()
    {
        _node.Create(Worker.Topic);
        _node.Configure(ConfigResource.TopicType, Worker.Topic, Tiered);
        _node.Configure(ConfigResource.GroupType, Worker.Group, ("share.auto.offset.reset", "earliest"));
        foreach (var value in ValuesOf(0, Count))
            _node.Produce(Worker.Topic, new TextRecord("", value));
        _node.Wait(10);
        Assert.Equal(Count, LogOf(Worker.Topic).LocalStartOffset);
    }

    private void FillQueue(Table? arguments = null)
    {
        _node.Broker.RunAmqp(channel => channel.DeclareAsync(Queue, arguments));
        _node.Configure(ConfigResource.TopicType, QueueTopic, Tiered);
        _node.Broker.RunAmqp(async channel =>
        {
            foreach (var value in ValuesOf(0, Count))
                await channel.FillAsync(Queue, value);
        });
        _node.Wait(10);
        Assert.Equal(Count, LogOf(QueueTopic).LocalStartOffset);
    }

    /// <summary>Fetches and accepts the records between these offsets, one at a time.</summary>
    private List<string> Work(Worker worker, int from, int end)
    {
        var got = new List<string>();
        for (var tries = 0; from + got.Count < end && tries < 500; tries++)
        {
            if (tries % 10 == 0)
                worker.Heartbeat(epoch: 0);
            if (TryFetch(worker) is not { } record)
            {
                _node.Wait(0.2);
                continue;
            }

            worker.Send(AcknowledgeType.Accept, from + got.Count);
            got.Add(record);
        }

        return got;
    }

    /// <summary>Null without a record, or after an error that a client would retry.</summary>
    private static string? TryFetch(Worker worker)
    {
        var data = worker.Request(recordsMax: 1).Responses.SelectMany(topic => topic.Partitions).FirstOrDefault();
        Assert.True(data?.ErrorCode is null or ErrorCode.None or ErrorCode.KafkaStorageError, $"{data?.ErrorCode}");
        return data?.AcquiredRecords is [var range]
            ? $"{TextRecord.Read(data.Records.Memory.Span).Single().Value}#{range.DeliveryCount}"
            : null;
    }

    private void AssertGetsNothing(Worker worker)
    {
        for (var i = 0; i < 15; i++)
        {
            Assert.Null(TryFetch(worker));
            _node.Wait(1);
        }
    }

    private void AssertRefusesTiering(string reason)
    {
        var result = _node.TryConfigure(ConfigResource.TopicType, QueueTopic, TieringKey, "true");
        Assert.Equal(
            (ErrorCode.InvalidConfig, $"work-queue cannot have {TieringKey}, because a queue with {reason} must scan its whole backlog."),
            (result.ErrorCode, result.ErrorMessage)
        );
    }

    private ManagementResponse Policy(string method, string name, string json = "")
    {
        var request = new ManagementRequest(Caller.Anonymous("127.0.0.1"), method, $"policies/%2F/{name}")
        {
            ReadBodyAsync = () => Task.FromResult<ReadOnlyMemory<byte>>(Encoding.UTF8.GetBytes(json)),
        };
        ManagementResponse? response = null;
        _node.Broker.Run(() => _node.Broker.Machine.Run(async () => response = await _node.Broker.Node.ManageAmqpAsync(request)));
        return response!;
    }
}
