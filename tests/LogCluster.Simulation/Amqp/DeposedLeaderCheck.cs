using LogCluster.Metadata.Controllers;
using LogCluster.Simulation.Clusters;

namespace LogCluster.Simulation.Amqp;

/// <summary>
/// Partitions the topology leader, creates a binding on its successor, and then delivers the held-back data to the deposed leader only.
/// That node must not route without the binding. Random faults rarely produce this sequence.
/// </summary>
internal sealed class DeposedLeaderCheck(ClusterWorkload workload, string queue) : AmqpActor(workload, "partitioner")
{
    private const string Exchange = "amq.direct";
    private const string Key = "bound-during-partition";

    protected override async Task RunAsync()
    {
        var leader = Cluster.Truth.Newest.Topics[SystemTopic.AmqpTopology.Name].Partitions[0].Leader.Value;
        var others = Cluster.Ids.Where(id => id != leader).ToList();
        await TryAsync(deposed => TryAsync(majority => CheckAsync(deposed, majority), others[0]), leader);
        World.Links.OpenAll();

        async Task CheckAsync(AmqpChannel deposed, AmqpChannel majority)
        {
            var (name, peers) = (ClusterNodes.NameOf(leader), others.ConvertAll(ClusterNodes.NameOf));
            peers.ForEach(peer => World.Links.Block(peer, name));
            await Delay(Random.Next(400, 800));
            peers.ForEach(peer => World.Links.Block(name, peer));
            await majority.BindAsync(queue, Exchange, Key);
            var confirm = deposed.PublishAsync(Exchange, Key, Key, mandatory: true);
            peers.ForEach(peer => World.Links.Open(peer, name));
            await Task.WhenAny(confirm, Delay(2_000));
            if (deposed.Pushes.Count > 0)
                throw World.Fail($"the deposed topology leader {leader} routed a publish without a confirmed binding");
        }
    }
}
