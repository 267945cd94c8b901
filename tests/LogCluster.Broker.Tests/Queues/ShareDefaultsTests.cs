using LogCluster.Admin.Health;
using LogCluster.Broker.Tests.Amqp;
using LogCluster.Broker.Tests.RocketMq;
using LogCluster.Broker.Tests.Support;
using LogCluster.Core;
using LogCluster.Core.Security;
using LogCluster.Metadata.Images;
using LogCluster.Protocol;
using LogCluster.Records;
using LogCluster.RocketMq.Wire;
using LogCluster.Rules;
using LogCluster.Simulation.Queues;
using LogCluster.Simulation.RocketMq;
using static LogCluster.Protocol.AcknowledgeType;

namespace LogCluster.Broker.Tests.Queues;

/// <summary>With default settings, a job leaves a share group only by an acknowledgement, or as a dead letter.</summary>
public sealed class ShareDefaultsTests : IDisposable
{
    private const string DeadLetters = "dlq.jobs.workers.auto";
    private const string Retention = "retention.ms";

    private MessageBroker _node = Start();

    public void Dispose() => _node.Dispose();

    [Fact]
    public void A_failing_job_backs_off_and_then_becomes_a_dead_letter_with_its_payload()
    {
        _node.Produce(Worker.Topic, new TextRecord("k", "payment", ("trace", "7")));
        var worker = new Worker(_node);
        for (var attempt = 1; attempt <= 5; attempt++)
        {
            Assert.Equal([$"payment#{attempt}"], worker.Fetch());
            worker.Send(Release, 0);
            _node.Wait((1 << (attempt - 1)) - 0.5);
            Assert.Empty(worker.Fetch());
            _node.Wait(0.5);
        }

        var letter = Assert.Single(_node.Read(DeadLetters));
        Assert.Equal(("k", "payment", "7", "5"), (letter.Key, letter.Value, letter["trace"], letter["__dlq.errors.delivery.count"]));
    }

    [Fact]
    public void Each_group_has_its_own_topic_for_rejected_jobs_which_health_reports()
    {
        Put("x", "y");
        Set("shop.workers", ("share.auto.offset.reset", "earliest"));
        RejectFirst();
        RejectFirst("shop.workers");
        _node.Restart();
        var other = ShareDeadLetterTopics.NameOf("shop.workers", Worker.Topic)!;

        Assert.All([DeadLetters, other], topic => Assert.Equal("x", Assert.Single(_node.Read(topic)).Value));
        Assert.Equal([new(other, 1, true), new(DeadLetters, 1, true)], Health<Finding.DeadLettersWaiting>());
        Assert.Equal(ErrorCode.None, _node.Trim(DeadLetters, 1));
        Assert.Equal(other, Assert.Single(Health<Finding.DeadLettersWaiting>()).Topic);
    }

    [Fact]
    public void The_dead_letter_topic_has_only_settings_that_every_Kafka_release_knows()
    {
        Put("x");
        RejectFirst();
        _node.Configure(ConfigResource.TopicType, Worker.Topic, ("flush.messages", "1"));
        var image = _node.Broker.Node.Replicas!.Replication.Image;

        Assert.Equal(["cleanup.policy", "flush.messages", "max.message.bytes"], image.ConfigsOf(ConfigResource.Topic(DeadLetters)).Keys);
        Assert.Equal(["share.auto.offset.reset"], image.ConfigsOf(new(ConfigResource.GroupType, Worker.Group)).Keys);
    }

    [Fact]
    public void A_cluster_with_share_version_1_stores_no_archiving_state_and_loses_no_job()
    {
        var downgrade = new UpdateFeaturesRequest
        {
            FeatureUpdates =
            [
                new()
                {
                    Feature = "share.version",
                    MaxVersionLevel = 1,
                    UpgradeType = 2,
                },
            ],
        };
        Assert.Equal(ErrorCode.None, _node.Call(downgrade, version: 1).ErrorCode);
        _node.Create(DeadLetters, ("max.message.bytes", "100"));
        Put("x");
        RejectFirst();
        _node.Restart();
        _node.Configure(ConfigResource.TopicType, DeadLetters, ("max.message.bytes", "1000"));
        RejectFirst();
        Assert.Equal("x", Assert.Single(_node.Read(DeadLetters)).Value);
    }

