using LogCluster.Core;
using LogCluster.Core.Wire;
using LogCluster.KafkaApi.Requests;
using LogCluster.Metadata.Controllers;
using LogCluster.Node.Quorum;
using LogCluster.Protocol;
using LogCluster.Replication.Quorum;
using LogCluster.Replication.Voters;

namespace LogCluster.KafkaApi.Cluster;

/// <summary>
/// Handles Fetch 4-18 on a controller listener: serves the metadata log to voters, observers and other readers (KIP-595). Waits for new
/// records until the timeout. Fetch sessions are unsupported, so every response is a full response.
/// </summary>
public sealed class QuorumFetchHandler(RaftEndpoint quorum) : ApiHandler<FetchRequest, FetchResponse>
{
    private const short LeaderVersion = 12;
    private const short TopicIdVersion = 13;
    private const short ReplicaStateVersion = 15;
    private const short NodeEndpointsVersion = 16;

    /// <summary>
    /// The maximum fetch wait, far above what replicas request. Longer waits would accumulate fetches from disconnected clients.
    /// </summary>
    private const int WaitMsMax = 10_000;

    public override bool IsPipelined => true;

    protected override Admission Authorize(FetchRequest request, RequestContext context) =>
        RequireNode(context, fault =>
            new()
            {
                ErrorCode = fault.Code,
                Responses = context.Version < TopicIdVersion ? request.Topics.ConvertAll(topic => Reject(topic, fault)) : [],
            }
        );

    /// <summary>Sets an error on each partition of a topic, because the oldest versions have no top-level error.</summary>
    private static FetchResponse.FetchableTopicResponse Reject(FetchRequest.FetchTopic topic, Fault fault) =>
        new()
        {
            Topic = topic.Topic,
            Partitions = topic.Partitions.ConvertAll(partition => new FetchResponse.PartitionData
            {
                PartitionIndex = partition.Partition,
                ErrorCode = fault.Code,
                HighWatermark = -1,
                Records = RecordData.Empty,
            }),
        };

    protected override async ValueTask<FetchResponse?> HandleAsync(FetchRequest request, RequestContext context)
    {
        if (!quorum.Wire.IsOurs(request.ClusterId))
            return new FetchResponse { ErrorCode = ErrorCode.InconsistentClusterId };
        if (request.Topics is not [{ Partitions: [{ Partition: 0 } asked] } topic] || !IsMetadata(topic, context.Version))
            return new FetchResponse { ErrorCode = ErrorCode.InvalidRequest };
        var replica = new NodeId(
            context.Version >= ReplicaStateVersion ? request.ReplicaState?.ReplicaId ?? NodeId.None.Value : request.ReplicaId
        );
        var bytesMax = Math.Min(request.MaxBytes, Math.Max(asked.PartitionMaxBytes, 1));
        var wait = TimeSpan.FromMilliseconds(Math.Clamp(request.MaxWaitMs, 0, WaitMsMax));
        if (await quorum.Raft.HandleAsync(quorum.Wire.FromWire(asked, replica), wait, bytesMax) is not { } answer)
            return new FetchResponse { ErrorCode = ErrorCode.BrokerNotAvailable };
        var raft = (RaftFetchResponse)answer.Response;
        var partition = RaftWire.ToWire(raft, answer.Records, quorum.Raft.LogStartOffset);
        if (context.Version < LeaderVersion)
            Downgrade(partition);
        var response = new FetchResponse
        {
            Responses =
            [
                new()
                {
                    Topic = context.Version >= TopicIdVersion ? "" : TopicNames.Metadata,
                    TopicId = context.Version >= TopicIdVersion ? Uuid.MetadataTopic : Uuid.Zero,
                    Partitions = [partition],
                },
            ],
        };
        if (context.Version >= NodeEndpointsVersion && quorum.EndpointsOf(raft.Leader, context.Connection.Listener) is [var leader])
            response.NodeEndpoints.Add(
                new()
                {
                    NodeId = leader.NodeId,
                    Host = leader.Host,
                    Port = leader.Port,
                }
            );
        return response;
    }

