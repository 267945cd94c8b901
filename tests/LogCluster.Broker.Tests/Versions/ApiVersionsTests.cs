using System.Text.Json;
using LogCluster.Broker.Tests.Support;
using LogCluster.Core;
using LogCluster.Golden;
using LogCluster.Protocol;

namespace LogCluster.Broker.Tests.Versions;

/// <summary>ApiVersions 0-5, and that the node does what it announces.</summary>
public sealed class ApiVersionsTests
{
    private static ApiVersionsRequest Ask(short version, string name = "test", string softwareVersion = "1.0") =>
        version < 3 ? new() : new() { ClientSoftwareName = name, ClientSoftwareVersion = softwareVersion };

    [Theory]
    [ReleasedVersions(ApiKey.ApiVersions)]
    public void The_response_lists_APIs_and_features(short version)
    {
        using var broker = new TestBroker();
        broker.Run(async connection =>
        {
            var answer = await connection.CallAsync(Ask(version), version);
            Assert.Equal(ErrorCode.None, answer.ErrorCode);
            Assert.Equal(
                [
                    0,
                    1,
                    2,
                    3,
                    8,
                    9,
                    10,
                    11,
                    12,
                    13,
                    14,
                    15,
                    16,
                    17,
                    18,
                    19,
                    20,
                    21,
                    22,
                    23,
                    24,
                    25,
                    26,
                    27,
                    28,
                    29,
                    30,
                    31,
                    32,
                    33,
                    34,
                    35,
                    36,
                    37,
                    38,
                    39,
                    40,
                    41,
                    42,
                    43,
                    44,
                    45,
                    46,
                    47,
                    48,
                    49,
                    50,
                    51,
                    55,
                    57,
                    60,
                    61,
                    64,
                    65,
                    66,
                    68,
                    69,
                    74,
                    75,
                    76,
                    77,
                    78,
                    79,
                    80,
                    81,
                    83,
                    84,
                    85,
                    86,
                    87,
                    88,
                    89,
                    90,
                    91,
                    92,
                    93,
                    94,
                ],
                answer.ApiKeys.Select(api => (int)api.ApiKey)
            );
            if (version < 3)
                return;
            // A minimum of 0 is not for clients before version 4: they take it for a mistake.
            Assert.Equal(
                version >= 4
                    ?
                    [
                        "eligible.leader.replicas.version",
                        "group.version",
                        "kraft.version",
                        "metadata.version",
                        "share.version",
                        "streams.version",
                        "transaction.version",
                    ]
                    : ["metadata.version"],
                answer.SupportedFeatures.Select(feature => feature.Name)
            );
            Assert.Equal(
                [
                    ("eligible.leader.replicas.version", 1),
                    ("group.version", 1),
                    ("kraft.version", 1),
                    ("metadata.version", 33),
                    ("share.version", 2),
                    ("streams.version", 1),
                    ("transaction.version", 2),
                ],
                answer.FinalizedFeatures.Select(feature => (feature.Name, (int)feature.MaxVersionLevel))
            );
            Assert.True(answer.FinalizedFeaturesEpoch > 0);
        });
    }

    [Theory]
    [ReleasedVersions(ApiKey.ApiVersions)]
    public void Software_names_that_do_not_suit_metrics_are_rejected(short version)
    {
        using var broker = new TestBroker();
        broker.Run(async connection =>
        {
            foreach (var name in new[] { "", "-a", "a-", "a b", "é", new string(' ', 32_000) })
            {
                Assert.Equal(
                    version < 3 ? ErrorCode.None : ErrorCode.InvalidRequest,
                    (await connection.CallAsync(Ask(version, name), version)).ErrorCode
                );
                Assert.Equal(
                    version < 3 ? ErrorCode.None : ErrorCode.InvalidRequest,
                    (await connection.CallAsync(Ask(version, "a", name), version)).ErrorCode
                );
            }

            Assert.Equal(ErrorCode.None, (await connection.CallAsync(Ask(version, "apache-kafka-java", "4.3.1"), version)).ErrorCode);
        });
    }

