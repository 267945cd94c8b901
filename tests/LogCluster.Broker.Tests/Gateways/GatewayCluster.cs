using LogCluster.Broker.Tests.Support;
using LogCluster.Core;
using LogCluster.Protocol;
using LogCluster.Simulation.Clusters;
using LogCluster.Simulation.Net;

namespace LogCluster.Broker.Tests.Gateways;

/// <summary>Three nodes with gateways, and a topic whose partitions 0, 1 and 2 are led by the nodes 1, 2 and 3.</summary>
internal static class GatewayCluster
{
    public const string Topic = "t";

    /// <summary>Runs a scenario with a client of the gateway of node 1. With an authorizer it authenticates as admin.</summary>
    public static void Run(Func<TestCluster, TestConnection, Task> scenario, params (string Key, string Value)[] config) =>
        Run(_ => { }, scenario, config);

    /// <summary>Runs a scenario after <paramref name="prepare"/> has configured the unstarted cluster.</summary>
    public static void Run(
        Action<TestCluster> prepare,
        Func<TestCluster, TestConnection, Task> scenario,
        params (string Key, string Value)[] config
    )
    {
        using var cluster = TestCluster.Unstarted(
            3,
            [
                .. ClusterNodes.WithGateway,
                ("offsets.topic.num.partitions", "6"),
                ("transaction.state.log.num.partitions", "6"),
                ("share.coordinator.state.topic.num.partitions", "1"),
                .. config,
            ]
        );
        prepare(cluster);
        cluster.World.RunUntil(Task.WhenAll(Enumerable.Range(1, 3).Select(cluster.Begin)), TimeSpan.FromMinutes(1), "The start");
        cluster.Run(async () =>
        {
            using var client = await cluster.ConnectGatewayAsync();
            if (config.Contains(AclRequests.Closed))
                await client.LogInAsync("admin");
            var request = new CreateTopicsRequest
            {
                Topics =
                [
                    new()
                    {
                        Name = Topic,
                        NumPartitions = -1,
                        ReplicationFactor = -1,
                    },
                ],
            };
            foreach (var (index, replicas) in new List<int>[] { [1, 2, 3], [2, 3, 1], [3, 2, 1] }.Index())
                request.Topics[0].Assignments.Add(new() { PartitionIndex = index, BrokerIds = replicas });
            Assert.Equal(ErrorCode.None, (await client.CallAsync(request, 7)).Topics[0].ErrorCode);
            await cluster.PassAsync(1);
            await scenario(cluster, client);
        });
        Assert.Empty(cluster.Failures);
    }

    /// <summary>Rejects new connections from the gateway on node 1 to a broker.</summary>
    public static void CutGatewayFrom(this TestCluster cluster, int id) =>
        cluster.World.Links.Firewall = (from, to) =>
            (from, to.Host, to.Port) == ("node1", $"node{id}", TestCluster.BrokerPort) ? FirewallAction.Reject : FirewallAction.Accept;

    public static Task<TestConnection> ConnectGatewayAsync(this TestCluster cluster, int id = 1) =>
        cluster.ConnectAsync(id, ClusterNodes.GatewayPort);

    public static Task PassAsync(this TestCluster cluster, double seconds) => cluster.Delay(TimeSpan.FromSeconds(seconds));

    /// <summary>A node that is neither the gateway nor the active controller.</summary>
    public static int Bystander(this TestCluster cluster) => cluster.ActiveController() == 2 ? 3 : 2;

    public static ProduceRequest ProduceAll(byte[] batch, short acks = -1) =>
        new()
        {
            Acks = acks,
            TimeoutMs = 30_000,
            TopicData =
            [
                new()
                {
                    Name = Topic,
                    PartitionData =
                    [
                        .. Enumerable
                            .Range(0, 3)
                            .Select(index => new ProduceRequest.PartitionProduceData { Index = index, Records = batch }),
                    ],
                },
            ],
        };

    public static FetchRequest FetchAll(int waitMs = 0, int bytesMax = int.MaxValue) =>
        new()
        {
            MaxWaitMs = waitMs,
            MinBytes = 1,
            SessionEpoch = 0,
            MaxBytes = bytesMax,
            Topics = [Requests.Topic(12, Topic, Uuid.Zero, (0, 0), (1, 0), (2, 0))],
        };

    /// <summary>For each partition its values, or its error.</summary>
    public static string[] Outcomes(this FetchResponse response) =>
        [
            .. Assert
                .Single(response.Responses)
                .Partitions.OrderBy(one => one.PartitionIndex)
                .Select(one => one.ErrorCode == ErrorCode.None ? string.Concat(Batches.ValuesOf(one.Records)) : $"{one.ErrorCode}"),
        ];

    public static ErrorCode[] Errors(this ProduceResponse response) =>
        [.. Assert.Single(response.Responses).PartitionResponses.OrderBy(one => one.Index).Select(one => one.ErrorCode)];
}
