using LogCluster.Core;
using LogCluster.Core.Wire;
using LogCluster.Metadata.Controllers;
using LogCluster.Networking;
using LogCluster.Protocol;
using LogCluster.Replication.Quorum;
using LogCluster.Replication.Snapshots;
using LogCluster.Replication.Voters;

namespace LogCluster.Node.Quorum;

/// <summary>
/// Converts the messages between replicas of the metadata log to Kafka's and back: Vote 2, BeginQuorumEpoch 1, EndQuorumEpoch 1, Fetch 17
/// and later (KIP-595, KIP-853, KIP-996, KIP-1166). A response is converted together with its request, which names the replica that sent
/// it.
/// </summary>
/// <param name="clusterId">Part of every request. A request with another one is rejected.</param>
/// <param name="listeners">The listeners of this node's controller, for its followers.</param>
public sealed class RaftWire(string clusterId, ReplicaKey self, IReadOnlyList<VoterEndpoint> listeners, IQuorumRecordFormat format)
{
    /// <summary>The time for which the leader holds a fetch without new records; Kafka has the same value.</summary>
    private const int FetchWaitMs = 500;

    public IReadOnlyList<VoterEndpoint> Listeners => listeners;

    public ReplicaKey Self => self;

    /// <summary>
    /// Returns whether a request's cluster id matches. Null matches, because a client that does not know the id omits it.
    /// </summary>
    public bool IsOurs(string? cluster) => cluster is null || cluster == clusterId;

    public static Shared.VoterListener ToWire(VoterEndpoint endpoint) =>
        new()
        {
            Name = endpoint.Listener,
            Host = endpoint.Host,
            Port = endpoint.Port,
        };

    public VoteRequest ToWire(RaftVoteRequest request) =>
        new()
        {
            ClusterId = clusterId,
            VoterId = request.To.Id.Value,
            Topics =
            [
                new()
                {
                    TopicName = TopicNames.Metadata,
                    Partitions =
                    [
                        new()
                        {
                            ReplicaEpoch = request.Epoch.Value,
                            ReplicaId = request.From.Id.Value,
                            ReplicaDirectoryId = request.From.DirectoryId,
                            VoterDirectoryId = request.To.DirectoryId,
                            LastOffsetEpoch = EpochToWire(request.End),
                            LastOffset = request.End.Offset,
                            PreVote = request.IsPreVote,
                        },
                    ],
                },
            ],
        };

    public RaftVoteRequest FromWire(VoteRequest.PartitionData request, int voterId) =>
        new(
            new ReplicaKey(new NodeId(request.ReplicaId), request.ReplicaDirectoryId),
            Addressee(voterId, request.VoterDirectoryId),
            0,
            new LeaderEpoch(request.ReplicaEpoch),
            EndFromWire(request.LastOffset, request.LastOffsetEpoch),
            request.PreVote
        );

    public static VoteResponse ToWire(RaftVoteResponse response) =>
        new()
        {
            Topics =
            [
                new()
                {
                    TopicName = TopicNames.Metadata,
                    Partitions =
                    [
                        new()
                        {
                            ErrorCode = response.Error,
                            LeaderId = response.Leader.Value,
                            LeaderEpoch = response.Epoch.Value,
                            VoteGranted = response.IsGranted,
                        },
                    ],
                },
            ],
        };

    public static RaftVoteResponse FromWire(VoteResponse response, RaftVoteRequest request)
    {
        var answer = Only(response.ErrorCode, response.Topics.SelectMany(topic => topic.Partitions));
        return new(
            request.To,
            request.From,
            request.RequestId,
            answer.ErrorCode,
            new LeaderEpoch(answer.LeaderEpoch),
            new NodeId(answer.LeaderId),
            answer.VoteGranted,
            request.IsPreVote
        );
    }

    public BeginQuorumEpochRequest ToWire(BeginEpochRequest request) =>
        new()
        {
            ClusterId = clusterId,
            VoterId = request.To.Id.Value,
            Topics =
            [
                new()
                {
                    TopicName = TopicNames.Metadata,
                    Partitions =
                    [
                        new()
                        {
                            VoterDirectoryId = request.To.DirectoryId,
                            LeaderId = request.From.Id.Value,
                            LeaderEpoch = request.Epoch.Value,
                        },
                    ],
                },
            ],
            LeaderEndpoints = [.. listeners.Select(ToWire)],
        };

    public BeginEpochRequest FromWire(BeginQuorumEpochRequest.PartitionData request, int voterId) =>
        new(
            new ReplicaKey(new NodeId(request.LeaderId), Uuid.Zero),
            Addressee(voterId, request.VoterDirectoryId),
            0,
            new LeaderEpoch(request.LeaderEpoch)
        );

    public static BeginQuorumEpochResponse ToWire(BeginEpochResponse response) =>
        new()
        {
            Topics =
            [
                new()
                {
                    TopicName = TopicNames.Metadata,
                    Partitions =
                    [
                        new()
                        {
                            ErrorCode = response.Error,
                            LeaderId = response.Leader.Value,
                            LeaderEpoch = response.Epoch.Value,
                        },
                    ],
                },
            ],
        };

