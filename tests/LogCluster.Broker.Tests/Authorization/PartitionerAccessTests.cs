using LogCluster.Broker.Tests.Amqp;
using LogCluster.Core;
using LogCluster.Core.Security;
using LogCluster.Metadata.Images;
using LogCluster.Protocol;
using static LogCluster.Broker.Tests.Support.AclRequests;

namespace LogCluster.Broker.Tests.Authorization;

public sealed class PartitionerAccessTests : RabbitUserFixture
{
    [Fact]
    public void A_producer_may_read_the_partitioner_but_no_other_setting()
    {
        Node.Create("orders", ("key.partitioner", "crc32"));
        Node.As("shop", () => Assert.Equal(ErrorCode.TopicAuthorizationFailed, Describe("key.partitioner").ErrorCode));
        Node.Grant(Allow(AclOperation.Write, Resource.Topic("orders"), "shop"));

        Node.As("shop", () => Assert.Equal("crc32", Assert.Single(Describe("key.partitioner").Configs).Value));
        Node.As("shop", () => Assert.Equal(ErrorCode.TopicAuthorizationFailed, Describe("key.partitioner", "retention.ms").ErrorCode));
    }

    private DescribeConfigsResponse.DescribeConfigsResult Describe(params string[] keys)
    {
        var topic = new DescribeConfigsRequest.DescribeConfigsResource
        {
            ResourceType = ConfigResource.TopicType,
            ResourceName = "orders",
            ConfigurationKeys = [.. keys],
        };
        return Node.Call(new DescribeConfigsRequest { Resources = [topic] }, version: 4).Results[0];
    }
}
