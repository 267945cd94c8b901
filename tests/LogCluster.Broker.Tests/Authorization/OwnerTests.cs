using LogCluster.Broker.Tests.Queues;
using LogCluster.Broker.Tests.Support;
using LogCluster.Core;
using LogCluster.Core.Security;
using LogCluster.Metadata.Images;
using LogCluster.Protocol;
using LogCluster.Records;
using LogCluster.Rules;
using LogCluster.Simulation.Queues;
using static LogCluster.Broker.Tests.Support.AclRequests;

namespace LogCluster.Broker.Tests.Authorization;

/// <summary>The owners of standing work, their quotas, and the attempts of a tenant to evade both.</summary>
public sealed class OwnerTests : IDisposable
{
    private const int Rate = 10_000;
    private const string DeadLetterKey = "errors.deadletterqueue.topic.name";
    private const string CopyKey = "errors.deadletterqueue.copy.record.enable";
    private const string TtlKey = "share.record.ttl.ms";
    private static readonly (string, string?) Fanout = ("exchange.type", "fanout");
    private static readonly (string, string?) TakesDeadLetters = ("errors.deadletterqueue.group.enable", "true");
    private static readonly TextRecord Kilobyte = new("k", new('v', 1_000));

    private readonly MessageBroker _node = new(WithLogins) { User = "admin" };

    public OwnerTests()
    {
        _node.Grant(Allow(AclOperation.All, Resource.Topic("shop."), "shop") with { Pattern = PatternType.Prefixed });
        _node.Create("shop.end");
    }

    [Fact]
    public void A_binding_keeps_its_owner_until_another_user_repeats_it()
    {
        _node.As("shop", () => _node.Create("shop.x", Fanout, ("exchange.bindings", "shop.end")));
        Bind("shop.end,audit");
        Assert.Equal(["shop.end User:shop", "audit User:admin"], Owners());
        var image = _node.Broker.Node.Services!.Metadata.Current;
        var snapshot = new MetadataImageBuilder();
        foreach (var record in MetadataImageRecords.Of(image))
            snapshot.Apply(record);
        Assert.Equal(
            image.Owners.Of(ConfigResource.Topic("shop.x")),
            snapshot.Build(nextOffset: 1).Owners.Of(ConfigResource.Topic("shop.x"))
        );
        Bind("shop.end,audit");
        Assert.Equal(["shop.end User:admin", "audit User:admin"], Owners());
    }

    [Fact]
    public void Removing_a_binding_does_not_free_its_waiting_messages()
    {
        var right = Allow(AclOperation.Write, Resource.Topic("payments"), "shop");
        _node.Create("payments");
        _node.Grant(right);
        _node.As("shop", () => _node.Create("shop.x", Fanout, ("exchange.bindings", "payments")));
        _node.Revoke(right);
        _node.Produce("shop.x", Kilobyte);
        _node.Wait(1);
        _node.As("shop", () => Bind("shop.end"));
        _node.Restart();
        Assert.Equal(0, CountAfter(5, "payments"));
        Bind("payments");
        Assert.Equal(1, CountAfter(5, "payments"));
    }

    [Theory]
    [InlineData("", 0)]
    [InlineData("dlq.next", 1)]
    public void A_dead_letter_on_its_way_keeps_its_owner_when_the_group_changes_its_topic(string next, int countInNext)
    {
        var right = Allow(AclOperation.Write, Resource.Topic("dlq.bank"), "shop");
        _node.Create(Worker.Topic);
        _node.Create("dlq.bank", TakesDeadLetters);
        _node.Create("dlq.next", TakesDeadLetters);
        _node.Grant(right, Allow(AclOperation.All, Resource.Group(Worker.Group), "shop"));
        _node.Call(QuotaOfUser("shop", QuotaKeys.Produce, 1), 1);
        _node.As("shop", () =>
            _node.Configure(ConfigResource.GroupType, Worker.Group, ("share.record.ttl.ms", "1"), (DeadLetterKey, "dlq.bank"))
        );
        Assert.Empty(new Worker(_node).Fetch());
        _node.Produce(Worker.Topic, Kilobyte);
        Assert.Equal(0, CountAfter(5, "dlq.bank"));
        _node.Revoke(right);
        _node.Configure(ConfigResource.GroupType, Worker.Group, (DeadLetterKey, next));
        _node.Restart();
        _node.Wait(5);
        Assert.Empty(new Worker(_node, "b").Fetch());
        Assert.Equal(0, CountAfter(5, "dlq.bank"));
        Assert.Equal(countInNext, _node.Read("dlq.next").Count);
    }

