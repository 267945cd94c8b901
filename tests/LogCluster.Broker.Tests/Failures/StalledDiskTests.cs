using LogCluster.Broker.Tests.Support;
using LogCluster.Core;
using LogCluster.Protocol;
using static LogCluster.Broker.Tests.Support.Requests;

namespace LogCluster.Broker.Tests.Failures;

/// <summary>A disk that neither fails nor answers. These tests need real threads, because the calls block.</summary>
[Trait("Category", "Timing")]
public sealed class StalledDiskTests
{
    private static readonly (string Key, string Value) Limit = ("log.dir.failure.timeout.ms", "500");

    [Theory]
    [InlineData("/t-0/")]
    [InlineData("/")]
    public async Task A_leader_and_active_controller_gives_way_until_its_disk_answers_again(string stalledPaths)
    {
        using var answers = new ManualResetEventSlim();
        await using var cluster = await ThreadedCluster.StartAsync(
            3,
            Limit,
            ("broker.session.timeout.ms", "3000"),
            ("broker.heartbeat.interval.ms", "300")
        );
        var node = Enumerable.Range(1, 3).FirstOrDefault(id => cluster.Node(id).IsActiveController, 1);
        var other = (node % 3) + 1;
        using var connection = await cluster.ConnectAsync(node);
        var create = CreateTopic("t", -1);
        create.Topics[0].ReplicationFactor = -1;
        create.Topics[0].Assignments = [new() { PartitionIndex = 0, BrokerIds = [node, other] }];
        Assert.Equal(ErrorCode.None, (await connection.CallAsync(create, CreateTopicsVersion)).Topics[0].ErrorCode);
        await Wait.UntilAsync(async () => (await connection.ProduceAsync("t", Batches.Of("a"))).ErrorCode == ErrorCode.None);
        try
        {
            cluster.Disk(node).Faults.Writing = path => Stall(path.Contains(stalledPaths, StringComparison.Ordinal), answers);
            await connection.SendAsync(Produce(12, "t", Uuid.Zero, Batches.Of("b")), version: 12);
            await Wait.UntilAsync(async () =>
                await DescribeAsync(cluster, other) is { IsrNodes.Count: 1 } found && found.LeaderId == other
            );
            Assert.Contains(cluster.Node(node).ReasonsNotReady, reason => reason.Contains("has not responded", StringComparison.Ordinal));
            Assert.Null(await connection.ReceiveRawAsync().WaitAsync(Wait.DefaultTimeout));
        }
        finally
        {
            answers.Set();
        }

        await Wait.UntilAsync(async () =>
            await DescribeAsync(cluster, other) is { IsrNodes.Count: 2 } && cluster.Node(node).ReasonsNotReady.Count == 0
        );
    }

    [Fact]
    public async Task A_stop_says_that_it_waits_for_a_stalled_disk()
    {
        using var answers = new ManualResetEventSlim();
        var cluster = await ThreadedCluster.StartAsync(1, Limit);
        cluster.Disk(1).Faults.Flushing = _ => Stall(true, answers);
        var stop = cluster.DisposeAsync();
        try
        {
            var stuck = await Assert.ThrowsAsync<IOException>(() => cluster.Node(1).StopStuck.WaitAsync(Wait.DefaultTimeout));
            Assert.Contains("The disk of /data has not responded", stuck.Message, StringComparison.Ordinal);
        }
        finally
        {
            answers.Set();
            await stop;
        }
    }

    private static void Stall(bool isStalled, ManualResetEventSlim answers)
    {
        if (isStalled)
            answers.Wait();
    }

    private static async Task<MetadataResponse.MetadataResponsePartition?> DescribeAsync(ThreadedCluster cluster, int asked)
    {
        using var connection = await cluster.ConnectAsync(asked);
        var request = new MetadataRequest { Topics = [new() { Name = "t" }], AllowAutoTopicCreation = false };
        return (await connection.CallAsync(request, version: 12)).Topics[0].Partitions.FirstOrDefault();
    }
}