    /// <summary>
    /// Adapts a partition response for an old client. Removes the leader hint, and reports a divergence or snapshot as OFFSET_OUT_OF_RANGE.
    /// </summary>
    private static void Downgrade(FetchResponse.PartitionData partition)
    {
        if (partition.DivergingEpoch is { EndOffset: >= 0 } || partition.SnapshotId is { EndOffset: >= 0 })
            partition.ErrorCode = ErrorCode.OffsetOutOfRange;
        (partition.CurrentLeader, partition.DivergingEpoch, partition.SnapshotId) = (new(), new(), new());
    }

    private static bool IsMetadata(FetchRequest.FetchTopic topic, short version) =>
        version >= TopicIdVersion ? topic.TopicId == Uuid.MetadataTopic : topic.Topic == TopicNames.Metadata;
}

/// <summary>
/// Handles FetchSnapshot 0-1 (KIP-630, KIP-853): returns a chunk of a metadata snapshot, on the leader only. Chunks need not align with
/// batches. The response identifies the leader, including its address from version 1.
/// </summary>
public sealed class FetchSnapshotHandler(RaftEndpoint quorum) : ApiHandler<FetchSnapshotRequest, FetchSnapshotResponse>
{
    private const short NodeEndpointsVersion = 1;

    /// <summary>The maximum snapshot chunk size in bytes, regardless of the requested size.</summary>
    private static int BytesMax => Knob.Of(8 << 20, min: 256);

    protected override Admission Authorize(FetchSnapshotRequest request, RequestContext context) =>
        RequireNode(context, fault => new() { ErrorCode = fault.Code });

    protected override ValueTask<FetchSnapshotResponse?> HandleAsync(FetchSnapshotRequest request, RequestContext context)
    {
        if (!quorum.Wire.IsOurs(request.ClusterId))
            return new(new FetchSnapshotResponse { ErrorCode = ErrorCode.InconsistentClusterId });
        if (request.Topics is not [{ Partitions: [var partition] } topic])
            return new(new FetchSnapshotResponse { ErrorCode = ErrorCode.InvalidRequest });
        if (topic.Name != TopicNames.Metadata || partition.Partition != 0)
            return new(Answer(topic.Name, new() { Index = partition.Partition, ErrorCode = ErrorCode.UnknownTopicOrPartition }));
        var snapshot = new OffsetAndEpoch(partition.SnapshotId.EndOffset, new LeaderEpoch(partition.SnapshotId.Epoch));
        var from = new ReplicaKey(new NodeId(request.ReplicaId), partition.ReplicaDirectoryId);
        var bytesMax = Math.Clamp(request.MaxBytes, 0, BytesMax);
        if (
            quorum.Raft.SnapshotTransfers.Read(from, new LeaderEpoch(partition.CurrentLeaderEpoch), snapshot, partition.Position, bytesMax)
            is not { } chunk
        )
            return new(new FetchSnapshotResponse { ErrorCode = ErrorCode.BrokerNotAvailable });
        var response = Answer(
            topic.Name,
            new()
            {
                ErrorCode = chunk.Error,
                SnapshotId = new() { EndOffset = snapshot.Offset, Epoch = snapshot.Epoch.Value },
                CurrentLeader = new() { LeaderId = chunk.Leader.Value, LeaderEpoch = chunk.Epoch.Value },
                Size = chunk.SizeBytes,
                Position = chunk.Position,
                UnalignedRecords = chunk.Bytes,
            }
        );
        if (context.Version >= NodeEndpointsVersion)
            response.NodeEndpoints = quorum.EndpointsOf(chunk.Leader, context.Connection.Listener);
        return new(response);
    }

    private static FetchSnapshotResponse Answer(string topic, FetchSnapshotResponse.PartitionSnapshot partition) =>
        new() { Topics = [new() { Name = topic, Partitions = [partition] }] };
}
