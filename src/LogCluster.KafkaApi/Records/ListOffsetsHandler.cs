using LogCluster.Core;
using LogCluster.Core.Security;
using LogCluster.KafkaApi.Requests;
using LogCluster.Node.Groups;
using LogCluster.Node.Records;
using LogCluster.Protocol;
using LogCluster.Replication.InSync;

namespace LogCluster.KafkaApi.Records;

/// <summary>
/// ListOffsets 1-11: finds an offset by timestamp or by a special value: -1 latest (for read_committed the last stable offset), -2 and -4
/// earliest, -3 largest timestamp (7+). There is no tiered storage, so -5 and -6 (9+, 11+) return -1. Only the leader answers. Replicas see
/// its whole log. A new leader that does not know its high watermark yet returns an error (KIP-207).
/// </summary>
public sealed class ListOffsetsHandler(PartitionFinder finder) : ApiHandler<ListOffsetsRequest, ListOffsetsResponse>
{
    private const int ConsumerReplicaId = -1;

    /// <summary>Tools use this id to read the whole log of any replica.</summary>
    private const int DebuggingReplicaId = -2;

    /// <summary>The first version with OFFSET_NOT_AVAILABLE.</summary>
    private const short OffsetNotAvailableVersion = 5;

    /// <summary>The first version with the leader epoch of the result (KIP-320).</summary>
    private const short LeaderEpochVersion = 4;

    /// <summary>Only nodes see beyond the high watermark. Others are not refused, because some clients leave the replica id at 0.</summary>
    protected override Admission Authorize(ListOffsetsRequest request, RequestContext context)
    {
        if (request.ReplicaId != ConsumerReplicaId && !context.Access.IsNode)
            request.ReplicaId = ConsumerReplicaId;
        // A search for the first record may read thousands of batches.
        foreach (
            var partition in request
                .Topics.SelectMany(topic => topic.Partitions)
                .Where(partition => partition.FromOffset >= 0 && !context.Access.IsNode)
        )
            partition.FromOffset = -1;
        return Split(
            request.Topics,
            topic => context.Access.Check(AclOperation.Describe, Resource.Topic(topic.Name)),
            (response, topic, fault) =>
                response.Topics.Add(
                    new()
                    {
                        Name = topic.Name,
                        Partitions = topic.Partitions.ConvertAll(partition => new ListOffsetsResponse.ListOffsetsPartitionResponse
                        {
                            PartitionIndex = partition.PartitionIndex,
                            ErrorCode = fault.Code,
                        }),
                    }
                )
        );
    }

    protected override ValueTask<ListOffsetsResponse?> HandleAsync(ListOffsetsRequest request, RequestContext context)
    {
        var response = new ListOffsetsResponse();
        var search = new FirstRecordSearch();
        foreach (var topic in request.Topics)
        {
            response.Topics.Add(
                new()
                {
                    Name = topic.Name,
                    Partitions = [.. topic.Partitions.Select(partition => Find(request, topic.Name, partition, context.Version, search))],
                }
            );
        }

        return new(response);
    }

