using LogCluster.Broker.Tests.Support;
using LogCluster.Core;
using LogCluster.Node.Settings;
using LogCluster.Protocol;

namespace LogCluster.Broker.Tests.Versions;

/// <summary>Unsupported features are rejected: requests by an error code, settings when the node starts.</summary>
public sealed class UnservedVersionsTests
{
    [Theory]
    [InlineData(0)]
    [InlineData(1)]
    public void Consumer_groups_of_the_new_protocol_are_rejected_at_level_0(short version)
    {
        using var broker = new TestBroker();
        broker.Run(async connection =>
        {
            await connection.CallAsync(
                new UpdateFeaturesRequest { FeatureUpdates = [new() { Feature = "group.version", UpgradeType = 2 }] },
                version: 2
            );
            await broker.Delay(TimeSpan.FromSeconds(1));
            var heartbeat = await connection.CallAsync(
                new ConsumerGroupHeartbeatRequest
                {
                    GroupId = "g",
                    MemberId = "m",
                    SubscribedTopicNames = ["t"],
                },
                version
            );
            Assert.Equal(ErrorCode.UnsupportedVersion, heartbeat.ErrorCode);
            Assert.Contains("group.version", heartbeat.ErrorMessage, StringComparison.Ordinal);
            Assert.Single(broker.Log, entry => entry.EventId == EventIds.RequestNotServed);
            var described = await connection.CallAsync(new ConsumerGroupDescribeRequest { GroupIds = ["a", "b"] }, version);
            Assert.Equal(
                [("a", ErrorCode.UnsupportedVersion), ("b", ErrorCode.UnsupportedVersion)],
                described.Groups.Select(group => (group.GroupId, group.ErrorCode))
            );
        });
    }

    [Fact]
    public void Share_groups_are_rejected_at_level_0()
    {
        using var broker = new TestBroker();
        broker.Run(async connection =>
        {
            await connection.CallAsync(
                new UpdateFeaturesRequest { FeatureUpdates = [new() { Feature = "share.version", UpgradeType = 2 }] },
                version: 2
            );
            await broker.Delay(TimeSpan.FromSeconds(1));
            Assert.Equal(
                ErrorCode.UnsupportedVersion,
                (await connection.CallAsync(new ShareGroupHeartbeatRequest { GroupId = "g", MemberId = "m" }, version: 1)).ErrorCode
            );
            Assert.Equal(
                ErrorCode.UnsupportedVersion,
                (await connection.CallAsync(new ShareGroupDescribeRequest { GroupIds = ["g"] }, version: 1)).Groups.Single().ErrorCode
            );
            for (short version = 1; version <= 2; version++)
            {
                Assert.Equal(
                    ErrorCode.UnsupportedVersion,
                    (await connection.CallAsync(new ShareFetchRequest { GroupId = "g", MemberId = "m" }, version)).ErrorCode
                );
                Assert.Equal(
                    ErrorCode.UnsupportedVersion,
                    (await connection.CallAsync(new ShareAcknowledgeRequest { GroupId = "g", MemberId = "m" }, version)).ErrorCode
                );
            }
        });
    }

    [Theory]
    [InlineData("authorizer.class.name", "com.example.Authorizer")]
    [InlineData("create.topic.policy.class.name", "com.example.Policy")]
    [InlineData("alter.config.policy.class.name", "com.example.Policy")]
    [InlineData("client.quota.callback.class", "com.example.Quotas")]
    public void An_unsupported_security_setting_stops_the_start(string key, string value)
    {
        var refused = Assert.Throws<BrokerConfigurationException>(() => new TestBroker((key, value)));
        Assert.Contains(value, refused.Message, StringComparison.Ordinal);
        Assert.Contains("not supported", refused.Message, StringComparison.Ordinal);
    }
}
