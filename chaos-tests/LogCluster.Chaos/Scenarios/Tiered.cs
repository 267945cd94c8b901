using LogCluster.Chaos.Clients;
using LogCluster.Chaos.Faults;
using LogCluster.Chaos.Nodes;

namespace LogCluster.Chaos.Scenarios;

internal sealed class Tiered : Scenario
{
    public override string Summary =>
        "Segments leave the disks for MinIO within seconds. It is killed, and stands still while a leader is killed. "
        + "All nodes lose power, and one loses its disk. In the end all is read from the bucket.";

    public override bool NeedsBucket => true;

    public override string[] Launcher => MinioProcess.WithCredentials;

    public override string[] Settings =>
        ["remote.log.manager.task.interval.ms=1000", "rlmm.config.remote.log.metadata.topic.num.partitions=3"];

    public override IEnumerable<Fault> Plan(Cluster cluster, Random random)
    {
        var bucket = cluster.Bucket!;
        yield return new Fault("kill -9", "the bucket", random.Seconds(2, 4), bucket.KillAsync, bucket.StartAgainAsync);
        yield return WhileStandingStill(bucket, cluster.LeaderOf(Workload.Ordered, random.Next(3)), random.Seconds(2, 4));
        yield return ProcessFaults.PowerLossOfAll(cluster, random);
        yield return FileFaults.Wipe(cluster.LeaderOf(Workload.Ordered, random.Next(3)));
    }

    /// <summary>The bucket gets the last calls of a leader, and carries them out when that has a successor.</summary>
    private static Fault WhileStandingStill(MinioProcess bucket, Node leader, TimeSpan duration) =>
        new(
            "SIGSTOP, and kill -9",
            $"the bucket, and {leader}",
            duration,
            async () =>
            {
                bucket.Signal(Signals.Pause);
                await RealTime.PassAsync(duration);
                await leader.KillAsync();
            },
            () =>
            {
                bucket.Signal(Signals.Resume);
                return leader.StartAsync();
            }
        );
}
