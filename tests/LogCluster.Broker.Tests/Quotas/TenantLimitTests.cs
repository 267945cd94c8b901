using LogCluster.Broker.Tests.Amqp;
using LogCluster.Broker.Tests.Support;
using LogCluster.Core;
using LogCluster.Core.Security;
using LogCluster.Protocol;
using static LogCluster.Broker.Tests.Support.GroupRequests;
using static LogCluster.Broker.Tests.Support.Requests;

namespace LogCluster.Broker.Tests.Quotas;

/// <summary>Each test limits the tenant shop to two things of one kind.</summary>
public sealed class TenantLimitTests
{
    private const ErrorCode Refused = ErrorCode.PolicyViolation;

    [Fact]
    public void Partitions_count_within_a_request_and_a_deletion_makes_room() => Run(LimitKeys.Partitions, async (client, _) =>
        {
            var request = CreateTopic("shop.a");
            request.Topics.AddRange([
                .. CreateTopic("shop.b", 2).Topics,
                .. CreateTopic("shop.c").Topics,
                .. CreateTopic("bank.a", 3).Topics,
            ]);
            var created = await client.CallAsync(request, CreateTopicsVersion);
            Assert.Equal([ErrorCode.None, Refused, ErrorCode.None, ErrorCode.None], created.Topics.Select(topic => topic.ErrorCode));
            var more = new CreatePartitionsRequest
            {
                Topics =
                [
                    new()
                    {
                        Name = "shop.a",
                        Count = 2,
                        Assignments = null,
                    },
                ],
            };
            Assert.Equal(Refused, (await client.CallAsync(more, 3)).Results[0].ErrorCode);
            await client.DeleteTopicAsync("shop.c");
            Assert.Equal(ErrorCode.None, (await client.CallAsync(more, 3)).Results[0].ErrorCode);
        });

    [Theory]
    [InlineData(LimitKeys.Partitions)]
    [InlineData(LimitKeys.Groups)]
    public void A_queue_beyond_a_limit_is_refused_and_leaves_nothing(string key) => Run(key, async (_, broker) =>
        {
            var channel = await broker.OpenAmqpAsync(new(VirtualHost: "shop"));
            await channel.DeclareAsync("a");
            await channel.DeclareAsync("b");
            Assert.Equal(406, await channel.DeclareAsync("c").RefusalAsync());
            channel = await channel.Client.OpenAsync();
            await channel.FillAsync("a", "job");
            await channel.CallAsync("queue.delete", "b");
            await broker.Delay(TimeSpan.FromSeconds(2));
            Assert.Single(broker.Node.Replicas!.Replication.Image.TopicsOf("shop"));
            await channel.DeclareAsync("c");
        });

    [Fact]
    public void No_protocol_creates_a_group_beyond_the_limit() => Run(LimitKeys.Groups, async (client, _) =>
        {
            await client.CreateTopicAsync("t");
            await client.JoinAloneAsync("shop.a");
            Assert.Equal(ErrorCode.None, await CommitAsync(client, "shop.b", 0));
            Assert.Equal(Refused, (await client.JoinAsync(Join("shop.c"))).ErrorCode);
            Assert.Equal(Refused, await CommitAsync(client, "shop.c", 0));
            var consumer = new ConsumerGroupHeartbeatRequest
            {
                GroupId = "shop.c",
                MemberId = "m",
                RebalanceTimeoutMs = 1_000,
                SubscribedTopicNames = ["t"],
                TopicPartitions = [],
            };
            Assert.Equal(Refused, (await client.CallAsync(consumer, 1)).ErrorCode);
            var worker = new ShareGroupHeartbeatRequest
            {
                GroupId = "shop.c",
                MemberId = "m",
                SubscribedTopicNames = ["t"],
            };
            Assert.Equal(Refused, (await client.CallAsync(worker, 1)).ErrorCode);
            Assert.Equal(ErrorCode.None, await CommitAsync(client, "shop.b", 0));
            Assert.Equal(ErrorCode.None, await CommitAsync(client, "bank.a", 0));
            await client.CallAsync(new DeleteGroupsRequest { GroupsNames = ["shop.b"] }, 2);
            Assert.Equal(ErrorCode.None, await CommitAsync(client, "shop.c", 0));
        });

