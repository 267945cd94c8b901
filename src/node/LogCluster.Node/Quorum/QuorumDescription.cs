using LogCluster.Core;
using LogCluster.Metadata.Controllers;
using LogCluster.Protocol;
using LogCluster.Replication.Quorum;
using LogCluster.Replication.Voters;

namespace LogCluster.Node.Quorum;

/// <summary>
/// Describes the metadata quorum (KIP-595, KIP-853). Only its leader can; other replicas answer with an error. Thread-safe.
/// </summary>
/// <param name="ownListeners">This node's listeners, for a voter set without addresses.</param>
public sealed class QuorumDescription(RaftDriver raft, IReadOnlyList<VoterEndpoint> ownListeners, TimeProvider time)
{
    private readonly AnnouncedStops _stops = new(time);

    public DescribeQuorumResponse Describe(DescribeQuorumRequest request)
    {
        var view = raft.View();
        var isUnknown = request.Topics.Any(topic =>
            topic.TopicName != TopicNames.Metadata || topic.Partitions.Any(partition => partition.PartitionIndex != 0)
        );
        var isLeader = view.Leader == raft.Self.Id;
        var response = new DescribeQuorumResponse { ErrorMessage = "" };
        foreach (var topic in request.Topics)
        {
            response.Topics.Add(
                new()
                {
                    TopicName = topic.TopicName,
                    Partitions = topic.Partitions.ConvertAll(partition =>
                        isUnknown ? Reject(partition.PartitionIndex, Fault.UnknownTopic)
                        : isLeader ? Leader(view, new NodeId(partition.StoppingNode))
                        : Reject(
                            partition.PartitionIndex,
                            new Fault(ErrorCode.NotLeaderOrFollower, "This node does not lead the metadata quorum.")
                        )
                    ),
                }
            );
        }

        if (request.Topics.Count > 0 && !isUnknown && isLeader)
            response.Nodes.AddRange(view.Voters.Voters.Select(Node));
        return response;
    }

    private DescribeQuorumResponse.PartitionData Leader(QuorumView view, NodeId stopping) =>
        new()
        {
            PartitionIndex = 0,
            ErrorMessage = "",
            LeaderId = view.Leader.Value,
            LeaderEpoch = view.Epoch.Value,
            HighWatermark = view.HighWatermark,
            CurrentVoters = [.. view.Voters.Keys.Select(voter => Replica(view, voter))],
            Observers = [.. view.Replicas.Where(replica => !view.Voters.Contains(replica.Key)).Select(replica => State(replica))],
            StoppingNodes = _stops.Add(
                stopping == raft.Self.Id || view.Replicas.Any(replica => replica.Key.Id == stopping) ? stopping : NodeId.None
            ),
        };

    private DescribeQuorumResponse.ReplicaState Replica(QuorumView view, ReplicaKey voter)
    {
        if (voter.Id == raft.Self.Id)
        {
            var wallClockMs = time.WallClockMs();
            return State(new QuorumView.Replica(voter, view.LogEndOffset, wallClockMs, wallClockMs));
        }

        var known = view.Replicas.Where(replica => replica.Key.Matches(voter)).MaxBy(replica => replica.LastFetchMs);
        return State(known is null ? new QuorumView.Replica(voter, -1, -1, -1) : known with { Key = voter });
    }

    private static DescribeQuorumResponse.ReplicaState State(QuorumView.Replica replica) =>
        new()
        {
            ReplicaId = replica.Key.Id.Value,
            ReplicaDirectoryId = replica.Key.DirectoryId,
            LogEndOffset = replica.EndOffset,
            LastFetchTimestamp = replica.LastFetchMs,
            LastCaughtUpTimestamp = replica.LastCaughtUpMs,
        };

    private static DescribeQuorumResponse.PartitionData Reject(int index, Fault fault) =>
        new()
        {
            PartitionIndex = index,
            ErrorCode = fault.Code,
            ErrorMessage = fault.Message,
        };

    private DescribeQuorumResponse.Node Node(Voter voter)
    {
        var endpoints = voter.Key.Id == raft.Self.Id && voter.Endpoints.IsEmpty ? ownListeners : [.. voter.Endpoints];
        return new() { NodeId = voter.Key.Id.Value, Listeners = [.. endpoints.Select(RaftWire.ToWire)] };
    }
}