    public static BeginEpochResponse FromWire(BeginQuorumEpochResponse response, BeginEpochRequest request)
    {
        var answer = Only(response.ErrorCode, response.Topics.SelectMany(topic => topic.Partitions));
        return new(
            request.To,
            request.From,
            request.RequestId,
            answer.ErrorCode,
            new LeaderEpoch(answer.LeaderEpoch),
            new NodeId(answer.LeaderId)
        );
    }

    public EndQuorumEpochRequest ToWire(EndEpochRequest request) =>
        new()
        {
            ClusterId = clusterId,
            Topics =
            [
                new()
                {
                    TopicName = TopicNames.Metadata,
                    Partitions =
                    [
                        new()
                        {
                            LeaderId = request.From.Id.Value,
                            LeaderEpoch = request.Epoch.Value,
                            PreferredCandidates =
                            [
                                .. request.Successors.Select(successor => new EndQuorumEpochRequest.ReplicaInfo
                                {
                                    CandidateId = successor.Id.Value,
                                    CandidateDirectoryId = successor.DirectoryId,
                                }),
                            ],
                        },
                    ],
                },
            ],
            LeaderEndpoints = [.. listeners.Select(ToWire)],
        };

    public EndEpochRequest FromWire(EndQuorumEpochRequest.PartitionData request) =>
        new(
            new ReplicaKey(new NodeId(request.LeaderId), Uuid.Zero),
            self,
            0,
            new LeaderEpoch(request.LeaderEpoch),
            [
                .. request.PreferredCandidates.Select(candidate => new ReplicaKey(
                    new NodeId(candidate.CandidateId),
                    candidate.CandidateDirectoryId
                )),
                .. request.PreferredSuccessors.Select(successor => new ReplicaKey(new NodeId(successor), Uuid.Zero)),
            ]
        );

    public static EndQuorumEpochResponse ToWire(EndEpochResponse response) =>
        new()
        {
            Topics =
            [
                new()
                {
                    TopicName = TopicNames.Metadata,
                    Partitions =
                    [
                        new()
                        {
                            ErrorCode = response.Error,
                            LeaderId = response.Leader.Value,
                            LeaderEpoch = response.Epoch.Value,
                        },
                    ],
                },
            ],
        };

    public static EndEpochResponse FromWire(EndQuorumEpochResponse response, EndEpochRequest request)
    {
        var answer = Only(response.ErrorCode, response.Topics.SelectMany(topic => topic.Partitions));
        return new(
            request.To,
            request.From,
            request.RequestId,
            answer.ErrorCode,
            new LeaderEpoch(answer.LeaderEpoch),
            new NodeId(answer.LeaderId)
        );
    }

    public FetchRequest ToWire(RaftFetchRequest request, int bytesMax) =>
        new()
        {
            ClusterId = clusterId,
            ReplicaState = new() { ReplicaId = request.From.Id.Value },
            MaxWaitMs = FetchWaitMs,
            MaxBytes = bytesMax,
            Topics =
            [
                new()
                {
                    TopicId = Uuid.MetadataTopic,
                    Partitions =
                    [
                        new()
                        {
                            CurrentLeaderEpoch = request.Epoch.Value,
                            FetchOffset = request.End.Offset,
                            LastFetchedEpoch = EpochToWire(request.End),
                            ReplicaDirectoryId = request.From.DirectoryId,
                            HighWatermark = request.HighWatermark,
                            PartitionMaxBytes = bytesMax,
                        },
                    ],
                },
            ],
        };

    public RaftFetchRequest FromWire(FetchRequest.FetchPartition request, NodeId replica) =>
        new(
            new ReplicaKey(replica, request.ReplicaDirectoryId),
            self,
            0,
            new LeaderEpoch(request.CurrentLeaderEpoch),
            EndFromWire(request.FetchOffset, request.LastFetchedEpoch),
            request.HighWatermark
        );

    public static FetchResponse.PartitionData ToWire(RaftFetchResponse response, IByteRegion? records, long logStartOffset)
    {
        var data = new FetchResponse.PartitionData
        {
            ErrorCode = response.Error,
            HighWatermark = response.HighWatermark,
            LogStartOffset = logStartOffset,
            CurrentLeader = new() { LeaderId = response.Leader.Value, LeaderEpoch = response.Epoch.Value },
            Records = records is null ? RecordData.Empty : new RecordData(records),
        };
        if (response.Diverging is { } diverging)
            data.DivergingEpoch = new() { Epoch = EpochToWire(diverging), EndOffset = diverging.Offset };
        if (response.Snapshot is { } snapshot)
            data.SnapshotId = new() { Epoch = EpochToWire(snapshot), EndOffset = snapshot.Offset };
        return data;
    }

