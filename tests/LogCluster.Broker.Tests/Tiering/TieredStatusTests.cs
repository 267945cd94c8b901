using LogCluster.Broker.Tests.Support;
using LogCluster.Core;
using LogCluster.Protocol;
using LogCluster.Simulation.Buckets;
using static LogCluster.Broker.Tests.Tiering.TieredCluster;

namespace LogCluster.Broker.Tests.Tiering;

/// <summary>
/// What DescribeLogDirs says of a tiered log. The health check, the sizes in tools and the plans of moves come from that.
/// </summary>
public sealed class TieredStatusTests
{
    [Theory]
    [InlineData(BucketFault.Refuses, "SlowDown (503)")]
    [InlineData(BucketFault.Hangs, "has not responded for 60 seconds")]
    [InlineData(BucketFault.IsSlow, "uploads are slower than the producers")]
    public void A_broker_says_why_copies_are_behind_and_how_fast_the_rest_grows(BucketFault fault, string problem)
    {
        using var cluster = Create(1);
        cluster.Run(1, async connection =>
        {
            await cluster.CreateTieredAsync();
            await ProduceSlowlyAsync(cluster, 0, 30);
            var healthy = await DescribeAsync(connection);
            Assert.Equal(("", false), (healthy.BucketProblem, healthy.IsCopyBehind));
            Assert.Equal(
                cluster.Bucket.Objects.Sum(one => one.Key.EndsWith(".log", StringComparison.Ordinal) ? one.Value.Length : 0),
                healthy.RemoteBytes
            );

            cluster.Bucket.Faults = (key, _) => SimulatedBucket.IsMarker(key) ? BucketFault.None : fault;
            await ProduceSlowlyAsync(cluster, 30, 110);
            var behind = await DescribeAsync(connection);
            Assert.Contains(problem, behind.BucketProblem, StringComparison.Ordinal);
            Assert.True(behind.IsCopyBehind);
            Assert.InRange(behind.UncopiedBytes, 30_000, 40_000);
            Assert.InRange(behind.UncopiedBytesPerSecond, 250, 550);

            cluster.Bucket.Faults = (_, _) => BucketFault.None;
            await cluster.Delay(TimeSpan.FromSeconds(90));
            var repaired = await DescribeAsync(connection);
            Assert.Equal(("", false, 0), (repaired.BucketProblem, repaired.IsCopyBehind, repaired.UncopiedBytesPerSecond));
        });
    }

    [Fact]
    public void A_failed_read_is_a_problem_for_a_while_also_if_its_reader_never_comes_back()
    {
        using var cluster = Create(1);
        cluster.Run(1, async connection =>
        {
            await cluster.CreateTieredAsync();
            await cluster.FillAsync(0, 20);
            await cluster.UntilAsync(() => cluster.LogOf(1).LocalStartOffset == 16);
            cluster.Bucket.Faults = (key, _) => SimulatedBucket.IsMarker(key) ? BucketFault.None : BucketFault.Refuses;
            await connection.FetchAsync(0);
            await cluster.Delay(TimeSpan.FromSeconds(3));
            var failed = await DescribeAsync(connection);
            Assert.Contains("cannot be read", failed.BucketProblem, StringComparison.Ordinal);
            Assert.False(failed.IsCopyBehind);
            await cluster.Delay(TimeSpan.FromSeconds(10));
            Assert.Empty((await DescribeAsync(connection)).BucketProblem);
        });
    }

    [Fact]
    public void A_tiered_log_moves_to_another_directory_without_a_download()
    {
        using var cluster = Create(1, ("log.dirs", "/data,/b"));
        var target = "";
        cluster.Run(1, async connection =>
        {
            await cluster.CreateTieredAsync();
            await cluster.FillAsync(0, 22);
            await cluster.UntilAsync(() => cluster.LogOf(1).LocalStartOffset == 20);
            target = DirectoryOf(cluster) == "/b" ? "/data" : "/b";
            var readCount = cluster.Bucket.ReadCount;
            var move = new AlterReplicaLogDirsRequest
            {
                Dirs = [new() { Path = target, Topics = [new() { Name = Name, Partitions = [0] }] }],
            };
            Assert.Equal(ErrorCode.None, (await connection.CallAsync(move, version: 2)).Results[0].Partitions[0].ErrorCode);
            await cluster.UntilAsync(() => DirectoryOf(cluster) == target);
            Assert.Equal(
                (0, 20, readCount),
                (cluster.LogOf(1).LogStartOffset, cluster.LogOf(1).LocalStartOffset, cluster.Bucket.ReadCount)
            );

            await cluster.FillAsync(22, 40);
            await cluster.UntilAsync(() => cluster.LogOf(1).LocalStartOffset == 36);
            Assert.Equal(9, cluster.SegmentCount());
            Assert.Equal(ValuesOf(0, 40), await cluster.ReadAsync());
        });
        cluster.Kill(1);
        cluster.Start(1);
        cluster.Run(async () => Assert.Equal(ValuesOf(0, 40), await cluster.ReadAsync()));
        Assert.Equal(target, DirectoryOf(cluster));
        Assert.Empty(cluster.Failures);
    }

    [Fact]
    public void A_crash_right_after_a_move_between_directories_keeps_the_records_in_the_bucket()
    {
        using var cluster = Create(1, ("log.dirs", "/data,/b"));
        cluster.Run(1, async connection =>
        {
            await cluster.CreateTieredAsync();
            await cluster.FillAsync(0, 22);
            await cluster.UntilAsync(() => cluster.LogOf(1).LocalStartOffset == 20);
            var target = DirectoryOf(cluster) == "/b" ? "/data" : "/b";
            var move = new AlterReplicaLogDirsRequest
            {
                Dirs = [new() { Path = target, Topics = [new() { Name = Name, Partitions = [0] }] }],
            };
            await connection.CallAsync(move, version: 2);
            await cluster.UntilAsync(() => DirectoryOf(cluster) == target);
        });
        cluster.Kill(1);
        cluster.Start(1);
        cluster.Run(async () => Assert.Equal(ValuesOf(0, 22), await cluster.ReadAsync()));
    }

    private static string DirectoryOf(TestCluster cluster) => cluster.Node(1).Replicas!.Partitions.Directories.Of(cluster.LogOf(1)).Path;

    /// <summary>A batch of about 470 bytes each second.</summary>
    private static async Task ProduceSlowlyAsync(TestCluster cluster, int from, int end)
    {
        for (var number = from; number < end; number++)
        {
            await cluster.FillAsync(number, number + 1);
            await cluster.Delay(TimeSpan.FromSeconds(1));
        }
    }

    private static async Task<DescribeLogDirsResponse.DescribeLogDirsPartition> DescribeAsync(TestConnection connection)
    {
        var request = new DescribeLogDirsRequest { Topics = [new() { Topic = Name, Partitions = [0] }] };
        return (await connection.CallAsync(request, version: 4)).Results[0].Topics[0].Partitions[0];
    }
}