    [Fact]
    public void A_tenant_cannot_name_the_dead_letter_topic_of_another_team()
    {
        _node.Grant(Allow(AclOperation.All, Resource.Group("g"), "shop"));
        _node.As("shop", () =>
            Assert.Equal(
                ErrorCode.TopicAuthorizationFailed,
                _node.TryConfigure(ConfigResource.GroupType, "g", DeadLetterKey, " dlq.bank").ErrorCode
            )
        );
    }

    [Fact]
    public void Layers_of_exchanges_stay_within_the_quota_and_deliver_all_when_it_is_raised()
    {
        _node.Call(QuotaOfUser("shop", QuotaKeys.Produce, Rate), 1);
        var targets = new[] { "shop.end" };
        for (var layer = 0; layer < 6; layer++)
        {
            var bindings = string.Join(',', targets);
            targets = [$"shop.a{layer}", $"shop.b{layer}", $"shop.c{layer}"];
            _node.As("shop", () => Array.ForEach(targets, name => _node.Create(name, Fanout, ("exchange.bindings", bindings))));
        }

        _node.Produce(targets[0], Kilobyte);
        Assert.InRange(CountAfter(20), 0, 100);
        _node.Call(QuotaOfUser("shop", QuotaKeys.Produce, 1e9), 1);
        Assert.Equal(243, CountAfter(5));
    }

    [Fact]
    public void Many_targets_together_get_the_rate_of_their_owner()
    {
        _node.Call(QuotaOfUser("shop", QuotaKeys.Produce, Rate), 1);
        var targets = Enumerable.Range(0, 60).Select(number => $"shop.t{number}").ToList();
        targets.ForEach(name => _node.Create(name));
        _node.As("shop", () => _node.Create("shop.x", Fanout, ("exchange.bindings", string.Join(',', targets))));
        _node.Produce("shop.x", Enumerable.Repeat(Kilobyte, 50));
        _node.Wait(100);
        Assert.InRange(targets.Sum(name => _node.Read(name).Count), 800, 1_020);
    }

    [Fact]
    public void A_source_is_read_at_the_rate_of_its_owner()
    {
        _node.Call(QuotaOfUser("shop", QuotaKeys.Consume, Rate), 1);
        _node.Create("shop.in");
        for (var i = 0; i < 60; i++)
            _node.Produce("shop.in", Enumerable.Repeat(Kilobyte, 4));
        _node.As("shop", () => _node.Create("shop.x", Fanout, ("exchange.bindings", "shop.end"), (ExchangeSource.Key, "shop.in:0-240")));
        Assert.InRange(CountAfter(10), 60, 120);
    }

    [Fact]
    public void A_cron_message_repeats_at_the_rate_of_its_author_and_does_not_name_it()
    {
        _node.Call(QuotaOfUser("shop", QuotaKeys.Produce, 200), 1);
        _node.Create("shop.x", Fanout, ("exchange.bindings", "shop.end"));
        _node.As("shop", () =>
            _node.Produce("shop.x", Kilobyte with { Headers = [(QueueHeaders.MessageId, "1"), (QueueHeaders.Cron, "* * * * * *")] })
        );
        Assert.InRange(CountAfter(60), 8, 14);
        Assert.Null(_node.Read("shop.end")[0][QueueHeaders.CronAuthor]);
    }

