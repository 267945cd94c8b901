using LogCluster.Broker.Tests.Support;
using LogCluster.Protocol;
using LogCluster.RocketMq.Wire;
using LogCluster.Simulation.RocketMq;
using static LogCluster.Simulation.RocketMq.RocketMqClient;

namespace LogCluster.Broker.Tests.RocketMq;

/// <summary>Two members of one group with different subscriptions, as during a rolling deployment.</summary>
public sealed class DifferingSubscriptionTests : IDisposable
{
    private const string Push = "'consumeType':'CONSUME_PASSIVELY'";
    private const string Pull = "'consumeType':'CONSUME_ACTIVELY'";
    private const string Broadcast = $"{Push},'messageModel':'BROADCASTING'";

    private readonly TestBroker _broker = new(Listener);

    public DifferingSubscriptionTests() =>
        _broker.RunRocketMq(async client =>
        {
            foreach (var (number, tag) in "paid other refunded paid".Split(' ').Index())
                await client.SendAsync("t", $"{number}", $"TAGS={tag} n={number}");
        });

    public void Dispose() => _broker.Dispose();

    [Theory]
    [InlineData("paid||refunded")]
    [InlineData("n>1")]
    public void A_pull_stops_at_a_message_that_only_another_member_wants_until_that_member_leaves(string filter) =>
        Run(
            async (old, next) =>
            {
                await old.SubscribeAsync("g", "t", "paid");
                await next.SubscribeAsync("g", "t", filter);
                var first = await old.PullAsync("g", "t", 0, "sysFlag=2");
                Assert.Equal(("0", "2"), (Assert.Single(BodiesOf(first)), first["nextBeginOffset"]));
                await old.PullAsync("g", "t", 2, "sysFlag=2").ExpectAsync(ResponseCode.SystemError, "the member next subscribes");

                await next.CallAsync(RequestCode.Unregister, "consumerGroup=g").ExpectAsync();
                Assert.Equal(["3"], BodiesOf(await old.PullAsync("g", "t", 2, "sysFlag=2")));
            }
        );

    [Fact]
    public void A_waiting_pull_does_not_skip_the_messages_of_a_member_that_joins_through_another_node()
    {
        using var cluster = TestCluster.Combined(3, Listener);
        cluster.Run(async () =>
        {
            using var old = await cluster.OpenRocketMqAsync(1, "old");
            using var next = await cluster.OpenRocketMqAsync(2, "next");
            await old.SendAsync("t", "m");
            await old.SubscribeAsync("g", "t", "paid");
            var waiting = old.PullAsync("g", "t", 1, "sysFlag=2 suspendTimeoutMillis=15000");
            await next.SubscribeAsync("g", "t", "paid||refunded");
            await cluster.Delay(TimeSpan.FromSeconds(2));
            await next.SendAsync("t", "m", "TAGS=refunded");
            Assert.Equal("1", (await waiting.ExpectAsync(ResponseCode.NoNewMessage))["nextBeginOffset"]);
            await old.PullAsync("g", "t", 1, "sysFlag=2").ExpectAsync(ResponseCode.SystemError, "next");
        });
    }

    [Fact]
    public void A_new_coordinator_skips_nothing_before_the_other_member_has_reconnected()
    {
        _broker.Run(async () =>
        {
            await (await _broker.OpenRocketMqAsync("old")).SubscribeAsync("g", "t", "paid");
            await (await _broker.OpenRocketMqAsync("next")).SubscribeAsync("g", "t", "refunded");
        });
        _broker.Kill();
        _broker.Start();
        Run(
            async (old, _) =>
            {
                await old.SubscribeAsync("g", "t", "paid");
                await old.PullAsync("g", "t", 2, "sysFlag=2").ExpectAsync(ResponseCode.SystemError, "next");
            }
        );
    }

    [Theory]
    [InlineData("DOTNET", Push, 6, "refunded", true)]
    [InlineData("DOTNET", Push, 6, "paid", false)]
    [InlineData("JAVA", Pull, 22, "refunded", true)]
    [InlineData("JAVA", Pull, 6, "refunded", false)]
    [InlineData("JAVA", Broadcast, 6, "refunded", false)]
    public void A_filter_that_only_pulls_contain_counts_unless_the_consumer_has_its_own_offsets(
        string language,
        string settings,
        int flags,
        string filter,
        bool stops
    ) =>
        Run(
            async (old, next) =>
            {
                old.Language = next.Language = language;
                await old.SubscribeAsync("g", "t", "*", settings);
                await next.SubscribeAsync("g", "t", "*", settings);
                await next.PullAsync("g", "t", 0, $"queueId=1 sysFlag={flags} subscription={filter}");
                await _broker.Delay(TimeSpan.FromSeconds(2));
                Assert.Equal(stops ? ["0"] : ["0", "3"], BodiesOf(await old.PullAsync("g", "t", 0, $"sysFlag={flags} subscription=paid")));
            }
        );

    [Theory]
    [InlineData("t", "refunded || paid", Push, "")]
    [InlineData("t", "paid", Broadcast, "")]
    [InlineData("t", "paid", Push, "t (paid); t (paid||refunded)")]
    [InlineData("t", "*", Push, "t; t (paid||refunded)")]
    [InlineData("u", "paid||refunded", Push, "u (paid||refunded); t (paid||refunded)")]
    public void The_group_description_has_the_subscriptions_if_they_differ(string topic, string filter, string settings, string expected) =>
        Run(
            async (old, next) =>
            {
                await old.SubscribeAsync("g", "t", "paid||refunded");
                await next.SubscribeAsync("g", topic, filter, settings);
                using var kafka = await _broker.ConnectAsync();
                var members = (await kafka.CallAsync(new DescribeGroupsRequest { Groups = ["g"] }, 5)).Groups[0].Members;
                var subscriptions = members
                    .OrderBy(member => member.MemberId, StringComparer.Ordinal)
                    .Select(member => ConsumerProtocol.ReadAssignment(member.MemberAssignment)!.UserData!.Value)
                    .Select(data => VersionPrefix.Decode<RocketMqMemberData>(data)!.DifferingSubscriptions);
                Assert.Equal(expected, string.Join("; ", subscriptions.Where(text => text.Length > 0)));
            }
        );

    private void Run(Func<RocketMqClient, RocketMqClient, Task> scenario) =>
        _broker.Run(async () =>
        {
            using var old = await _broker.OpenRocketMqAsync("old");
            using var next = await _broker.OpenRocketMqAsync("next");
            await scenario(old, next);
        });
}
