using LogCluster.Broker.Tests.Support;
using LogCluster.Core;
using LogCluster.KafkaApi.Queues;
using LogCluster.Protocol;

namespace LogCluster.Broker.Tests.Queues;

public sealed class ShareSessionTests
{
    [Theory]
    [InlineData("admin", 1, ErrorCode.None)]
    [InlineData("admin", 2, ErrorCode.InvalidShareSessionEpoch)]
    [InlineData("admin", ShareAcknowledgeHandler.UncheckedEpoch, ErrorCode.InvalidShareSessionEpoch)]
    [InlineData("shop", 1, ErrorCode.ShareSessionNotFound)]
    public void A_second_connection_requires_the_principal_and_the_epoch_of_the_session(string user, int epoch, ErrorCode expected)
    {
        using var broker = new TestBroker([.. AclRequests.WithLogins, ("allow.everyone.if.no.acl.found", "true")]);
        broker.Run(async () =>
        {
            using var first = await broker.ConnectAsync();
            using var second = await broker.ConnectAsync();
            await first.LogInAsync("admin");
            await second.LogInAsync(user);
            await first.CallAsync(new ShareFetchRequest { GroupId = "g", MemberId = "a" }, 2);
            var request = new ShareAcknowledgeRequest
            {
                GroupId = "g",
                MemberId = "a",
                ShareSessionEpoch = epoch,
            };
            Assert.Equal(expected, (await second.CallAsync(request, 2)).ErrorCode);
        });
    }
}