    [Fact]
    public void A_copy_that_the_topic_rejects_waits_instead_of_losing_its_payload()
    {
        _node.Create(DeadLetters, ("max.message.bytes", "1000"));
        var value = new Random(1).GetHexString(5_000);
        Put(value);
        RejectFirst();
        Assert.Empty(_node.Read(DeadLetters));
        Assert.Equal(WaitCode.RecordTooLarge, Assert.Single(Health<Finding.MessagesWait>()).Reason.Code);
        _node.Configure(ConfigResource.TopicType, DeadLetters, ("max.message.bytes", "10000"));
        _node.Wait(3);
        Assert.Equal(value, Assert.Single(_node.Read(DeadLetters)).Value);
    }

    [Fact]
    public void A_job_that_is_too_large_to_copy_waits_until_the_topic_accepts_its_size()
    {
        _node.ProduceCompressed(Worker.Topic, CompressionCodec.Gzip, [new("", new string('x', 17 << 20))]);
        Put("small");
        var worker = new Worker(_node);
        Assert.Equal(2, worker.Fetch().Length);
        worker.Send(Reject, 0, 1);
        _node.Wait(3);
        Assert.Empty(_node.Read(DeadLetters));
        _node.Configure(ConfigResource.TopicType, DeadLetters, ("max.message.bytes", $"{18 << 20}"));
        _node.Wait(3);
        Assert.Equal([17 << 20, 5], _node.Read(DeadLetters).Select(letter => letter.Value.Length));
    }

    [Theory]
    [InlineData("errors.deadletterqueue.topic.name", "")]
    [InlineData("share.record.ttl.ms", "5000")]
    public void A_user_can_choose_to_discard_jobs(string key, string value)
    {
        Set(Worker.Group, (key, value));
        Put("x");
        var worker = new Worker(_node);
        worker.Fetch();
        worker.Send(value.Length == 0 ? Reject : Release, 0);
        _node.Wait(10);
        Assert.Empty(worker.Fetch());
        Assert.Null(_node.Broker.Node.Replicas!.Replication.Image.FindTopic(DeadLetters));
    }

    [Fact]
    public void Aborted_records_are_not_delivered()
    {
        _node.Begin(Worker.Topic, "aborted")(false);
        _node.Begin(Worker.Topic, "committed")(true);
        Assert.Equal(["committed#1"], new Worker(_node).Fetch());
    }

    [Fact]
    public void Only_a_reader_of_the_source_reads_the_dead_letters_on_any_path()
    {
        StartWith([.. AclRequests.Open, AmqpNodes.Listener, RocketMqClient.Listener]);
        Put("secret");
        RejectFirst();
        Assert.Single(_node.Read(DeadLetters));
        _node.Broker.Run(connection =>
            connection.AddAclsAsync(
                AclRequests.Allow(AclOperation.All, Resource.Topic(DeadLetters), "*"),
                AclRequests.Allow(AclOperation.All, Resource.Topic(Worker.Topic)),
                AclRequests.Deny(AclOperation.Read, Resource.Topic(Worker.Topic))
            )
        );

        Assert.Equal(ErrorCode.TopicAuthorizationFailed, _node.Call(Requests.Fetch(12, DeadLetters, default, 0), 12).Only().ErrorCode);
        var topicId = _node.Broker.Node.Replicas!.Replication.Image.Topics[DeadLetters].Id;
        var share = new ShareFetchRequest
        {
            GroupId = "spy",
            MemberId = "a",
            Topics = [new() { TopicId = topicId, Partitions = [new()] }],
        };
        Assert.Equal(ErrorCode.TopicAuthorizationFailed, _node.Call(share, version: 1).Responses[0].Partitions[0].ErrorCode);
        _node.Create("router", ("exchange.type", "fanout"));
        var source = _node.TryConfigure(ConfigResource.TopicType, "router", ExchangeSource.Key, $"{DeadLetters}:0-1");
        Assert.Equal(ErrorCode.TopicAuthorizationFailed, source.ErrorCode);
        _node.Broker.RunAmqp(async channel =>
            Assert.Equal(403, await channel.DeclareAsync("spy", new() { ["x-topic"] = DeadLetters }).RefusalAsync())
        );
        _node.Broker.RunRocketMq(client =>
            client.PullAsync("spy", DeadLetters.Replace('.', '%'), 0).ExpectAsync(ResponseCode.NoPermission)
        );
        Assert.Equal([new(DeadLetters, 1, IsComplete: false)], Health<Finding.DeadLettersWaiting>());
    }

