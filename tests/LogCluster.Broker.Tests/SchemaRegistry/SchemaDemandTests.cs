using LogCluster.Broker.Tests.Amqp;
using LogCluster.Broker.Tests.Support;
using LogCluster.Core;
using LogCluster.Core.Security;
using LogCluster.Metadata.Images;
using LogCluster.Protocol;
using LogCluster.Records;
using static LogCluster.Broker.Tests.SchemaRegistry.RegistryCalls;

namespace LogCluster.Broker.Tests.SchemaRegistry;

/// <summary>Topics that demand schemas.</summary>
[Trait("Category", "Slow")]
public sealed class SchemaDemandTests
{
    private const string Valid = "\0\0\0\0\u0001\u0002";

    [Theory]
    [InlineData("id", Valid + "more", null)]
    [InlineData("full", "\0\0\0\0\u0003", null)]
    [InlineData("id", "text", "has no schema id")]
    [InlineData("id", "\0\0\0\0\u0002\u0002", "has the schema 2, which is not registered for t-value")]
    [InlineData("full", Valid + "more", "does not match its schema 1")]
    public void A_refusal_names_the_record_and_the_reason(string validation, string value, string? reason) =>
        Run(async node =>
        {
            await node.RegisterAsync(1, "t-value", "'int'");
            await node.RegisterAsync(2, "t-key", "'long'");
            await node.RegisterAsync(3, "shop.Ping", "'null'");
            await node.CreateTopicAsync("t", 1, ("schema.validation.value", validation), ("schema.validation.subjects", "a,shop.*"));
            var response = await ProduceAsync(node, Batches.Of(Valid, value));
            Assert.Equal(reason is null ? ErrorCode.None : ErrorCode.InvalidRecord, response.ErrorCode);
            Assert.Equal(reason is null ? [] : [1], response.RecordErrors.Select(error => error.BatchIndex));
            Assert.All(response.RecordErrors, error => Assert.StartsWith($"The value of record 1 {reason}", error.BatchIndexErrorMessage));
        });

    [Fact]
    public void An_expensive_batch_is_validated_to_its_end_over_several_turns() =>
        Run(async node =>
        {
            // Each record costs 500,000 steps, so the batch needs several times the budget of a record.
            await node.RegisterAsync(
                1,
                "t-value",
                $"{{'type':'object','not':{{'required':['{new string('a', 500_000)}']}}}}",
                ",'schemaType':'JSON'"
            );
            await node.CreateTopicAsync("t", 1, ("schema.validation.value", "full"));
            string[] values = [.. Enumerable.Repeat("\0\0\0\0\u0001{}", 400)];
            foreach (var bad in new[] { 48, 49, 50, 51, 400 })
            {
                var response = await ProduceAsync(node, Batches.Of([.. values[..bad], "\0\0\0\0\u0001[]"]));
                Assert.StartsWith($"The value of record {bad} does not match", response.ErrorMessage);
            }

            Assert.Equal(0, (await ProduceAsync(node, Batches.Idempotent(5, 0, 0, values))).BaseOffset);
        });

    [Theory]
    [InlineData("*", "")]
    [InlineData("", "other")]
    public void Another_subject_counts_only_for_a_producer_that_may_describe_it(string subjects, string alias) =>
        Run(
            async node =>
            {
                await node.CreateTopicAsync("t", 1, ("schema.validation.value", "full"), ("schema.validation.subjects", subjects));
                var ofUnusedId = (await ProduceAsync(node, Batches.Of(Valid))).ErrorMessage;
                await node.RegisterAsync(1, "other", "'int'");
                await node.ExpectAsync("alias", "PUT /config/t-value", $"{{'alias':'{alias}'}}");
                Assert.Equal(ErrorCode.None, (await ProduceAsync(node, Batches.Of(Valid))).ErrorCode);
                await node.AddAclsAsync(AclRequests.Deny(AclOperation.All, Resource.Topic("other")));
                Assert.Equal(ofUnusedId, (await ProduceAsync(node, Batches.Of(Valid))).ErrorMessage);
                Assert.Equal(ofUnusedId, (await ProduceAsync(node, Batches.Of(Valid + "more"))).ErrorMessage);
            },
            AclRequests.Open
        );

