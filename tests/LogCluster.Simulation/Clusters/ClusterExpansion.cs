using LogCluster.Core;
using LogCluster.Metadata.Images;

namespace LogCluster.Simulation.Clusters;

/// <summary>
/// The operator of a cluster that starts with node 1 alone. It adds the other brokers while clients write, and later raises
/// min.insync.replicas in the controller's file during an outage.
/// </summary>
internal sealed class ClusterExpansion(SimulatedCluster cluster)
{
    private const int Controller = 1;
    private const int PauseMsMax = 4_000;
    private const string RaisedMinimum = "3";
    private static readonly TimeSpan StepMax = TimeSpan.FromSeconds(60);

    public void StartFirstNode() => Start(Controller);

    public void AddBrokers()
    {
        foreach (var id in cluster.Ids.Where(id => id != Controller))
        {
            Pause();
            Start(id);
        }
    }

    /// <summary>The controller must keep the eligible leader replicas until they return, and then apply its file.</summary>
    public void RaiseMinimumDuringOutage()
    {
        foreach (var id in cluster.Ids)
            cluster[id].Crash(powerLoss: false);
        Start(Controller);
        cluster.WaitUntilNo(() => HasOfflinePartition ? null : "all partitions have a leader", StepMax);
        cluster[Controller].Crash(powerLoss: false);
        cluster.Configure(Controller, (MinInSync.Key, RaisedMinimum));
        Start(Controller);
        AddBrokers();
        cluster.WaitUntilNo(() => cluster.FindProblem() ?? FindIgnoredFile(), StepMax);
    }

    private bool HasOfflinePartition =>
        cluster.Truth.Newest.Topics.Values.SelectMany(topic => topic.Partitions.Values).Any(partition => partition.Leader == NodeId.None);

    private string? FindIgnoredFile() =>
        cluster.Truth.Newest.ConfigsOf(ConfigResource.AllBrokers)[MinInSync.Key] is var stored && stored != RaisedMinimum
            ? $"the cluster uses min.insync.replicas={stored}, although the controller's file has {RaisedMinimum}"
            : null;

    private void Start(int id)
    {
        _ = cluster[id].Launch();
        cluster.WaitUntilNo(() => cluster[id].IsUp ? null : $"node {id} is down", StepMax);
    }

    private void Pause() => cluster.World.RunFor(TimeSpan.FromMilliseconds(cluster.World.Random.Next(PauseMsMax)));
}