    private ListOffsetsResponse.ListOffsetsPartitionResponse Find(
        ListOffsetsRequest request,
        string topic,
        ListOffsetsRequest.ListOffsetsPartition wanted,
        short version,
        FirstRecordSearch search
    )
    {
        var response = new ListOffsetsResponse.ListOffsetsPartitionResponse { PartitionIndex = wanted.PartitionIndex };
        var partition = finder.Find(TopicKey.Named(topic), wanted.PartitionIndex);
        if (partition is null)
        {
            response.ErrorCode = finder.WhyMissing(TopicKey.Named(topic), wanted.PartitionIndex);
            return response;
        }

        response.ErrorCode = partition.Reading.Check(
            new LeaderEpoch(wanted.CurrentLeaderEpoch),
            alsoFollower: request.ReplicaId == DebuggingReplicaId
        );
        if (response.ErrorCode == ErrorCode.None && !OffsetQuery.IsKnown(wanted.Timestamp, version))
            response.ErrorCode = ErrorCode.UnsupportedVersion;
        if (response.ErrorCode != ErrorCode.None)
            return response;
        if (request.WantsRemovals && partition.Log.LastRemoval is { } last)
            response.LastRemoval = new()
            {
                Cause = (sbyte)last.Cause,
                FromOffset = last.FromOffset,
                EndOffset = last.EndOffset,
                Timestamp = last.WallClockMs,
            };
        if (wanted.FromOffset >= 0)
        {
            (response.Offset, response.Timestamp) = search.Find(partition, wanted.FromOffset);
            return response;
        }

        try
        {
            var readCommitted = request.IsolationLevel == 1;
            response.ErrorCode = partition.Reading.FindOffset(
                wanted.Timestamp,
                readCommitted,
                request.ReplicaId != ConsumerReplicaId,
                out var place
            );
            if (response.ErrorCode == ErrorCode.OffsetNotAvailable && version < OffsetNotAvailableVersion)
                response.ErrorCode = ErrorCode.LeaderNotAvailable;
            if (place is not { } found)
                return response;
            (response.Offset, response.Timestamp) = (found.Offset, found.TimestampMs);
            if (version >= LeaderEpochVersion)
                response.LeaderEpoch = found.LeaderEpoch.Value;
        }
        catch (IOException)
        {
            response.ErrorCode = ErrorCode.KafkaStorageError;
        }

        return response;
    }
}

/// <summary>
/// OffsetForLeaderEpoch 2-4 (KIP-101, KIP-320): the end offset of an epoch in the leader's log. Followers and consumers use it to find
/// where their records diverge.
/// </summary>
public sealed class OffsetForLeaderEpochHandler(PartitionFinder finder)
    : ApiHandler<OffsetForLeaderEpochRequest, OffsetForLeaderEpochResponse>
{
    protected override Admission Authorize(OffsetForLeaderEpochRequest request, RequestContext context) =>
        context.Access.IsNode
            ? Allowed
            : Split(
                request.Topics,
                topic => context.Access.Check(AclOperation.Describe, Resource.Topic(topic.Topic)),
                (response, topic, fault) =>
                    response.Topics.Add(
                        new()
                        {
                            Topic = topic.Topic,
                            Partitions = topic.Partitions.ConvertAll(partition => new OffsetForLeaderEpochResponse.EpochEndOffset
                            {
                                Partition = partition.Partition,
                                ErrorCode = fault.Code,
                            }),
                        }
                    )
            );

    protected override ValueTask<OffsetForLeaderEpochResponse?> HandleAsync(OffsetForLeaderEpochRequest request, RequestContext context)
    {
        var response = new OffsetForLeaderEpochResponse();
        foreach (var topic in request.Topics)
            response.Topics.Add(
                new() { Topic = topic.Topic, Partitions = [.. topic.Partitions.Select(partition => Find(topic.Topic, partition))] }
            );
        return new(response);
    }

    private OffsetForLeaderEpochResponse.EpochEndOffset Find(string topic, OffsetForLeaderEpochRequest.OffsetForLeaderPartition wanted)
    {
        var result = new OffsetForLeaderEpochResponse.EpochEndOffset { Partition = wanted.Partition };
        var partition = finder.Find(TopicKey.Named(topic), wanted.Partition);
        result.ErrorCode = partition is null
            ? finder.WhyMissing(TopicKey.Named(topic), wanted.Partition)
            : partition.Reading.CheckLeader(new LeaderEpoch(wanted.CurrentLeaderEpoch));
        if (result.ErrorCode != ErrorCode.None)
            return result;
        var end = partition!.Reading.EndOfEpoch(new LeaderEpoch(wanted.LeaderEpoch));
        (result.EndOffset, result.LeaderEpoch) = (end.Offset, end.Epoch.Value);
        return result;
    }
}
