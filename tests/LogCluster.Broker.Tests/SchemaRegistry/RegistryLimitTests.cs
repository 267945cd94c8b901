using LogCluster.Broker.Tests.Support;
using LogCluster.Broker.Tests.Tiering;
using LogCluster.Core;
using LogCluster.Rules;
using static LogCluster.Broker.Tests.SchemaRegistry.RegistryCalls;

namespace LogCluster.Broker.Tests.SchemaRegistry;

/// <summary>The time, work and memory limits of registry requests and record validation.</summary>
[Trait("Category", "Slow")]
public sealed class RegistryLimitTests
{
    private const string Tag = "\0\0\0\0\u0001";

    [Theory]
    [InlineData(119, ErrorCode.None)]
    [InlineData(121, ErrorCode.RequestTimedOut)]
    public void Validation_times_out_after_two_minutes(int seconds, ErrorCode expected)
    {
        using var cluster = TestCluster.Combined(1, On, ("offsets.topic.replication.factor", "1"), ("broker.session.timeout.ms", "600000"));
        cluster.Run(1, async node =>
        {
            await CreateExpensiveTopicAsync(node);
            await node.CreateTopicAsync(TieredCluster.Name);
            await cluster.Delay(TimeSpan.FromSeconds(1));
            var batch = Batches.Of([.. Enumerable.Repeat(Tag + "[{}]", 200)]);
            var request = Requests.Produce(9, TieredCluster.Name, default, Batches.Of("a"));
            request.TopicData.AddRange(Requests.Produce(9, "strict", default, batch).TopicData);
            // Validation takes no simulated time, so the node stalls after the first batch of the request.
            cluster.World.Settled = () =>
            {
                if (cluster.LogOf(1).LogEndOffset == 0)
                    return;
                cluster.World.Settled = null;
                cluster.Machine(1).Pause(TimeSpan.FromSeconds(seconds));
            };

            Assert.Equal(expected, (await node.CallAsync(request, 9)).Responses[1].PartitionResponses[0].ErrorCode);
            var retry = await node.CallAsync(Requests.Produce(9, "strict", default, batch), 9);
            Assert.Equal(expected == ErrorCode.None ? 200 : 0, retry.Only().BaseOffset);
        });
    }

    [Theory]
    [InlineData(90, 0, true)]
    [InlineData(110, 0, false)]
    [InlineData(110, 900_000, true)]
    [InlineData(210, 2_000_000, false)]
    public void The_work_limit_of_a_record_grows_with_its_size_up_to_double(int itemCount, int paddingBytes, bool isAccepted) =>
        Run(async node =>
        {
            await CreateExpensiveTopicAsync(node);
            var value = $"{Tag}[{string.Join(',', Enumerable.Repeat("{}", itemCount))}{new string(' ', paddingBytes)}]";
            var response = (await node.CallAsync(Requests.Produce(9, "strict", default, Batches.Of(value)), 9)).Only();
            Assert.Equal(isAccepted ? ErrorCode.None : ErrorCode.InvalidRecord, response.ErrorCode);
            Assert.Contains(isAccepted ? "" : "too much work", response.ErrorMessage ?? "", StringComparison.Ordinal);
        });

    [Fact]
    public void Throttled_requests_are_limited_in_memory_and_in_waiting_time()
    {
        using var broker = new TestBroker(On);
        broker.Run(async node =>
        {
            await node.CallAsync(AclRequests.QuotaOfUser("ANONYMOUS", "producer_byte_rate", 1_000), version: 1);
            await broker.Delay(TimeSpan.FromSeconds(1));
            var (body, startedAt) = (Body("'int'").PadRight(RegistryCall.BodyBytesMax), broker.World.Now);
            var replies = await Task.WhenAll(Enumerable.Range(0, 12).Select(_ => LookUpAsync()));
            Assert.InRange(replies.Count(reply => reply.Contains("Too many large requests", StringComparison.Ordinal)), 1, 11);
            Assert.InRange((broker.World.Now - startedAt).TotalSeconds, 15, 30);
            Assert.Contains("40401", await LookUpAsync(), StringComparison.Ordinal);

            async Task<string> LookUpAsync()
            {
                using var connection = await broker.ConnectAsync();
                return await connection.AskAsync("POST /subjects/a", body);
            }
        });
    }

    [Fact]
    public void A_registration_that_cannot_be_replicated_fails_after_fifteen_seconds()
    {
        using var cluster = TestCluster.Combined(3, On);
        cluster.Run(1, node => node.RegisterAsync(1, "a", "'int'"));
        var leader = cluster.Image.Topics[RegistryCall.Topic].Partitions[0].Leader.Value;
        foreach (var follower in Enumerable.Range(1, 3).Where(id => id != leader))
            cluster.Kill(follower);
        var startedAt = cluster.World.Now;
        cluster.Run(leader, node => node.ExpectAsync("may still take effect", "POST /subjects/b/versions", Body("'long'")));
        Assert.InRange((cluster.World.Now - startedAt).TotalSeconds, 15, 25);
    }

    [Fact]
    public void A_long_rejection_is_truncated_in_the_log()
    {
        using var broker = new TestBroker(On);
        broker.Run(async node =>
        {
            await node.RegisterAsync(1, "a", RecordOf("a"));
            Assert.True((await node.AskAsync("POST /subjects/a/versions", Body(RecordOf("bcdefghijklmnopqrstu")))).Length > 1_200);
        });
        Assert.InRange(Assert.Single(broker.Log, entry => entry.EventId == EventIds.SchemaRejected).Message.Length, 1_000, 1_200);
    }

    /// <summary>Creates a topic for JSON arrays. Each item costs a hundredth of the work limit of a small record.</summary>
    private static async Task CreateExpensiveTopicAsync(TestConnection node)
    {
        await node.RegisterAsync(
            1,
            "strict-value",
            "{'items':{'not':{'required':['" + new string('a', 500_000) + "']}}}",
            ",'schemaType':'JSON'"
        );
        await node.CreateTopicAsync("strict", 1, ("schema.validation.value", "full"), ("max.message.bytes", "3000000"));
    }
}
