using LogCluster.Broker.Tests.Support;
using LogCluster.Core;
using LogCluster.Metadata.Images;
using LogCluster.Protocol;
using static LogCluster.Broker.Tests.Support.Requests;

namespace LogCluster.Broker.Tests.Metadata;

/// <summary>MirrorMaker copies each key of a topic that is not read-only, and loses records if the target refuses one.</summary>
public sealed class MirroredKeysTests
{
    [Fact]
    public void Only_keys_that_kafka_4_3_does_not_know_are_read_only()
    {
        using var broker = new TestBroker();
        broker.Run(async connection =>
        {
            var created = await connection.CallAsync(CreateTopic("t", 1, ("remote.copy.lag.ms", "0")), CreateTopicsVersion);
            var request = new DescribeConfigsRequest
            {
                Resources = [new() { ResourceType = ConfigResource.TopicType, ResourceName = "t" }],
            };
            var described = (await connection.CallAsync(request, version: 4)).Results[0].Configs;
            string[] readOnly =
            [
                "errors.deadletterqueue.group.enable",
                "flush.policy",
                "key.partitioner",
                "max.decompressed.message.bytes",
                "remote.copy.lag.bytes",
                "remote.copy.lag.ms",
                "rocketmq.message.type",
                "schema.validation.key",
                "schema.validation.subjects",
                "schema.validation.value",
            ];
            Assert.Equal(readOnly, described.Where(config => config.ReadOnly).Select(config => config.Name));
            Assert.Equal(readOnly, created.Topics[0].Configs!.Where(config => config.ReadOnly).Select(config => config.Name));
            Assert.Equal("0", described.Single(config => config.Name == "remote.copy.lag.ms").Value);
        });
    }

    [Theory]
    [InlineData("errors.deadletterqueue.group.enable", "false", "maybe")]
    [InlineData("max.decompressed.message.bytes", "1000", "0")]
    [InlineData("remote.copy.lag.bytes", "-1", "-2")]
    [InlineData("remote.copy.lag.ms", "0", "-2")]
    [InlineData("message.downconversion.enable", "true", "1")]
    [InlineData("message.format.version", "3.0-IV1", "0.10.2-IV0")]
    [InlineData("message.timestamp.difference.max.ms", "9223372036854775807", "1000")]
    public void A_key_of_another_version_is_accepted_unless_it_asks_for_more(string key, string accepted, string refused)
    {
        using var broker = new TestBroker();
        broker.Run(async connection =>
        {
            await connection.CreateTopicAsync("t", 1, (key, accepted));
            var result = (await connection.CallAsync(CreateTopic("u", 1, (key, refused)), CreateTopicsVersion)).Topics[0];
            Assert.Equal(ErrorCode.InvalidConfig, result.ErrorCode);
            Assert.Contains(key, result.ErrorMessage, StringComparison.Ordinal);
        });
    }
}
