using LogCluster.Broker.Tests.Support;
using LogCluster.Core;
using LogCluster.Core.Security;
using LogCluster.DeliveryEngine;
using LogCluster.Node.Authorization;
using LogCluster.Node.Records;
using LogCluster.Records;
using LogCluster.Rules;
using LogCluster.Simulation.Queues;
using static LogCluster.Broker.Tests.Support.AclRequests;

namespace LogCluster.Broker.Tests.Producing;

/// <summary>
/// A node writes for a user to a leader on another node. The nodes are super users, so only the user's permissions can refuse.
/// </summary>
public sealed class ProduceRouterTests : IDisposable
{
    private static readonly Sender Shop = new(new(Principal.User("shop"), "10.0.0.7"), "gateway", "publish");
    private static readonly TextRecord Record = new("k", new('v', 10_000));

    private readonly TestCluster _cluster = TestCluster.Combined(
        3,
        Closed,
        ("super.users", "User:ANONYMOUS"),
        ("offsets.topic.num.partitions", "1")
    );

    public ProduceRouterTests() => _cluster.Run(1, async admin =>
        {
            await admin.AddAclsAsync(Allow(AclOperation.Write, Resource.Topic("x"), "shop", "10.0.0.7"));
            await admin.FindCoordinatorAsync("g");
            await _cluster.CreateReplicatedAsync("x", 1, ("exchange.type", "fanout"));
        });

    [Fact]
    public void The_rights_of_the_user_and_the_guard_of_internal_topics_apply()
    {
        Assert.Equal(ErrorCode.None, Write(Shop, "x", Record));
        Assert.Equal(ErrorCode.TopicAuthorizationFailed, Write(Shop with { Caller = Shop.Caller with { Host = "10.0.0.8" } }, "x", Record));
        Assert.Equal(
            ErrorCode.InvalidTopicException,
            Write(Shop with { Caller = Caller.Anonymous("client") }, "__consumer_offsets", Record)
        );
    }

    [Fact]
    public void The_leader_does_not_take_the_user_for_a_node() =>
        Assert.Equal(ErrorCode.InvalidRecord, Write(Shop, "x", new("k", "v", (QueueHeaders.Relay, "1"), (QueueHeaders.Origin, "x:0:0:x"))));

    [Theory]
    [InlineData("shop", 18, 22)]
    [InlineData("ANONYMOUS", 0, 2)]
    public void The_bytes_count_for_the_user_and_not_for_the_node(string limited, int secondsMin, int secondsMax)
    {
        _cluster.Run(1, admin => admin.CallAsync(QuotaOfUser(limited, QuotaKeys.Produce, 10_000), 1));
        _cluster.World.RunFor(TimeSpan.FromSeconds(1));
        var startedAt = _cluster.ClientTime.GetTimestamp();
        for (var i = 0; i < 20; i++)
            Assert.Equal(ErrorCode.None, Write(Shop, "x", Record));
        Assert.InRange(_cluster.ClientTime.GetElapsedTime(startedAt).TotalSeconds, secondsMin, secondsMax);
    }

    [Fact]
    public void A_write_returns_its_base_offset_from_a_local_or_remote_leader()
    {
        _cluster.Run(() => _cluster.CreateReplicatedAsync("plain", 1));
        var admin = Shop with { Caller = Caller.Anonymous("client") };
        for (var offset = 0; offset < 4; offset++)
            Assert.Equal(new(ErrorCode.None, offset), Write(admin, "plain", Record, isOnLeader: offset % 2 == 0));
        Assert.Equal(new(ErrorCode.TopicAuthorizationFailed, -1), Write(Shop, "plain", Record, isOnLeader: true));
    }

    public void Dispose() => _cluster.Dispose();

    private ErrorCode Write(Sender sender, string name, TextRecord record) => Write(sender, name, record, isOnLeader: false).Error;

    private RoutedResult Write(Sender sender, string name, TextRecord record, bool isOnLeader)
    {
        var topic = _cluster.Image.FindTopic(name)!;
        var leader = topic.Partitions[0].Leader.Value;
        var id = isOnLeader ? leader : (leader % 3) + 1;
        var node = _cluster.Node(id);
        var writes = node.Services!.ProduceOver(node.Part<ShareGroupPart>().Engine.Services.Router);
        using var batch = new RecordBatchBuilder();
        var bytes = TextRecord.Write(batch, timestampMs: 0, [record]);
        var result = new RoutedResult(ErrorCode.UnknownServerError);
        var writing = _cluster.Machine(id).Run(async () => result = await writes.WriteAsync(sender, new(topic, 0, bytes, () => false)));
        _cluster.World.RunUntil(writing, TimeSpan.FromMinutes(1), "The write");
        return result;
    }
}