    [Theory]
    [InlineData(6)]
    [InlineData(short.MaxValue)]
    [InlineData(-1)]
    public void An_unknown_version_gets_a_response_of_version_0_with_the_supported_versions(short version)
    {
        using var broker = new TestBroker();
        broker.Run(async connection =>
        {
            await connection.SendRawAsync(18, version, new byte[] { 0, 1, 2, 3 });
            var answer = TestConnection.Decode<ApiVersionsResponse>(
                (await connection.ReceiveRawAsync())!,
                ApiKey.ApiVersions,
                0,
                correlationId: 1
            );
            Assert.Equal(ErrorCode.UnsupportedVersion, answer.ErrorCode);
            var only = Assert.Single(answer.ApiKeys);
            Assert.Equal((18, 0, 5), (only.ApiKey, only.MinVersion, only.MaxVersion));
            Assert.Equal(ErrorCode.None, (await connection.CallAsync(Ask(4), version: 4)).ErrorCode);
        });
    }

    [Fact]
    public void The_announced_versions_are_those_of_Kafka()
    {
        using var golden = JsonDocument.Parse(File.ReadAllText(Path.Combine(GoldenFiles.Root, "messages", "headers.json")));
        var kafka = golden
            .RootElement.GetProperty("apis")
            .EnumerateArray()
            .Where(api => api.TryGetProperty("advertised", out var advertised) && advertised.TryGetProperty("broker", out _))
            .ToDictionary(api => api.GetProperty("apiKey").GetInt16(), api => api.GetProperty("advertised").GetProperty("broker"));
        using var broker = new TestBroker();
        broker.Run(async connection =>
        {
            foreach (var api in (await connection.CallAsync(Ask(4), version: 4)).ApiKeys)
            {
                Assert.Equal(
                    (kafka[api.ApiKey].GetProperty("minVersion").GetInt16(), kafka[api.ApiKey].GetProperty("maxVersion").GetInt16()),
                    (api.MinVersion, api.MaxVersion)
                );
            }
        });
    }

    [Fact]
    public void An_unknown_API_or_version_closes_only_its_own_connection()
    {
        using var broker = new TestBroker();
        broker.Run(async other =>
        {
            foreach (
                var (key, version, rest) in new (short, short, byte[])[]
                {
                    (0, 2, []),
                    (0, 14, []),
                    (1, 3, []),
                    (1, 19, []),
                    (22, 6, []),
                    (60, 3, []),
                    (11, 5, []),
                    (999, 0, []),
                    (-1, 0, []),
                    // Offered, but not a request of that version.
                    (3, 12, [0, 9]),
                    (1, 4, [1]),
                    (0, 3, [255, 255, 255, 255, 255, 255]),
                }
            )
            {
                using var connection = await broker.ConnectAsync();
                await connection.SendRawAsync(key, version, rest);
                Assert.Null(await connection.ReceiveRawAsync());
                Assert.Equal(ErrorCode.None, (await other.CallAsync(Ask(4), version: 4)).ErrorCode);
            }
        });
    }

    [Fact]
    public void A_client_that_expects_another_node_must_bootstrap_again()
    {
        using var broker = new TestBroker();
        broker.Run(async connection =>
        {
            var own = (await connection.CallAsync(new DescribeClusterRequest(), version: 0)).ClusterId;
            foreach (
                var (cluster, node, expected) in new[]
                {
                    (own, 1, ErrorCode.None),
                    (own, 2, ErrorCode.RebootstrapRequired),
                    ("other", 1, ErrorCode.RebootstrapRequired),
                    (own, -1, ErrorCode.InvalidRequest),
                    (null, 1, ErrorCode.InvalidRequest),
                }
            )
            {
                var request = Ask(5);
                (request.ClusterId, request.NodeId) = (cluster, node);
                Assert.Equal(expected, (await connection.CallAsync(request, version: 5)).ErrorCode);
            }
        });
    }
}
