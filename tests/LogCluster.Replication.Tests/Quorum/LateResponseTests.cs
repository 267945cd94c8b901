using LogCluster.Core;
using LogCluster.Replication.Quorum;
using LogCluster.Replication.Voters;
using LogCluster.Simulation.Quorum;

namespace LogCluster.Replication.Tests.Quorum;

/// <summary>A follower must ignore the response to a fetch that described an earlier state of its log.</summary>
public sealed class LateResponseTests
{
    private static readonly ReplicaKey[] Replicas = [new(new(1), new Uuid(1)), new(new(2), new Uuid(2)), new(new(3), new Uuid(3))];
    private static readonly OffsetAndEpoch Snapshot = new(7, new LeaderEpoch(1));

    private readonly Random _random = new(1);
    private readonly QuorumDisk _disk = new(Replicas[0].DirectoryId, VoterSet.Of(Replicas.Select(key => new Voter(key, []))))
    {
        Election = ElectionState.Initial with { Leader = Replicas[1].Id, Epoch = Snapshot.Epoch },
    };

    [Fact]
    public void A_response_to_a_fetch_from_before_a_restart_is_ignored()
    {
        var late = TakeFetch(Start());
        var follower = Start();
        var current = TakeFetch(follower);

        Assert.False(AcceptsSnapshot(follower, late));
        Assert.True(AcceptsSnapshot(follower, current));
    }

    [Fact]
    public void A_response_to_a_fetch_that_a_new_role_sent_during_a_snapshot_download_is_ignored()
    {
        var follower = Start();
        Assert.True(AcceptsSnapshot(follower, TakeFetch(follower)));
        follower.Step(new BeginEpochRequest(Replicas[2], Replicas[0], RequestId: 1, new LeaderEpoch(2)), 0);
        var late = TakeFetch(follower);

        follower.OnSnapshotInstalled(Snapshot, _disk.SnapshotVoters, 0);

        Assert.False(AcceptsSnapshot(follower, late));
    }

    private RaftNode Start()
    {
        var node = new RaftNode(Replicas[0], new RaftOptions(), _disk.Election, _disk.Outline(), _disk.Voters(), _random);
        node.Start(0, 0);
        node.Tick(0);
        return node;
    }

    private static RaftFetchRequest TakeFetch(RaftNode node) =>
        Assert.Single(TakeOutputs(node).OfType<RaftOutput.Send>().Select(send => send.Message).OfType<RaftFetchRequest>());

    /// <summary>Responds to a fetch with a snapshot id, and returns whether the follower starts the download.</summary>
    private static bool AcceptsSnapshot(RaftNode node, RaftFetchRequest fetch)
    {
        var response = new RaftFetchResponse(fetch.To, fetch.From, fetch.RequestId, ErrorCode.None, fetch.Epoch, fetch.To.Id);
        node.Step(response with { Snapshot = Snapshot }, 0);
        return TakeOutputs(node).Exists(output => output is RaftOutput.InstallSnapshot);
    }

    private static List<RaftOutput> TakeOutputs(RaftNode node)
    {
        var outputs = new List<RaftOutput>();
        while (node.TryTakeOutput(out var output))
            outputs.Add(output);
        return outputs;
    }
}