    [Fact]
    public void A_retry_of_a_cron_message_is_appended_once()
    {
        _node.Create("shop.x", Fanout);
        using var batch = new RecordBatchBuilder
        {
            ProducerId = 7,
            ProducerEpoch = 0,
            BaseSequence = 0,
            Codec = CompressionCodec.Gzip,
        };
        var bytes = TextRecord.Write(
            batch,
            _node.NowMs,
            [Kilobyte, new("k", "v", (QueueHeaders.MessageId, "1"), (QueueHeaders.Cron, "0 0 * * *"))]
        );
        for (var attempt = 0; attempt < 2; attempt++)
            Assert.Equal(0, _node.Use(connection => connection.ProduceAsync("shop.x", bytes)).BaseOffset);
    }

    [Fact]
    public void A_tenant_that_poses_as_a_node_gains_nothing()
    {
        var id = _node.Create("payments");
        _node.Create("shop.x", Fanout);
        _node.As("shop", () =>
        {
            _node.Use(connection => Task.FromResult(connection.ClientId = "exchanges-2"));
            var request = Requests.Produce(13, "payments", id, Batches.Of("v"));
            request.OnBehalfOf = "User:admin at client";
            Assert.Equal(ErrorCode.TopicAuthorizationFailed, _node.Call(request, 13).Only().ErrorCode);
            var relay = new TextRecord("k", "v", (QueueHeaders.Relay, "1"), (QueueHeaders.Origin, "shop.x:0:0:shop.x"));
            Assert.Equal(ErrorCode.InvalidRecord, _node.TryProduce("shop.x", relay).ErrorCode);
        });
    }

    [Fact]
    public void A_record_of_a_source_cancels_nothing_in_a_later_exchange()
    {
        _node.Create("in");
        _node.Create("later", Fanout, ("exchange.bindings", "shop.end"), ("exchange.delay.ms", "5000"));
        _node.Create("x", Fanout, ("exchange.bindings", "later"), (ExchangeSource.Key, "in:0-1"));
        _node.Produce("later", new TextRecord("k", "pending", (QueueHeaders.MessageId, "1")));
        _node.Produce("in", new TextRecord("k", "data", (QueueHeaders.MessageId, "1"), (QueueHeaders.Action, "cancel")));
        Assert.Equal(2, CountAfter(10));
    }

    [Theory]
    [InlineData("a", "a")]
    [InlineData("b", "a")]
    [InlineData("shop.x", "c")]
    public void Records_cannot_come_back_to_a_source(string source, string target)
    {
        _node.Create("copier", Fanout, ("exchange.bindings", "b"), (ExchangeSource.Key, "a:0-9"));
        var request = Requests.CreateTopic("shop.x", 1, Fanout, ("exchange.bindings", target), (ExchangeSource.Key, $"{source}:0-9"));
        Assert.Contains("cycle", _node.Call(request, 7).Topics[0].ErrorMessage, StringComparison.Ordinal);
        Assert.Contains(
            "cycle",
            _node.TryConfigure(ConfigResource.TopicType, "copier", "exchange.bindings", "a").ErrorMessage,
            StringComparison.Ordinal
        );
    }

    [Theory]
    [InlineData(2, "true")]
    [InlineData(3, "false")]
    public void A_dead_letter_goes_round_a_ring_of_groups_only_once(int count, string copies)
    {
        var topics = Enumerable.Range(0, count).Select(number => $"dlq.{number}").ToList();
        var ids = topics.ConvertAll(name => _node.Create(name, TakesDeadLetters));
        foreach (var (index, name) in topics.Index())
        {
            _node.Configure(ConfigResource.GroupType, name, (TtlKey, "1"), (DeadLetterKey, topics[(index + 1) % count]), (CopyKey, copies));
            _node.Call(new FindCoordinatorRequest { CoordinatorKeys = [name] }, 6);
            _node.Wait(1);
            _node.Call(
                new ShareGroupHeartbeatRequest
                {
                    GroupId = name,
                    MemberId = "a",
                    SubscribedTopicNames = [name],
                },
                1
            );
            _node.Call(
                new ShareFetchRequest
                {
                    GroupId = name,
                    MemberId = "a",
                    MaxWaitMs = 200,
                    MaxRecords = 1,
                    Topics = [new() { TopicId = ids[index], Partitions = [new()] }],
                },
                2
            );
        }

        _node.Produce(topics[0], Kilobyte);
        Assert.All(topics, name => Assert.Equal(1, CountAfter(20, name)));
    }

