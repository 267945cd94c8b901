using LogCluster.Core;
using LogCluster.Node.Coordination;
using LogCluster.Node.Partitions;
using LogCluster.Protocol;
using LogCluster.Records;
using LogCluster.Replication.InSync;
using LogCluster.Storage.Checkpoints;

namespace LogCluster.Node.Records;

/// <summary>Reads the committed records of any partition from inside the cluster. Thread-safe.</summary>
public sealed class InternalConsumer(PartitionTable partitions, LeaderRouter router)
{
    /// <summary>The first Fetch version with topic ids, which prevent reading from a recreated topic of the same name.</summary>
    private const short FetchVersion = 13;

    private const short ListOffsetsVersion = 9;

    /// <summary>Fetches committed batches from the partition leader, without retrying or waiting for new records.</summary>
    /// <param name="lastEpoch">The leader epoch of the record before the offset, if it is known. It shows a truncation (KIP-320).</param>
    public async Task<FetchedBatches> FetchAsync(TopicPartition source, Uuid topicId, long offset, LeaderEpoch lastEpoch, int bytesMax)
    {
        var fetched = await ReadAsync(source, topicId, offset, bytesMax);
        var mayDiverge =
            RecordBatchHeader.TryRead(fetched.Bytes, out var first) == BatchReadStatus.Complete
                ? first.LeaderEpoch != lastEpoch
                : fetched.Error == ErrorCode.OffsetOutOfRange;
        if (lastEpoch == LeaderEpoch.None || !mayDiverge)
            return fetched;
        if (await FindEndAsync(source, lastEpoch) is not { } end)
            return new(ErrorCode.NotLeaderOrFollower);
        return end.Offset >= 0 && end.Offset < offset ? new(ErrorCode.None) { Diverging = end } : fetched;
    }

    /// <summary>
    /// Returns the leader's high watermark, which covers everything committed before this call; null if no leader can provide it.
    /// </summary>
    public Task<long?> FindHighWatermarkAsync(TopicPartition source) =>
        router.CallAsync<long?>(
            source,
            async () =>
                partitions.Find(source.Topic, source.Partition) is { IsLeader: true } led
                    ? (await led.Reading.FindOffsetAsync(OffsetQuery.Latest, readCommitted: false, forReplica: false)).Found?.Offset
                    : null,
            async leader =>
            {
                var wanted = new ListOffsetsRequest.ListOffsetsPartition
                {
                    PartitionIndex = source.Partition,
                    Timestamp = OffsetQuery.Latest,
                };
                var request = new ListOffsetsRequest
                {
                    ReplicaId = NodeId.None.Value,
                    Topics = [new() { Name = source.Topic, Partitions = [wanted] }],
                };
                using var response = await router.SendAsync(leader, request, ListOffsetsVersion);
                return response.Body.Topics is [{ Partitions: [{ ErrorCode: ErrorCode.None } end] }] ? end.Offset : null;
            },
            unreachable: null
        );

    /// <summary>Returns whether this node leads the partition without a leader lease from its followers.</summary>
    internal bool LeadsWithoutLease(TopicPartition source) =>
        partitions.Find(source.Topic, source.Partition) is { IsLeader: true, HasLeaderLease: false };

    /// <summary>Queries the partition leader for a leader epoch's end offset; null if the leader does not respond.</summary>
    private Task<OffsetAndEpoch?> FindEndAsync(TopicPartition source, LeaderEpoch epoch) =>
        router.CallAsync(
            source,
            () => Task.FromResult(partitions.Find(source.Topic, source.Partition)?.Reading.EndOfEpoch(epoch)),
            async leader =>
            {
                var request = new OffsetForLeaderEpochRequest
                {
                    ReplicaId = NodeId.None.Value,
                    Topics =
                    [
                        new() { Topic = source.Topic, Partitions = [new() { Partition = source.Partition, LeaderEpoch = epoch.Value }] },
                    ],
                };
                using var response = await router.SendAsync(leader, request, version: 4);
                return response.Body.Topics is [{ Partitions: [{ ErrorCode: ErrorCode.None } end] }]
                    ? new OffsetAndEpoch(end.EndOffset, new(end.LeaderEpoch))
                    : null;
            },
            unreachable: null
        );

    private Task<FetchedBatches> ReadAsync(TopicPartition source, Uuid topicId, long offset, int bytesMax)
    {
        return router.CallAsync(source, () => Task.FromResult(ReadHere()), AskAsync, new FetchedBatches(ErrorCode.NotLeaderOrFollower));

        FetchedBatches ReadHere()
        {
            if (partitions.Find(topicId, source.Partition) is not { } partition)
                return new(ErrorCode.UnknownTopicId);
            var read = partition.Reading.Read(offset, LeaderEpoch.None, bytesMax, minOneBatch: true, true);
            using var slice = read.Slice;
            var bytes = new byte[read.LengthBytes];
            slice?.CopyTo(0, bytes);
            return new(
                read.IsPending ? ErrorCode.None : read.Error,
                partition.Log.LogStartOffset,
                bytes,
                read.AbortedTransactions?.Select(one => (one.ProducerId, one.FirstOffset))
            )
            {
                Mark = read.Mark,
            };
        }

        async Task<FetchedBatches> AskAsync(NodeId leader)
        {
            var request = new FetchRequest
            {
                IsolationLevel = 1,
                WantsMarks = true,
                MaxBytes = bytesMax,
                Topics =
                [
                    new()
                    {
                        TopicId = topicId,
                        Partitions =
                        [
                            new()
                            {
                                Partition = source.Partition,
                                FetchOffset = offset,
                                PartitionMaxBytes = bytesMax,
                            },
                        ],
                    },
                ],
            };
            using var response = await router.SendAsync(leader, request, FetchVersion);
            return response.Body.Responses is [{ Partitions: [var answer] }]
                ? new(
                    answer.ErrorCode,
                    answer.LogStartOffset,
                    answer.Records.IsNull ? [] : answer.Records.Memory.ToArray(),
                    answer.AbortedTransactions?.Select(one => (one.ProducerId, one.FirstOffset))
                )
                {
                    Mark = CompactionMark.FromWire(answer.MarkEndOffset, answer.MarkId),
                }
                : new(response.Body.ErrorCode);
        }
    }
}

/// <summary>The result of a read_committed fetch of one partition.</summary>
public sealed record FetchedBatches(
    ErrorCode Error,
    long LogStartOffset = -1,
    byte[]? Bytes = null,
    IEnumerable<(long ProducerId, long FirstOffset)>? Aborted = null
)
{
    /// <summary>
    /// The offset and epoch from which a truncated log diverges from what the reader has seen. If it is set, no batches are returned.
    /// </summary>
    public OffsetAndEpoch? Diverging { get; init; }

    /// <inheritdoc cref="PartitionRead.Mark"/>
    public CompactionMark? Mark { get; init; }
}
