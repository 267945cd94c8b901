using LogCluster.Core;
using LogCluster.Core.Security;
using LogCluster.KafkaApi.Requests;
using LogCluster.Metadata.Configuration;
using LogCluster.Node.Authorization;
using LogCluster.Node.Groups;
using LogCluster.Node.Quotas;
using LogCluster.Node.Records;
using LogCluster.Node.Settings;
using LogCluster.Protocol;
using LogCluster.Replication.InSync;
using LogCluster.Storage;

namespace LogCluster.KafkaApi.Records;

/// <summary>
/// Handles ListOffsets 1-11 on the leader: finds an offset by timestamp or special value. The special values are -1 latest (last stable
/// offset for read_committed), -2 earliest, and -3 maximum timestamp (v7+). Tiered storage adds -4 earliest local (v8+), -5 latest tiered
/// (v9+), and -6 earliest pending upload (v11+). Replicas see the whole log. A new leader returns an error until it knows its high
/// watermark (KIP-207). Slow remote searches return REQUEST_TIMED_OUT (KIP-1075), and remote downloads count against the fetch quota.
/// </summary>
public sealed class ListOffsetsHandler(PartitionFinder finder, ClientQuotas quotas, LiveConfig config, TimeProvider time)
    : ApiHandler<ListOffsetsRequest, ListOffsetsResponse>
{
    private const int ConsumerReplicaId = -1;

    /// <summary>Tools use this id to read the whole log of any replica.</summary>
    private const int DebuggingReplicaId = -2;

    /// <summary>The first version with OFFSET_NOT_AVAILABLE.</summary>
    private const short OffsetNotAvailableVersion = 5;

    /// <summary>The first version with the leader epoch of the result (KIP-320).</summary>
    private const short LeaderEpochVersion = 4;

    /// <summary>
    /// Authorizes the request, and accepts a replica id only from nodes. Other callers count as consumers, because some clients leave the
    /// replica id at 0.
    /// </summary>
    protected override Admission Authorize(ListOffsetsRequest request, RequestContext context)
    {
        if (request.ReplicaId != ConsumerReplicaId && !context.Access.IsNode)
            request.ReplicaId = ConsumerReplicaId;
        request.WantsResets &= context.Access.IsNode;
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

    protected override async ValueTask<ListOffsetsResponse?> HandleAsync(ListOffsetsRequest request, RequestContext context)
    {
        var response = new ListOffsetsResponse();
        var search = new Search(new(), new(time), IsOfNode: NodeClientIds.Contains(context.ClientId), time.MonotonicMs());
        var node = config.Current;
        var timeout = request.TimeoutMs > 0 ? TimeSpan.FromMilliseconds(request.TimeoutMs) : node.RemoteListOffsetsRequestTimeout;
        using var deadline = node.RemoteLogStorageSystemEnable ? new CancellationTokenSource(NodeConfig.ForTimer(timeout), time) : null;

        // The searches in the bucket run side by side.
        var searches = request.Topics.ConvertAll(topic =>
            topic.Partitions.ConvertAll(partition => FindAsync(request, topic.Name, partition, context, search, deadline?.Token ?? default))
        );
        foreach (var (topic, found) in request.Topics.Zip(searches))
            response.Topics.Add(new() { Name = topic.Name, Partitions = [.. await Task.WhenAll(found)] });
        return response;
    }

    private LookupClient ClientOf(RequestContext context)
    {
        // A gateway cannot see the downloads of a lookup, so the leader charges them.
        var client = context.Client with { IsPaid = false };
        return new(client.Caller.Principal, () => quotas.IsOverFetchQuota(client), bytes => quotas.ChargeFetched(client, bytes));
    }

    private async Task<ListOffsetsResponse.ListOffsetsPartitionResponse> FindAsync(
        ListOffsetsRequest request,
        string topic,
        ListOffsetsRequest.ListOffsetsPartition wanted,
        RequestContext context,
        Search search,
        CancellationToken deadline
    )
    {
        var version = context.Version;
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
        if (request.WantsUnreadable)
            response.UnreadableEndOffset = partition.Log.UnreadableEndOffset;
        if (request.WantsResets)
            response.Resets = ResetLookups.Of(partition, wanted.WantsLookups, search.MonotonicMs);
        if (wanted.FromOffset >= 0)
        {
            if (wanted.UpToOffset >= 0)
                response.RecordCount = search.Counter.CountWithDeleted(partition, wanted.FromOffset, wanted.UpToOffset);
            else
                (response.Offset, response.Timestamp) = search.FirstRecords.Find(partition, wanted.FromOffset);
            return response;
        }

        try
        {
            var readCommitted = request.IsolationLevel == 1;
            if (request.IncludesUncommitted)
                response.StalledHighWatermark = partition.Reading.StalledHighWatermark;
            (response.ErrorCode, var place) = await partition.Reading.FindOffsetAsync(
                wanted.Timestamp,
                readCommitted,
                forReplica: request.ReplicaId != ConsumerReplicaId || response.StalledHighWatermark >= 0,
                deadline.CanBeCanceled ? ClientOf(context) : null,
                deadline
            );
            if (response.ErrorCode == ErrorCode.OffsetNotAvailable && version < OffsetNotAvailableVersion)
                response.ErrorCode = ErrorCode.LeaderNotAvailable;
            if (place is not { } found)
                return response;
            (response.Offset, response.Timestamp) = (found.Offset, found.TimestampMs);
            if (wanted.Timestamp is OffsetQuery.Earliest or OffsetQuery.Latest && !search.IsOfNode)
                ResetLookups.OnLookup(partition, context.Client, found.Offset, search.MonotonicMs);
            if (version >= LeaderEpochVersion)
                response.LeaderEpoch = found.LeaderEpoch.Value;
            // An offset and the epoch of the record before it identify all earlier records (KIP-101). The leader's own epoch may have none.
            if (response.StalledHighWatermark >= 0 && found.Offset > response.StalledHighWatermark)
                response.LeaderEpoch = partition.Log.LeaderEpochs.EpochAt(found.Offset - 1).Value;
        }
        catch (IOException)
        {
            response.ErrorCode = ErrorCode.KafkaStorageError;
        }
        catch (OperationCanceledException) when (deadline.IsCancellationRequested)
        {
            response.ErrorCode = ErrorCode.RequestTimedOut;
        }

        return response;
    }

    /// <summary>The state that all partitions of a request share.</summary>
    private sealed record Search(FirstRecordSearch FirstRecords, RecordCounter Counter, bool IsOfNode, long MonotonicMs);
}

/// <summary>
/// Handles OffsetForLeaderEpoch 2-4 (KIP-101, KIP-320): returns the end offset of an epoch in the leader's log. Followers and consumers use
/// it to find where their records diverge.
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
                new()
                {
                    Topic = topic.Topic,
                    Partitions = [.. topic.Partitions.Select(partition => Find(topic.Topic, partition, request.ReplicaId >= 0))],
                }
            );
        return new(response);
    }

    private OffsetForLeaderEpochResponse.EpochEndOffset Find(
        string topic,
        OffsetForLeaderEpochRequest.OffsetForLeaderPartition wanted,
        bool isReplica
    )
    {
        var result = new OffsetForLeaderEpochResponse.EpochEndOffset { Partition = wanted.Partition };
        var partition = finder.Find(TopicKey.Named(topic), wanted.Partition);
        result.ErrorCode =
            partition is null ? finder.WhyMissing(TopicKey.Named(topic), wanted.Partition)
            // A partly restored log would seem truncated.
            : partition.Settings.IsHidden && !isReplica ? ErrorCode.NotLeaderOrFollower
            : partition.Reading.CheckLeader(new LeaderEpoch(wanted.CurrentLeaderEpoch));
        if (result.ErrorCode != ErrorCode.None)
            return result;
        var end = partition!.Reading.EndOfEpoch(new LeaderEpoch(wanted.LeaderEpoch));
        (result.EndOffset, result.LeaderEpoch) = (end.Offset, end.Epoch.Value);
        return result;
    }
}
