using LogCluster.Broker.Tests.Support;
using LogCluster.Comparison.Responses;
using LogCluster.Comparison.Scenarios;
using LogCluster.Core;
using LogCluster.Core.Security;
using LogCluster.Protocol;
using static LogCluster.Broker.Tests.Support.AclRequests;

namespace LogCluster.Broker.Tests.Authorization;

/// <summary>
/// No offered API lets a caller without an ACL do or learn anything. A new API needs a request in <see cref="AccessProbes"/>.
/// </summary>
[Trait("Category", "Slow")]
public sealed class StrangerTests
{
    private const string Secret = "secret";
    private const string Absent = "absent";

    /// <summary>Those before authentication.</summary>
    private static readonly ApiKey[] WithoutRule = [ApiKey.ApiVersions, ApiKey.SaslHandshake, ApiKey.SaslAuthenticate];

    /// <summary>These succeed, and list only what the caller may see. So do requests for all topics.</summary>
    private static readonly ApiKey[] Lists = [ApiKey.ListGroups, ApiKey.ListTransactions, ApiKey.DescribeCluster];

    [Theory]
    [InlineData(TestCluster.BrokerPort, false)]
    [InlineData(TestCluster.ControllerPort, false)]
    [InlineData(TestCluster.ControllerPort, true)]
    public void Every_API_denies_a_stranger_whether_the_resource_exists_or_not(int port, bool isForwarded)
    {
        using var cluster = TestCluster.Combined(1, Open);
        cluster.Run(1, async admin =>
        {
            var (id, absentId) = (await admin.CreateTopicAsync(Secret), Uuid.Random(new Random(1)));
            var probes = new AccessProbes(Secret, id);
            foreach (var probe in new[] { probes.Find(0), probes.Find(1), probes.Commit, probes.Init })
            {
                Assert.DoesNotMatch("ErrorCode=(?!None)", await CallAsync(admin, probe));
                await cluster.Delay(TimeSpan.FromSeconds(2));
            }

            Resource[] all = [Resource.Cluster, Resource.Topic("*"), Resource.Group("*"), Resource.TransactionalId("*")];
            await admin.AddAclsAsync([.. all.Select(resource => Allow(AclOperation.All, resource, isForwarded ? "ANONYMOUS" : "admin"))]);
            var before = LogEndsOf(cluster);
            using var stranger = await cluster.ConnectAsync(1, port);
            var offered = (await stranger.CallAsync(new ApiVersionsRequest(), 0)).ApiKeys.ConvertAll(api => (ApiKey)api.ApiKey);
            Assert.Empty(offered.Except(WithoutRule).Except(probes.All.Select(probe => probe.Api.Key)));
            foreach (var (probe, other) in probes.All.Zip(new AccessProbes(Absent, absentId).All))
            {
                if (!offered.Contains(probe.Api.Key) || (isForwarded && !probe.Api.IsForwardable))
                    continue;
                var response = await CallAsync(stranger, probe, isForwarded);
                var toOther = await CallAsync(stranger, other, isForwarded);
                Assert.DoesNotContain(Secret, toOther, StringComparison.Ordinal);
                Assert.Equal(LinesOf(toOther.Replace(Absent, Secret, StringComparison.Ordinal)), LinesOf(response));
                Assert.True(
                    Lists.Contains(probe.Api.Key)
                        || probe.Label == "of all"
                        || response.Contains("ErrorCode=DelegationToken", StringComparison.Ordinal)
                        || response.Contains("AuthorizationFailed", StringComparison.Ordinal),
                    response
                );
            }

            Assert.Equal(before, LogEndsOf(cluster));
        });
        Assert.Empty(cluster.Failures);
    }

    private static long[] LogEndsOf(TestCluster cluster) =>
        [cluster.Image.NextOffset, .. cluster.Node(1).Replicas!.Partitions.All.Select(partition => partition.Log.LogEndOffset)];

    private static string[] LinesOf(string text) => [.. text.Split('\n').Order(StringComparer.Ordinal)];

    private static async Task<string> CallAsync(TestConnection connection, AccessProbe probe, bool isForwarded = false)
    {
        probe = isForwarded ? probe.Forwarded(Principal.User("stranger"), [10, 0, 0, 1]) : probe;
        var lines = ResponseLines.Of(probe.Read(await connection.CallRawAsync(probe.Bytes)), new Normalization(0, "", 0), isOrdered: false);
        return string.Join('\n', lines.Lines.Select(line => $"{probe.Api.Key} {line.Key}={line.Value}"));
    }
}
