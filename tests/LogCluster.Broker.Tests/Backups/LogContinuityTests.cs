using LogCluster.Broker.Tests.Support;
using LogCluster.Broker.Tests.Tiering;
using LogCluster.Core;
using LogCluster.Protocol;
using LogCluster.Rules;
using static LogCluster.Broker.Tests.Backups.BackedUpCluster;
using static LogCluster.Broker.Tests.Tiering.TieredCluster;

namespace LogCluster.Broker.Tests.Backups;

/// <summary>Positions from a deleted topic, which consumers with manual assignment keep when its name returns.</summary>
public sealed class LogContinuityTests
{
    [Theory]
    [InlineData(1)]
    [InlineData(3)]
    public void A_restored_log_continues_beyond_the_offsets_and_epochs_of_the_deleted_log(int nodeCount)
    {
        using var cluster = WithBackup(nodeCount);
        cluster.Run(1, async connection =>
        {
            var pointMs = await LoseThreeRecordsAsync(cluster, connection);
            var epoch = 0;
            foreach (var position in (int[])[9, 14])
            {
                Assert.Empty((await cluster.RestoreAsync(TopicNamed(Name, atMs: pointMs))).Differences);
                await cluster.FillAsync(position, position + 5);
                Assert.Equal(position, await EndOfEpochAsync(cluster, epoch));
                Assert.Equal(ValuesOf(position, position + 5), await cluster.ReadAsync(position));
                epoch = cluster.Image.Topics[Name].Partitions[0].LeaderEpoch.Value;
                await connection.DeleteTopicAsync(Name);
            }
        });
    }

    [Theory]
    [InlineData(true)]
    [InlineData(false)]
    public void After_a_restart_the_cluster_still_knows_where_the_log_ended(bool backsUp)
    {
        using var cluster = WithBackup(1);
        cluster.Run(1, connection => LoseThreeRecordsAsync(cluster, connection));
        if (backsUp)
            cluster.Run(() => cluster.BackUpAsync());
        cluster.Kill(1);
        cluster.Start(1);
        cluster.Run(async () =>
        {
            await cluster.BackUpAsync();
            ExpectSentence((await cluster.RestoreAsync(TopicNamed(Name))).Notes, "3 later offsets");
            await cluster.FillAsync(9, 14);
            Assert.Equal(9, await EndOfEpochAsync(cluster, 0));
        });
    }

    [Theory]
    [InlineData(OffsetGaps.Default, 9 + OffsetGaps.Default, "new records skip")]
    [InlineData(0, 6, "may skip records")]
    public void A_restore_into_a_new_cluster_leaves_a_gap_beyond_the_newest_restore_point(int gap, long expected, string note)
    {
        using var source = WithBackup(1);
        var request = Everything();
        Assert.Equal(OffsetGaps.Default, request.OffsetGap);
        source.Run(async () =>
        {
            await source.CreatePlainAsync();
            await source.FillAsync(0, 6);
            (request.AtMs, request.OffsetGap) = (await source.BackUpAsync(), gap);
            await source.FillAsync(6, 9);
            await source.BackUpAsync();
        });
        using var target = source.Successor(1);
        target.Run(async () =>
        {
            ExpectSentence((await target.RestoreAsync(request)).Notes, note);
            await target.FillAsync(20, 30);
            Assert.Equal(expected, await EndOfEpochAsync(target, 0));
            Assert.Equal(ValuesOf(gap > 0 ? 20 : 26, 30), await target.ReadAsync(offset: 12));
        });
    }

    [Fact]
    public void A_fetch_in_the_gap_returns_records_even_if_they_exceed_its_limit()
    {
        using var cluster = WithBackup(1);
        cluster.Run(1, async connection =>
        {
            await LoseThreeRecordsAsync(cluster, connection);
            await cluster.RestoreAsync(TopicNamed(Name));
            await cluster.FillAsync(9, 10);
            var fetch = new FetchRequest
            {
                Topics = [new() { Topic = Name, Partitions = [new() { FetchOffset = 7, PartitionMaxBytes = 100 }] }],
            };
            Assert.True((await connection.CallAsync(fetch, version: 11)).Responses[0].Partitions[0].Records.Length > ValueOf(9).Length);
        });
    }

    [Fact]
    public void A_recreated_topic_appears_truncated_to_its_start()
    {
        using var cluster = WithBackup(3);
        cluster.Run(1, async connection =>
        {
            await LoseThreeRecordsAsync(cluster, connection);
            await cluster.CreatePlainAsync();
            await cluster.FillAsync(0, 12);
            Assert.Equal(0, await EndOfEpochAsync(cluster, 0));
        });
    }

    private static async Task<long> LoseThreeRecordsAsync(TestCluster cluster, TestConnection connection)
    {
        await cluster.CreatePlainAsync();
        await cluster.FillAsync(0, 6);
        var pointMs = await cluster.BackUpAsync();
        await cluster.FillAsync(6, 9);
        await connection.DeleteTopicAsync(Name);
        return pointMs;
    }

    private static async Task<long> EndOfEpochAsync(TestCluster cluster, int epoch)
    {
        using var connection = await cluster.ConnectAsync(cluster.Leader());
        var request = new OffsetForLeaderEpochRequest { Topics = [new() { Topic = Name, Partitions = [new() { LeaderEpoch = epoch }] }] };
        var result = (await connection.CallAsync(request, version: 4)).Topics[0].Partitions[0];
        Assert.Equal(ErrorCode.None, result.ErrorCode);
        return result.EndOffset;
    }
}