    [Fact]
    public void Waiting_dead_letters_leave_when_another_user_takes_them_over()
    {
        StartQueue("shop", (CopyKey, "true"), (TtlKey, "1"));
        Assert.Equal(0, CountAfter(5, "shop.dlq"));
        ConfigureQueue("admin", (DeadLetterKey, "shop.dlq"));
        Assert.Equal(1, CountAfter(5, "shop.dlq"));
    }

    [Fact]
    public void Pointers_that_are_on_their_way_do_not_become_copies()
    {
        _node.Call(QuotaOfUser("shop", QuotaKeys.Produce, 10), 1);
        StartQueue("shop", (TtlKey, "1"));
        Assert.Equal(0, CountAfter(5, "shop.dlq"));
        // Another expiry loads the queue again.
        ConfigureQueue("shop", (CopyKey, "true"), (TtlKey, "2"), (DeadLetterKey, ""));
        Assert.Equal(0, CountAfter(5, "shop.dlq"));
        _node.Call(QuotaOfUser("shop", QuotaKeys.Produce, Rate), 1);
        _node.Wait(5);
        Assert.Empty(Assert.Single(_node.Read("shop.dlq")).Value);
    }

    [Theory]
    [InlineData("true")]
    [InlineData("false")]
    public void A_tenant_cannot_copy_expired_records_with_the_rights_of_an_operator(string copies)
    {
        StartQueue("admin", (CopyKey, copies));
        ConfigureQueue("shop", (CopyKey, "true"), (TtlKey, "1"));
        ConfigureQueue("admin", (TtlKey, "2"));
        Assert.Equal(0, CountAfter(5, "shop.dlq"));
        _node.Grant(Allow(AclOperation.Read, Resource.Topic(Worker.Topic), "shop"));
        Assert.Equal(1, CountAfter(5, "shop.dlq"));
    }

    public void Dispose() => _node.Dispose();

    /// <summary>Starts a group of the tenant on a topic with one record, which the tenant may not read.</summary>
    private void StartQueue(string owner, params (string, string)[] settings)
    {
        _node.Grant(Allow(AclOperation.All, Resource.Group(Worker.Group), "shop"));
        _node.Create(Worker.Topic);
        _node.Create("shop.dlq", TakesDeadLetters);
        ConfigureQueue(owner, [(DeadLetterKey, "shop.dlq"), .. settings]);
        Assert.Empty(new Worker(_node).Fetch());
        _node.Produce(Worker.Topic, Kilobyte);
    }

    private void ConfigureQueue(string user, params (string, string)[] settings) =>
        _node.As(user, () => _node.Configure(ConfigResource.GroupType, Worker.Group, settings));

    private void Bind(string bindings) => _node.Configure(ConfigResource.TopicType, "shop.x", ("exchange.bindings", bindings));

    private int CountAfter(int seconds, string topic = "shop.end")
    {
        _node.Wait(seconds);
        return _node.Read(topic).Count;
    }

    private List<string> Owners() =>
        _node
            .Call(
                new DescribeConfigsRequest
                {
                    WantsOwners = true,
                    Resources = [new() { ResourceType = ConfigResource.TopicType, ResourceName = "shop.x" }],
                },
                4
            )
            .Results[0]
            .Owners.ConvertAll(one => $"{one.Topic} {one.Owner}");
}