    [Fact]
    public void Existing_offsets_move_on_at_the_limit() => Run(LimitKeys.Offsets, async (client, _) =>
        {
            await client.CallAsync(CreateTopic("t", 3), CreateTopicsVersion);
            await client.FindCoordinatorAsync("shop.a");
            Assert.Equal(Refused, await CommitAsync(client, "shop.a", 0, 1, 2));
            Assert.Equal(ErrorCode.None, await CommitAsync(client, "shop.a", 0, 1));
            Assert.Equal(Refused, await CommitAsync(client, "shop.b", 0));
            Assert.Equal(ErrorCode.None, await CommitAsync(client, "shop.a", 0, 1));
            await client.CallAsync(new DeleteGroupsRequest { GroupsNames = ["shop.a"] }, 2);
            Assert.Equal(ErrorCode.None, await CommitAsync(client, "shop.b", 1, 2));
        });

    [Fact]
    public void Known_producers_and_those_without_an_id_go_on_at_the_limit() => Run(LimitKeys.Producers, async (client, broker) =>
        {
            await client.CreateTopicAsync("shop.a");
            await client.CreateTopicAsync("shop.b");
            Assert.Equal(ErrorCode.None, (await client.ProduceAsync("shop.a", Batches.Idempotent(1, 0, 0, "x"))).ErrorCode);
            Assert.Equal(ErrorCode.None, (await client.ProduceAsync("shop.b", Batches.Idempotent(2, 0, 0, "x"))).ErrorCode);
            Assert.Equal(Refused, (await client.ProduceAsync("shop.a", Batches.Idempotent(3, 0, 0, "x"))).ErrorCode);
            await broker.Delay(TimeSpan.FromSeconds(2));
            Assert.Equal(Refused, (await client.ProduceAsync("shop.a", Batches.Idempotent(3, 0, 0, "x"))).ErrorCode);
            Assert.Equal(ErrorCode.None, (await client.ProduceAsync("shop.a", Batches.Idempotent(1, 0, 1, "x"))).ErrorCode);
            Assert.Equal(ErrorCode.None, (await client.ProduceAsync("shop.a", Batches.Of("x"))).ErrorCode);
        });

    [Fact]
    public void A_known_transactional_id_starts_again_at_the_limit() => Run(LimitKeys.TransactionalIds, async (client, broker) =>
        {
            await client.InitAsync("shop.a");
            await client.InitAsync("shop.b");
            await broker.Delay(TimeSpan.FromSeconds(1));
            Assert.Equal(Refused, (await client.CallAsync(TransactionRequests.Init("shop.c"), 5)).ErrorCode);
            await client.InitAsync("shop.a");
        });

    [Fact]
    public void The_longest_idle_transactional_id_gives_way_after_an_hour() => Run(LimitKeys.TransactionalIds, async (client, broker) =>
        {
            foreach (var id in (string[])["bank.a", "shop.b", "shop.a"])
            {
                await client.InitAsync(id);
                await broker.Delay(TimeSpan.FromSeconds(1));
            }

            Assert.Equal(Refused, (await client.CallAsync(TransactionRequests.Init("shop.c"), 5)).ErrorCode);
            broker.SkipTime(TimeSpan.FromHours(1));
            await client.InitAsync("shop.c");
            var listed = await client.CallAsync(new ListTransactionsRequest(), 0);
            Assert.Equal(["bank.a", "shop.a", "shop.c"], listed.TransactionStates.Select(state => state.TransactionalId));
        });

    private static async Task<ErrorCode> CommitAsync(TestConnection client, string group, params int[] partitions) =>
        (await client.CallAsync(Commit(group, 9, "t", Uuid.Zero, Array.ConvertAll(partitions, index => (index, 1L))), 9))
            .Topics[0]
            .Partitions[0]
            .ErrorCode;

    private static void Run(string key, Func<TestConnection, TestBroker, Task> scenario)
    {
        using var meters = new NodeMeters();
        using var broker = new TestBroker(
            meters,
            AmqpNodes.Listener,
            ("amqp.virtual.hosts", "/,shop"),
            ("transaction.state.log.num.partitions", "1")
        );
        broker.Run(async client =>
        {
            Assert.Null((await client.CallAsync(AclRequests.QuotaOfUser("shop", key, 2), 1)).Entries[0].ErrorMessage);
            await scenario(client, broker);
        });
        Assert.True(meters.Read("logcluster.quota.refusals", key) > 0);
        Assert.Contains(broker.Log, entry => entry.ToString().Contains($"{key} of 2", StringComparison.Ordinal));
    }
}
