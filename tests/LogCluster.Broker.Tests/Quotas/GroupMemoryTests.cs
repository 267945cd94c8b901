using LogCluster.Broker.Tests.Support;
using LogCluster.Core;
using LogCluster.Core.Security;
using LogCluster.Protocol;
using static LogCluster.Broker.Tests.Support.GroupRequests;

namespace LogCluster.Broker.Tests.Quotas;

public sealed class GroupMemoryTests
{
    private const ErrorCode Refused = ErrorCode.PolicyViolation;

    [Fact]
    public void Large_members_get_no_new_group_beyond_the_share_and_are_all_loaded_by_a_smaller_node()
    {
        using var broker = new TestBroker();
        Restart(broker, memoryBytes: 32 << 20);
        var count = 0;
        broker.Run(async client =>
        {
            await client.FindCoordinatorAsync("g");
            for (; count < 50; count++)
            {
                var join = Join($"g{count}");
                (join.ProtocolType, join.SessionTimeoutMs, join.Protocols[0].Metadata) = ("x", 600_000, new byte[300_000]);
                var joined = await client.JoinAsync(join);
                if (joined.ErrorCode == Refused)
                    break;
                await client.CallAsync(Sync(join.GroupId, joined, 3, (joined.MemberId, "all")), 3);
            }

            Assert.InRange(count, 10, 12);
            Assert.True(broker.Node.Budgets!.Groups.ShareOf(Principal.User("bank")).FreeBytes > 600_000);
        });
        Assert.Contains(broker.Log, entry => entry.EventId == EventIds.GroupMemoryShort);
        Restart(broker, memoryBytes: 16 << 20);
        broker.Run(async client =>
        {
            await client.FindCoordinatorAsync("g");
            await broker.Delay(TimeSpan.FromSeconds(1));
            Assert.Equal(count, (await client.CallAsync(new ListGroupsRequest(), 4)).Groups.Count);
            Assert.Equal(Refused, (await client.JoinAsync(Join("new"))).ErrorCode);
        });
        var budget = broker.Node.Budgets!.Groups;
        broker.Stop();
        Assert.Equal(0, budget.UsedBytes);
    }

    [Fact]
    public void An_existing_group_grows_into_the_spare_and_its_offsets_always_move()
    {
        using var broker = new TestBroker();
        broker.Run(async client =>
        {
            await client.CreateTopicAsync("t");
            await client.FindCoordinatorAsync("old");
            Assert.Equal(ErrorCode.None, await CommitAsync(client, "old", "note"));
            var budget = broker.Node.Budgets!.Groups;
            budget.Charge(budget.LimitBytes);
            Assert.Equal(Refused, await CommitAsync(client, "new", "note"));
            var member = new ConsumerGroupHeartbeatRequest
            {
                GroupId = "new",
                MemberId = "m",
                RebalanceTimeoutMs = 1_000,
                SubscribedTopicNames = ["t"],
                TopicPartitions = [],
            };
            Assert.Equal(Refused, (await client.CallAsync(member, 1)).ErrorCode);
            member.GroupId = "old";
            Assert.Equal(ErrorCode.None, (await client.CallAsync(member, 1)).ErrorCode);
            Assert.True(budget.Spare!.UsedBytes > 0);
            member.MemberEpoch = -1;
            await client.CallAsync(member, 1);

            budget.Spare.Charge(budget.Spare.LimitBytes);
            Assert.Equal(Refused, await CommitAsync(client, "old", "a longer note"));
            Assert.Equal(ErrorCode.None, await CommitAsync(client, "old", "same"));
            await client.CallAsync(new DeleteGroupsRequest { GroupsNames = ["old"] }, 2);
            Assert.Equal((budget.LimitBytes, budget.Spare.LimitBytes), (budget.UsedBytes, budget.Spare.UsedBytes));
        });
    }

    private static async Task<ErrorCode> CommitAsync(TestConnection client, string group, string metadata)
    {
        var request = Commit(group, 9, "t", Uuid.Zero, (0, 1L));
        request.Topics[0].Partitions[0].CommittedMetadata = metadata;
        return (await client.CallAsync(request, 9)).Topics[0].Partitions[0].ErrorCode;
    }

    private static void Restart(TestBroker broker, int memoryBytes)
    {
        broker.Stop();
        broker.Limits = broker.Limits with { MemoryBytes = memoryBytes };
        broker.Start();
    }
}