    [Fact]
    public void A_key_may_have_its_id_in_a_header_and_a_tombstone_passes() =>
        Run(async node =>
        {
            var guid = (Guid)(await node.RegisterAsync(1, "t-key", "'int'"))["guid"]!;
            await node.CreateTopicAsync("t", 1, ("schema.validation.key", "full"), ("schema.validation.value", "id"));
            using var batch = new RecordBatchBuilder { Codec = CompressionCodec.Gzip };
            batch.Append(
                Batches.FirstTimestampMs,
                new byte[] { 2 },
                NullableBytes.Null,
                [RecordHeader.Of("__key_schema_id", (byte[])[1, .. guid.ToByteArray(bigEndian: true)])]
            );
            Assert.Equal(ErrorCode.None, (await ProduceAsync(node, batch.Build().ToArray())).ErrorCode);
            Assert.StartsWith(
                "The key of record 0",
                (await ProduceAsync(node, Batches.Keyed(Batches.FirstTimestampMs, "k", null))).ErrorMessage
            );
        });

    [Fact]
    public void A_valid_first_record_hides_no_bad_one() =>
        Run(async node =>
        {
            await node.RegisterAsync(1, "t-value", "'int'");
            await node.CreateTopicAsync("t", 1, ("schema.validation.value", "id"));
            byte[] valid = [0, 0, 0, 0, 1];
            (byte[]?, byte[], RecordHeader[])[] cases =
            [
                (null, [0, 0, 0, 0, 2], []),
                (valid, [1, 0, 0, 0, 1], []),
                (valid, new byte[500_000], []),
                (valid, valid, [RecordHeader.Of("__value_schema_id", new byte[5])]),
            ];
            foreach (var (first, second, headers) in cases)
            {
                using var batch = new RecordBatchBuilder { Codec = CompressionCodec.Gzip };
                batch.Append(Batches.FirstTimestampMs, NullableBytes.Null, first);
                batch.Append(Batches.FirstTimestampMs, NullableBytes.Null, second, headers);
                Assert.StartsWith("The value of record 1", (await ProduceAsync(node, batch.Build().ToArray())).ErrorMessage);
            }
        });

    [Fact]
    public void A_leader_knows_a_new_schema_at_once_and_still_confirms_a_retry_after_its_delete()
    {
        using var cluster = TestCluster.Combined(3, On);
        cluster.Run(1, node => node.CreateTopicAsync("t", 1, ("schema.validation.value", "id")));
        cluster.Run(() => cluster.Delay(TimeSpan.FromSeconds(1)));
        var leader = cluster.Image.Topics["t"].Partitions[0].Leader.Value;
        cluster.Run(leader, async node =>
        {
            using var other = await cluster.ConnectAsync((leader % 3) + 1);
            Assert.Equal(ErrorCode.InvalidRecord, (await ProduceAsync(node, Batches.Of(Valid))).ErrorCode);
            await other.RegisterAsync(1, "t-value", "'int'");
            Assert.Equal(0, (await ProduceAsync(node, Batches.Idempotent(5, 0, 0, Valid))).BaseOffset);
            await other.ExpectAsync("[1]", "DELETE /subjects/t-value");
            while ((await ProduceAsync(node, Batches.Of(Valid))).ErrorCode != ErrorCode.InvalidRecord)
                await cluster.Delay(TimeSpan.FromSeconds(1));
            Assert.Equal(0, (await ProduceAsync(node, Batches.Idempotent(5, 0, 0, Valid))).BaseOffset);
        });
    }

