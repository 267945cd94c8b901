using LogCluster.Core;
using LogCluster.Replication.InSync;
using Microsoft.Extensions.Time.Testing;

namespace LogCluster.Replication.Tests.InSync;

/// <summary>
/// Three replicas of one partition and their controller. Metadata, fetches and responses arrive only when a test says so.
/// </summary>
internal sealed class ReplicaCluster : IDisposable
{
    public ReplicaCluster(int minInSyncReplicas = 1, InSyncRules? rules = null, int seed = 0)
    {
        NodeId[] ids = [new(1), new(2), new(3)];
        Controller = new ReferenceController(ids);
        var settings = PartitionSettings.Default with { MinInSyncReplicas = minInSyncReplicas };
        Nodes =
        [
            .. ids.Select(id => new ReplicaNode(id, Controller, Time, settings, rules ?? InSyncRules.Default, (seed * 10) + id.Value)),
        ];
    }

    public FakeTimeProvider Time { get; } = new();

    public ReferenceController Controller { get; }

    public IReadOnlyList<ReplicaNode> Nodes { get; }

    public ReplicaNode this[int id] => Nodes[id - 1];

    /// <summary>Sends the current metadata to these nodes, or by default to all running nodes.</summary>
    public void Publish(params int[] ids)
    {
        foreach (var node in ids.Length == 0 ? Nodes.Where(node => node.IsUp) : ids.Select(id => this[id]))
            node.Partition.Apply(Controller.State);
    }

    /// <summary>
    /// Sends the node's proposal to the controller, and returns the response unless it is lost. Returns null without a proposal.
    /// </summary>
    public ErrorCode? Propose(int id, bool isAnswerLost = false)
    {
        if (this[id].Partition.PendingProposal is not { } proposal)
            return null;
        var response = Controller.Decide(new NodeId(id), proposal);
        if (!isAnswerLost)
            this[id].Partition.OnAlterPartitionResult(proposal, response);
        return response.Error;
    }

    /// <summary>Each follower fetches from the leader until it has everything that the leader knows to be committed.</summary>
    public void Replicate(int leader, params int[] followers)
    {
        for (var round = 0; round < 8; round++)
        {
            foreach (var follower in followers)
            {
                if (this[follower].FetchFrom(this[leader]) == ErrorCode.OffsetOutOfRange)
                    this[follower].TakeBoundsOf(this[leader]);
            }
        }
    }

    public int[] InSync(int id) => [.. this[id].Partition.Leader!.InSync.Members.Select(member => member.Value)];

    public void Dispose()
    {
        foreach (var node in Nodes)
            node.Dispose();
    }
}
