using LogCluster.Core;
using LogCluster.Node.Coordination;
using LogCluster.Node.Partitions;
using LogCluster.Protocol;

namespace LogCluster.Messaging.Shipping;

/// <summary>Reads the committed records of any partition from inside the cluster. Thread-safe.</summary>
public sealed class InternalConsumer(PartitionTable partitions, LeaderRouter router)
{
    /// <summary>The first version with topic ids, so a new topic of the same name gives nothing.</summary>
    private const short FetchVersion = 13;

    /// <summary>Makes one attempt, and does not wait for records.</summary>
    public Task<FetchedBatches> FetchAsync(TopicPartition source, Uuid topicId, long offset, int bytesMax)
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
                read.Error,
                partition.Log.LogStartOffset,
                bytes,
                read.AbortedTransactions?.Select(one => (one.ProducerId, one.FirstOffset))
            );
        }

        async Task<FetchedBatches> AskAsync(NodeId leader)
        {
            var request = new FetchRequest
            {
                IsolationLevel = 1,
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
);