    [Fact]
    public void It_works_with_the_topic_of_another_registry_while_ours_is_off()
    {
        using var broker = new TestBroker();
        broker.Run(async node =>
        {
            await node.SeedAsync(Stored("t-value", 1, 1, "'int'"));
            await node.CreateTopicAsync("t", 1, ("schema.validation.value", "full"));
            Assert.Equal(ErrorCode.None, (await ProduceAsync(node, Batches.Of(Valid))).ErrorCode);
            Assert.Empty(await node.AskAsync("GET /subjects"));
            await node.DeleteTopicAsync("_schemas");
        });
    }

    [Fact]
    public void A_bad_publish_gets_its_own_nack_and_a_refused_dead_letter_waits()
    {
        using var cluster = Amqp.AmqpNodes.Three(On);
        cluster.RunAmqp(1, async channel =>
        {
            using var node = await cluster.ConnectAsync(1);
            await channel.DeclareAsync("strict");
            await channel.DeclareAsync("jobs", new() { ["x-dead-letter-exchange"] = "", ["x-dead-letter-routing-key"] = "strict" });
            var topic = cluster.Image.Topics.Keys.Single(name => name.StartsWith("strict", StringComparison.Ordinal));
            await node.RegisterAsync(1, $"{topic}-value", "'int'");
            await DemandAsync("id");
            var confirms = await Task.WhenAll(
                new[] { Valid, Valid, "bad", Valid }.Select(body => channel.PublishAsync("", "strict", body))
            );
            Assert.Equal([true, true, false, true], confirms);
            await channel.FillAsync("jobs", "letter");
            channel.Reject((await channel.GetAsync("jobs"))!, requeue: false);
            await cluster.Delay(TimeSpan.FromSeconds(20));
            Assert.Equal(3, await channel.CountAsync("strict"));
            await DemandAsync("none");
            await cluster.Delay(TimeSpan.FromSeconds(40));
            Assert.Equal(4, await channel.CountAsync("strict"));

            async Task DemandAsync(string validation)
            {
                var response = await node.CallAsync(
                    new IncrementalAlterConfigsRequest
                    {
                        Resources =
                        [
                            new()
                            {
                                ResourceType = ConfigResource.TopicType,
                                ResourceName = topic,
                                Configs = [new() { Name = "schema.validation.value", Value = validation }],
                            },
                        ],
                    },
                    1
                );
                Assert.Equal(ErrorCode.None, response.Responses[0].ErrorCode);
                await cluster.Delay(TimeSpan.FromSeconds(1));
            }
        });
    }

    [Fact]
    public void An_exchange_makes_a_dead_letter_of_a_record_that_its_target_refuses()
    {
        using var cluster = TestCluster.Combined(1, On, ("offsets.topic.replication.factor", "1"));
        cluster.Run(1, async node =>
        {
            await node.RegisterAsync(1, "strict-value", "'int'");
            await node.CreateTopicAsync("strict", 1, ("schema.validation.value", "id"));
            await node.CreateTopicAsync("dead");
            await node.CreateTopicAsync(
                "t",
                1,
                ("exchange.type", "fanout"),
                ("exchange.bindings", "strict"),
                ("exchange.deadletter.topic", "dead")
            );
            await ProduceAsync(node, Batches.Of(Valid, "bad", Valid));
            await cluster.Delay(TimeSpan.FromSeconds(30));
            foreach (var (topic, values) in new[] { ("strict", new[] { Valid, Valid }), ("dead", ["bad"]) })
                Assert.Equal(values, Batches.ValuesOf((await node.CallAsync(Requests.Fetch(12, topic, default, 0), 12)).Only().Records));
        });
    }

    private static async Task<ProduceResponse.PartitionProduceResponse> ProduceAsync(TestConnection node, byte[] batch) =>
        (await node.CallAsync(Requests.Produce(9, "t", default, batch), 9)).Only();
}
