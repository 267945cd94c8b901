using LogCluster.Broker.Tests.Support;
using LogCluster.Core.Security;
using LogCluster.RocketMq.Wire;
using LogCluster.Simulation.RocketMq;

namespace LogCluster.Broker.Tests.RocketMq;

/// <summary>The limits of the tenant shop.</summary>
public sealed class RocketMqLimitTests : IDisposable
{
    private const string Topic = "shop%t";
    private const string Group = "shop%g";

    private readonly TestBroker _broker = new(RocketMqRequests.Signed);

    public void Dispose() => _broker.Dispose();

    [Fact]
    public void The_offset_limit_rejects_only_new_offsets() => RunWithLimit("offset_limit", async shop =>
        {
            await shop.CommitAsync(Group, Topic, 0);
            await shop.PullAsync(Group, Topic, 1, "sysFlag=5 commitOffset=1");
            await shop.CallAsync(RequestCode.CommitOffset, $"consumerGroup={Group} topic={Topic} queueId=1 commitOffset=0")
                .ExpectAsync(ResponseCode.SystemError, "limit");
            Assert.Equal(1, await shop.CommittedAsync(Group, Topic));
        });

    [Fact]
    public void A_rejected_message_does_not_use_up_a_producer_id() => RunWithLimit("producer_limit", async shop =>
        {
            var tooLargeWithOverhead = new string('x', (4 << 20) + (256 << 10));
            await shop.CallAsync(RocketMqClient.SendOf(Topic, tooLargeWithOverhead)).ExpectAsync(ResponseCode.MessageIllegal);
            await shop.SendAsync(Topic, "m");
        });

    [Fact]
    public void The_mutation_quota_covers_the_topics_of_groups() => RunWithLimit("controller_mutation_rate", async shop =>
        {
            var remarks = new List<string?>();
            for (var group = 0; group < 20; group++)
                remarks.Add((await shop.CallAsync(RocketMqClient.SendOf($"%DLQ%{Group}{group}", "m"))).Remark);
            Assert.Contains(remarks, remark => remark?.Contains("controller_mutation_rate", StringComparison.Ordinal) == true);
        });

    [Fact]
    public void Waiting_pulls_are_charged_for_the_filter_of_their_heartbeat() => RunWithLimit("offset_limit", async shop =>
        {
            var subscription = $$"""{"topic":"{{Topic}}","subString":"{{string.Join("||", Enumerable.Range(0, 5_000))}}"}""";
            await shop.CallAsync(
                    RequestCode.Heartbeat,
                    "",
                    $$"""{"clientID":"c","consumerDataSet":[{"groupName":"{{Group}}","subscriptionDataSet":[{{subscription}}]}]}"""
                )
                .ExpectAsync();
            var pulls = Enumerable.Range(0, 1_000).Select(_ => shop.PullAsync(Group, Topic, 1, "sysFlag=2 suspendTimeoutMillis=4000"));
            Assert.Contains(await Task.WhenAll(pulls), response => response.Code == (int)ResponseCode.Unavailable);
        });

    private void RunWithLimit(string key, Func<RocketMqClient, Task> scenario) =>
        _broker.Run(async kafka =>
        {
            await kafka.LogInAsync("admin");
            Resource[] all = [Resource.Topic("*"), Resource.Group("*")];
            await kafka.AddAclsAsync([.. all.Select(resource => AclRequests.Allow(AclOperation.All, resource, "shop"))]);
            await kafka.CallAsync(AclRequests.QuotaOfUser("shop", key, 1), 1);
            using var shop = await _broker.OpenRocketMqAsync(user: "shop");
            await shop.SendAsync(Topic, "m");
            await scenario(shop);
        });
}
