using LogCluster.Broker.Tests.Support;
using LogCluster.Broker.Tests.Tiering;
using static LogCluster.Broker.Tests.Backups.BackedUpCluster;
using static LogCluster.Broker.Tests.Tiering.TieredCluster;

namespace LogCluster.Broker.Tests.Backups;

/// <summary>The comparison decides the result of a repeated restore, even after newer restore points.</summary>
public sealed class RestoreRerunTests
{
    [Fact]
    public void A_rerun_compares_with_the_restore_point_of_the_first_run()
    {
        using var cluster = WithBackup(1);
        cluster.Run(1, async connection =>
        {
            var pointMs = await BackUpWithGroupAsync(cluster, connection);
            await connection.DeleteTopicAsync(Name);
            await cluster.RestoreAsync(TopicNamed(Name));
            await cluster.FillAsync(6, 8);
            await connection.CommitAsync("g", Name, (0, 8));
            await cluster.BackUpAsync();

            var rerun = await cluster.RestoreAsync(TopicNamed(Name));
            Assert.Equal((pointMs, 0), (rerun.TimeMs, rerun.Differences.Count));
            await connection.CommitAsync("g", Name, (0, 9));
            ExpectSentence((await cluster.RestoreAsync(TopicNamed(Name))).Differences, "group g", "beyond the end");
        });
    }

    [Fact]
    public void A_renamed_copy_is_complete_until_its_source_grows()
    {
        using var cluster = WithBackup(1);
        cluster.Run(1, async connection =>
        {
            await BackUpWithGroupAsync(cluster, connection);
            await cluster.RestoreAsync(TopicNamed(Name, "copy"));
            await cluster.BackUpAsync();
            Assert.Empty((await cluster.RestoreAsync(TopicNamed(Name, "copy"))).Differences);
            await cluster.FillAsync(6, 8);
            await cluster.BackUpAsync();
            ExpectSentence((await cluster.RestoreAsync(TopicNamed(Name, "copy"))).Differences, "earlier restore point");
        });
    }

    [Theory]
    [InlineData(1)]
    [InlineData(-1)]
    public void A_topic_with_a_wrong_committed_offset_stays_hidden_in_every_run(long error)
    {
        using var cluster = WithBackup(1);
        cluster.RestartWith(new() { OffsetError = error });
        cluster.Run(1, async connection =>
        {
            await BackUpWithGroupAsync(cluster, connection);
            await connection.DeleteTopicAsync(Name);
            for (var run = 0; run < 2; run++)
                ExpectSentence([(await cluster.RestoreAsync(TopicNamed(Name), Name)).Items[0].Problem], $"offset {4 + error} instead of 4");
            Assert.True(cluster.Image.IsRestoring(Name));
        });
    }

    private static async Task<long> BackUpWithGroupAsync(TestCluster cluster, TestConnection connection)
    {
        await cluster.CreatePlainAsync();
        await cluster.FillAsync(0, 6);
        await connection.FindCoordinatorAsync("g");
        await connection.CommitAsync("g", Name, (0, 4));
        return await cluster.BackUpAsync();
    }
}
