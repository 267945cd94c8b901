using LogCluster.Broker.Tests.SettingEffects;
using LogCluster.Broker.Tests.Support;
using LogCluster.Core;
using LogCluster.Protocol;
using LogCluster.Simulation.Net;
using LogCluster.Storage.Disk;

namespace LogCluster.Broker.Tests.Replication;

/// <summary>Brokers 2 and 3 have twenty records. Broker 3 stops, and then broker 2 crashes as the last in-sync replica.</summary>
public sealed class LostTailTests
{
    private const int RecordCount = 20;

    [Theory]
    [InlineData("async")]
    [InlineData("group")]
    public void A_replica_that_lost_its_tail_waits_for_the_other(string flushPolicy)
    {
        using var trial = Crash(flushPolicy);
        LoseTail(trial);
        trial.Cluster.Start(2);
        trial.Cluster.Run(() => trial.WaitAsync(20));

        // The second start finds no damage.
        trial.Cluster.Stop(2);
        trial.Cluster.Start(2);
        trial.Cluster.Run(() => trial.WaitAsync(20));
        trial.Cluster.Start(3);
        trial.Cluster.Run(() => trial.Cluster.UntilInSyncAsync(1, Trial.Topic, 2));

        Assert.Equal(RecordCount, CountRecords(trial));
    }

    [Fact]
    public void A_lost_tail_is_noticed_before_a_checkpoint_covers_it()
    {
        using var trial = Crash("group");
        foreach (var checkpoint in (string[])["replication-offset-checkpoint", "recovery-point-offset-checkpoint"])
            trial.Cluster.Machine(2).Disk.DeleteFile($"/data/{checkpoint}");
        LoseTail(trial);
        trial.Cluster.Start(2);
        Assert.Equal(-1, LeaderAfter(trial, seconds: 20));

        trial.Cluster.Start(3);
        trial.Cluster.Run(() => trial.Cluster.UntilInSyncAsync(1, Trial.Topic, 2));
        Assert.Equal(RecordCount, CountRecords(trial));
    }

    [Fact]
    public void A_replica_that_flushes_its_records_leads_again_at_once_after_a_power_failure()
    {
        using var trial = Crash("group", powerLoss: true);
        trial.Cluster.Start(2);

        Assert.Equal(2, LeaderAfter(trial, seconds: 1));
        Assert.Equal(RecordCount, CountRecords(trial));
    }

    [Fact]
    public void An_operator_can_end_the_wait()
    {
        using var trial = Crash("async");
        trial.Cluster.Start(2);
        Assert.Equal(-1, LeaderAfter(trial, seconds: 30));

        trial.Cluster.Run(() => trial.CallAsync(new ElectLeadersRequest { ElectionType = 1, TopicPartitions = null }, version: 2));

        Assert.Equal(2, LeaderAfter(trial, seconds: 1));
        Assert.Equal(RecordCount, CountRecords(trial));
    }

    [Fact]
    public void A_firewall_between_the_controller_and_the_broker_only_delays_the_election()
    {
        using var trial = Crash("group");
        var (controller, broker) = (trial.Cluster.Machine(1).Name, trial.Cluster.Machine(2).Name);
        trial.Cluster.World.Links.Firewall = (from, to) =>
            from == controller && to.Host == broker ? FirewallAction.Drop : FirewallAction.Accept;
        trial.Cluster.Start(2);

        Assert.Equal(-1, LeaderAfter(trial, seconds: 10));
        Assert.Equal(2, LeaderAfter(trial, seconds: 15));
    }

    private static Trial Crash(string flushPolicy, bool powerLoss = false)
    {
        var trial = new Trial([2, 3], [], ("flush.policy", flushPolicy));
        trial.Cluster.Run(2, async leader =>
        {
            await trial.Cluster.UntilInSyncAsync(2, Trial.Topic, 2);
            // The journal does not store batches of this size, so it cannot restore them.
            for (var i = 0; i < RecordCount; i++)
                Assert.Equal(ErrorCode.None, (await leader.ProduceAsync(Trial.Topic, Batches.OfSize(500_000))).ErrorCode);
        });
        trial.Cluster.Stop(3);
        trial.Cluster.Run(() => trial.WaitAsync(10));
        trial.Cluster.Machine(2).Crash(powerLoss);
        return trial;
    }

    private static void LoseTail(Trial trial)
    {
        using var segment = trial.Cluster.Machine(2).Disk.Open($"{Trial.LogPath}/00000000000000000000.log", DiskOpen.Existing);
        segment.SetLength(segment.Length / 2);
        segment.Flush();
    }

    private static int LeaderAfter(Trial trial, int seconds)
    {
        trial.Cluster.Run(() => trial.WaitAsync(seconds));
        return trial.Cluster.Image.FindTopic(Trial.Topic)!.Partitions[0].Leader.Value;
    }

    private static int CountRecords(Trial trial)
    {
        var (leader, count) = (LeaderAfter(trial, seconds: 1), 0);
        trial.Cluster.Run(async () => count = (await trial.ReadAsync(leader)).Count);
        return count;
    }
}