    [Fact]
    public void The_default_retention_waits_for_unprocessed_jobs_and_health_names_the_group()
    {
        _node.Create("unread");
        _node.Produce("unread", new TextRecord("", "x"));
        Put("done");
        Assert.Equal(ErrorCode.None, MoveTo(0));
        Age(days: 8);
        Assert.Equal((1, 0), (StartOf("unread"), StartOf(Worker.Topic)));
        Put("open");
        _node.Restart();
        Age(days: 8);
        var held = Assert.Single(Health<Finding.RetentionHeld>());
        Assert.Equal((Worker.Group, Worker.Topic, true), (held.Group.Description.Group, held.Topic, held.IsWarning));

        Assert.Equal(ErrorCode.None, MoveTo(1));
        _node.Wait(10);
        Assert.Equal(1, StartOf(Worker.Topic));
        Assert.Equal(ErrorCode.None, _node.Call(new DeleteGroupsRequest { GroupsNames = [Worker.Group] }, 2).Results[0].ErrorCode);
        _node.Wait(10);
        Assert.Equal(2, StartOf(Worker.Topic));
    }

    [Theory]
    [InlineData("topic")]
    [InlineData("cluster")]
    [InlineData("node")]
    [InlineData("size")]
    public void A_retention_that_the_user_set_does_not_wait(string place)
    {
        const string Week = "604800000";
        if (place == "node")
            StartWith(("log.retention.hours", "168"));
        else if (place == "cluster")
            _node.Configure(ConfigResource.BrokerType, "", ($"log.{Retention}", Week));
        else
            _node.Configure(ConfigResource.TopicType, Worker.Topic, place == "size" ? ("retention.bytes", "0") : (Retention, Week));
        Assert.Equal(ErrorCode.None, MoveTo(0));
        Put("x");
        Age(days: 8);
        Assert.Equal(1, StartOf(Worker.Topic));
        Assert.Empty(Health<Finding.RetentionHeld>());
    }

    [Fact]
    public void A_size_limit_does_not_enable_the_default_retention_time()
    {
        _node.Configure(ConfigResource.TopicType, Worker.Topic, ("retention.bytes", "1000000"));
        Assert.Equal(ErrorCode.None, MoveTo(0));
        Put("x");
        Age(days: 8);
        Assert.Equal(0, StartOf(Worker.Topic));
    }

    [Fact]
    public void Dead_letters_outlast_the_default_retention()
    {
        Put("x");
        RejectFirst();
        Age(days: 8);
        Assert.Equal((1, 0), (StartOf(Worker.Topic), StartOf(DeadLetters)));
        _node.Configure(ConfigResource.TopicType, DeadLetters, (Retention, "86400000"));
        _node.Wait(10);
        Assert.Equal(1, StartOf(DeadLetters));
    }

    [Fact]
    public void AMQP_queues_outlast_the_default_retention_also_over_an_existing_topic()
    {
        StartWith(AmqpNodes.Listener);
        _node.Broker.RunAmqp(async channel =>
        {
            await channel.DeclareAsync("view", new() { ["x-topic"] = Worker.Topic });
            await channel.FillAsync(await channel.DeclareAsync("own"), ["mail"]);
        });
        Put("x");
        Age(days: 8);
        Assert.Equal("view", Assert.Single(Health<Finding.RetentionHeld>()).Group.Declared?.Name);
        _node.Broker.RunAmqp(async channel =>
            Assert.Equal(("x", "mail"), ((await channel.GetAsync("view"))?["body"], (await channel.GetAsync("own"))?["body"]))
        );
    }

