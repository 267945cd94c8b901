using LogCluster.Broker.Tests.Support;
using LogCluster.Core;
using static LogCluster.Broker.Tests.Support.Requests;

namespace LogCluster.Broker.Tests.Failures;

public sealed class MetadataLoaderTests
{
    [Fact]
    public void A_node_that_fails_to_apply_metadata_reports_it_and_reads_the_metadata_again()
    {
        using var cluster = TestCluster.Combined(1);
        var failuresLeft = 2;
        cluster.Published = _ =>
        {
            if (failuresLeft-- > 0)
                throw new InvalidOperationException("odd");
        };
        cluster.Run(1, async connection =>
        {
            Assert.Equal(ErrorCode.None, (await connection.CallAsync(CreateTopic("t"), CreateTopicsVersion)).Topics[0].ErrorCode);
            while ((await connection.ProduceAsync("t", Batches.Of("a"))).ErrorCode != ErrorCode.None)
                await cluster.Delay(TimeSpan.FromMilliseconds(100));
        });
        Assert.Equal(2, cluster.Failures.Count);
        Assert.All(cluster.Failures, failure =>
            Assert.StartsWith(
                "node 1: BackgroundLoop metadata loader: System.InvalidOperationException: odd",
                failure,
                StringComparison.Ordinal
            )
        );
        Assert.False(cluster.Node(1).Failed.IsFaulted);
    }

    [Fact]
    public void A_node_whose_metadata_log_is_damaged_ends_with_one_sentence()
    {
        using var cluster = TestCluster.Combined(1);
        cluster.Published = _ => throw new InvalidDataException("The log is damaged.");
        cluster.Run(1, async connection =>
        {
            await connection.SendAsync(CreateTopic("t"), CreateTopicsVersion);
            while (!cluster.Node(1).Failed.IsCompleted)
                await cluster.Delay(TimeSpan.FromMilliseconds(100));
        });
        Assert.Equal("The log is damaged.", cluster.Node(1).Failed.Exception!.InnerException!.Message);
        Assert.Empty(cluster.Failures);
    }
}
