using LogCluster.Core;
using LogCluster.Core.Wire;
using LogCluster.Replication.Voters;

namespace LogCluster.Replication.Quorum;

/// <summary>Encodes Raft requests and sends them to other replicas. Thread-safe.</summary>
public interface IRaftTransport
{
    /// <summary>
    /// Sends a request and returns its response, batches of a fetch included. A request to <see cref="ReplicaKey.None"/> goes to any node
    /// that may know the leader. Throws <see cref="IOException"/> when no valid response comes in time.
    /// </summary>
    Task<RaftResponse> SendAsync(RaftRequest request);

    /// <summary>
    /// Asks the leader for the part of a snapshot that begins at <paramref name="position"/>, about <paramref name="bytesMax"/> of it
    /// (FetchSnapshot, KIP-630). Throws <see cref="IOException"/> when no valid response comes in time.
    /// </summary>
    Task<SnapshotChunk> FetchSnapshotAsync(NodeId leader, LeaderEpoch epoch, OffsetAndEpoch snapshot, long position, int bytesMax);
}

/// <summary>The response to another replica's request.</summary>
/// <param name="Records">The batches for a fetch, which the receiver must dispose; null when there are none.</param>
public sealed record RaftReply(RaftResponse Response, IByteRegion? Records);