    [Fact]
    public void RocketMQ_retries_delays_and_dead_letters_outlast_the_default_retention()
    {
        const string Retries = "g.rmq.retry";
        StartWith(RocketMqClient.Listener);
        _node.Broker.RunRocketMq(async client =>
        {
            await client.FailAsync("g", "t", 1, -1);
            await client.SendAsync("later", "timer", $"TIMER_DELAY_SEC={TimeSpan.FromDays(10).TotalSeconds}");
        });
        _node.Wait(5);
        Age(days: 8);
        Assert.All([Retries, "g.rmq.dlq"], topic => Assert.Single(_node.Read(topic)));
        _node.Broker.RunRocketMq(client => client.CommitAsync("g", "%RETRY%g", 1));
        Age(days: 3);
        Assert.Equal(1, StartOf(Retries));
        Assert.Equal("timer", Assert.Single(_node.Read("later")).Value);
    }

    [Theory]
    [InlineData("workers", "shop.jobs", "dlq.shop.jobs.workers.auto")]
    [InlineData("a.b", "t", "dlq.t.a-b-")]
    [InlineData("a_b", "t.auto", "dlq.t.auto.a-b-")]
    public void The_name_identifies_the_source(string group, string source, string start)
    {
        var name = ShareDeadLetterTopics.NameOf(group, source)!;
        Assert.StartsWith(start, name, StringComparison.Ordinal);
        Assert.Equal(source, ShareDeadLetterTopics.SourceOf(name));
        Assert.Equal(249, ShareDeadLetterTopics.NameOf(new string('g', 999), source)!.Length);
        Assert.Null(ShareDeadLetterTopics.NameOf(group, new string('t', 240)));
        Assert.All(["dlq.auto", "dlq.t.auto", "dlq.t.v1"], other => Assert.Null(ShareDeadLetterTopics.SourceOf(other)));
    }

    private static MessageBroker Start(params (string Key, string Value)[] config)
    {
        var node = new MessageBroker([("log.initial.task.delay.ms", "0"), ("log.retention.check.interval.ms", "2000"), .. config]);
        node.Create(Worker.Topic);
        node.Configure(ConfigResource.GroupType, Worker.Group, ("share.auto.offset.reset", "earliest"));
        return node;
    }

    private void StartWith(params (string Key, string Value)[] config)
    {
        _node.Dispose();
        _node = Start(config);
    }

    private void Set(string group, params (string Key, string Value)[] settings) =>
        _node.Configure(ConfigResource.GroupType, group, settings);

    private void Put(params string[] values) => _node.Produce(Worker.Topic, values.Select(value => new TextRecord("", value)));

    private long StartOf(string topic) => _node.OffsetOf(topic, timestamp: -2);

    private void RejectFirst(string group = Worker.Group)
    {
        var worker = new Worker(_node, group: group);
        Assert.Single(worker.Fetch(1));
        worker.Send(Reject, 0);
        _node.Wait(3);
    }

    /// <summary>Sets the start offset of the group, which needs no member.</summary>
    private ErrorCode MoveTo(long offset)
    {
        _node.Call(new FindCoordinatorRequest { CoordinatorKeys = [Worker.Group] }, version: 6);
        _node.Wait(1);
        var request = new AlterShareGroupOffsetsRequest
        {
            GroupId = Worker.Group,
            Topics = [new() { TopicName = Worker.Topic, Partitions = [new() { StartOffset = offset }] }],
        };
        return _node.Call(request, version: 0).ErrorCode;
    }

    private void Age(int days)
    {
        _node.Broker.SkipTime(TimeSpan.FromDays(days));
        _node.Wait(30);
    }

    private List<T> Health<T>()
        where T : Finding
    {
        List<T> found = [];
        _node.Broker.Run(async () =>
        {
            using var admin = _node.Broker.OpenAdmin();
            var checks = await HealthReport.RunAsync(admin, diskPercentMax: 100, CancellationToken.None);
            Assert.Empty(checks.SelectMany(check => check.Problems).OfType<Finding.CheckFailed>());
            found = [.. checks.SelectMany(check => check.Problems.Concat(check.Warnings)).OfType<T>()];
        });
        return found;
    }
}