    /// <summary>
    /// Converts a Fetch response. Copies the batches, because their frame is released. Throws <see cref="InvalidDataException"/> if a batch
    /// is corrupt.
    /// </summary>
    public RaftFetchResponse FromWire(FetchResponse response, RaftFetchRequest request)
    {
        var answer = Only(response.ErrorCode, response.Responses.SelectMany(topic => topic.Partitions));
        var leader = answer.CurrentLeader ?? new();
        return new(
            request.To,
            request.From,
            request.RequestId,
            answer.ErrorCode,
            new LeaderEpoch(leader.LeaderEpoch),
            new NodeId(leader.LeaderId)
        )
        {
            HighWatermark = answer.HighWatermark,
            Diverging = answer.DivergingEpoch is { EndOffset: >= 0 } diverging ? EndFromWire(diverging.EndOffset, diverging.Epoch) : null,
            Snapshot = answer.SnapshotId is { EndOffset: >= 0 } snapshot ? EndFromWire(snapshot.EndOffset, snapshot.Epoch) : null,
            Batches = answer.Records.IsNull ? [] : QuorumBatches.Parse(answer.Records.Memory.ToArray(), format),
        };
    }

    /// <summary>Builds the FetchSnapshot request for one snapshot chunk (KIP-630).</summary>
    public FetchSnapshotRequest ToWire(ReplicaKey from, LeaderEpoch epoch, OffsetAndEpoch snapshot, long position, int bytesMax) =>
        new()
        {
            ClusterId = clusterId,
            ReplicaId = from.Id.Value,
            MaxBytes = bytesMax,
            Topics =
            [
                new()
                {
                    Name = TopicNames.Metadata,
                    Partitions =
                    [
                        new()
                        {
                            CurrentLeaderEpoch = epoch.Value,
                            SnapshotId = new() { EndOffset = snapshot.Offset, Epoch = EpochToWire(snapshot) },
                            Position = position,
                            ReplicaDirectoryId = from.DirectoryId,
                        },
                    ],
                },
            ],
        };

    /// <summary>Converts a FetchSnapshot response. Copies the bytes, because their frame is released.</summary>
    public static SnapshotChunk FromWire(FetchSnapshotResponse response)
    {
        var answer = Only(response.ErrorCode, response.Topics.SelectMany(topic => topic.Partitions));
        var leader = answer.CurrentLeader ?? new();
        return new(
            answer.ErrorCode,
            new LeaderEpoch(leader.LeaderEpoch),
            new NodeId(leader.LeaderId),
            EndFromWire(answer.SnapshotId?.EndOffset ?? 0, answer.SnapshotId?.Epoch ?? 0),
            answer.Size,
            answer.Position,
            answer.UnalignedRecords.IsNull ? default : answer.UnalignedRecords.Memory.ToArray()
        );
    }

    /// <summary>Extracts the metadata partition's result from a response. Throws if the request failed or the result is missing.</summary>
    private static TPartition Only<TPartition>(ErrorCode error, IEnumerable<TPartition> partitions)
        where TPartition : class =>
        error == ErrorCode.None && partitions.FirstOrDefault() is { } only
            ? only
            : throw new InvalidDataException($"The response has no part for the metadata log: {error}.");

    /// <summary>Returns the replica that a request addresses. Old request versions omit it, which means this replica.</summary>
    private ReplicaKey Addressee(int voterId, Uuid directoryId) => voterId < 0 ? self : new ReplicaKey(new NodeId(voterId), directoryId);

    /// <summary>Converts the last epoch of a log to its wire value. For an empty log, which has no epoch here, Kafka sends 0.</summary>
    private static int EpochToWire(OffsetAndEpoch end) => Math.Max(0, end.Epoch.Value);

    private static OffsetAndEpoch EndFromWire(long offset, int epoch) =>
        new(offset, offset == 0 ? LeaderEpoch.None : new LeaderEpoch(epoch));
}

/// <summary>The shared dependencies of the quorum API handlers: the local Raft replica, its wire format and the peer addresses.</summary>
public sealed record RaftEndpoint(RaftDriver Raft, RaftWire Wire, QuorumPeers Peers)
{
    /// <summary>Returns whether the local replica must not receive vote requests now.</summary>
    internal Func<bool> Abstains { get; init; } = () => false;

    /// <summary>
    /// Passes a request to the local replica and returns its response without long polling; null if the replica has stopped or abstains.
    /// </summary>
    public async ValueTask<TResponse?> AnswerAsync<TResponse>(RaftRequest request)
        where TResponse : RaftResponse =>
        request is RaftVoteRequest && Abstains() ? null : (TResponse?)(await Raft.HandleAsync(request, TimeSpan.Zero, 0))?.Response;

    /// <summary>The address of a leader on a listener, as a response lists it; empty without a leader or a known address.</summary>
    public List<Shared.QuorumEndpoint> EndpointsOf(NodeId leader, string listener)
    {
        if (leader == NodeId.None)
            return [];
        var address =
            leader == Raft.Self.Id && Wire.Listeners.Where(one => one.Listener == listener).ToList() is [var own]
                ? new PeerAddress(own.Host, own.Port)
                : Peers.AddressOf(leader, listener);
        return address is { } known
            ?
            [
                new()
                {
                    NodeId = leader.Value,
                    Host = known.Host,
                    Port = (ushort)known.Port,
                },
            ]
            : [];
    }
}
