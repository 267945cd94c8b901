using LogCluster.Coordinators.ShareStates;
using LogCluster.Core;
using LogCluster.Metadata.Controllers;
using LogCluster.Node.Coordination;
using LogCluster.Protocol;

namespace LogCluster.DeliveryEngine.Queues;

/// <summary>Routes share state requests to a key's coordinator, on a LogCluster or Kafka broker. Thread-safe.</summary>
public sealed class ShareStateRouter(ShareCoordinator local, LeaderRouter router, TimeProvider time) : IShareStates
{
    private const ErrorCode Unreachable = ErrorCode.CoordinatorNotAvailable;

    /// <summary>
    /// The timeout for initializing states. A cluster's first group creates the state topic, whose leaders need time to start.
    /// </summary>
    private static readonly TimeSpan InitializeTimeout = TimeSpan.FromSeconds(2);
    private static readonly TimeSpan FirstPause = TimeSpan.FromMilliseconds(20);

    public Task<ErrorCode> InitializeAsync(ShareKey key, int stateEpoch, long startOffset) =>
        ReplaceAsync(key, stateEpoch, startOffset, ShareState.NoOffset);

    public Task<ErrorCode> SkipAsync(ShareKey key, int stateEpoch, long offset) =>
        ReplaceAsync(key, stateEpoch, ShareState.NoOffset, offset);

    private async Task<ErrorCode> ReplaceAsync(ShareKey key, int stateEpoch, long startOffset, long skippedOffset)
    {
        var error = Unreachable;
        var startedAt = time.GetTimestamp();
        await router.RetryAsync(FirstPause, InitializeTimeout / 4, async () =>
        {
            error = await TryReplaceAsync(key, stateEpoch, startOffset, skippedOffset);
            return !error.IsRetriable() || time.GetElapsedTime(startedAt) > InitializeTimeout;
        });
        return error;
    }

    private Task<ErrorCode> TryReplaceAsync(ShareKey key, int stateEpoch, long startOffset, long skippedOffset) =>
        router.CallAsync(
            ShardOf(key),
            () =>
                skippedOffset >= 0 ? local.SkipAsync(key, stateEpoch, skippedOffset) : local.InitializeAsync(key, stateEpoch, startOffset),
            async leader =>
            {
                var request = new InitializeShareGroupStateRequest
                {
                    GroupId = key.GroupId,
                    Topics =
                    [
                        new()
                        {
                            TopicId = key.Partition.TopicId,
                            Partitions =
                            [
                                new()
                                {
                                    Partition = key.Partition.Partition,
                                    StateEpoch = stateEpoch,
                                    StartOffset = startOffset,
                                    SkippedOffset = skippedOffset,
                                },
                            ],
                        },
                    ],
                };
                using var response = await router.SendAsync(leader, request, version: 0);
                return response.Body.Results[0].Partitions[0].ErrorCode;
            },
            Unreachable
        );

    public Task<(ErrorCode Error, ShareState State)> ReadAsync(ShareKey key, int leaderEpoch) =>
        router.CallAsync(
            ShardOf(key),
            () => local.ReadAsync(key, leaderEpoch),
            async leader =>
            {
                var request = new ReadShareGroupStateRequest
                {
                    GroupId = key.GroupId,
                    Topics =
                    [
                        new()
                        {
                            TopicId = key.Partition.TopicId,
                            Partitions = [new() { Partition = key.Partition.Partition, LeaderEpoch = leaderEpoch }],
                        },
                    ],
                };
                using var response = await router.SendAsync(leader, request, version: 0);
                var result = response.Body.Results[0].Partitions[0];
                return (
                    result.ErrorCode,
                    new ShareState(result.StateEpoch, leaderEpoch, result.StartOffset, -1)
                    {
                        Notes = VersionPrefix.Decode<QueueNotes>(result.Notes.ToArray()),
                        Ranges = result.StateBatches.ConvertAll(StateRange.From),
                    }
                );
            },
            (Unreachable, ShareState.None)
        );

    public Task<ErrorCode> WriteAsync(ShareKey key, ShareState change) =>
        router.CallAsync(
            ShardOf(key),
            () => local.WriteAsync(key, change),
            async leader =>
            {
                var request = new WriteShareGroupStateRequest
                {
                    GroupId = key.GroupId,
                    Topics = [new() { TopicId = key.Partition.TopicId, Partitions = [DataOf(key, change)] }],
                };
                using var response = await router.SendAsync(leader, request, version: 1);
                return response.Body.Results[0].Partitions[0].ErrorCode;
            },
            Unreachable
        );

    public Task<(ErrorCode Error, ShareState State)> SummarizeAsync(ShareKey key, bool wantsOutline = false) =>
        router.CallAsync(
            ShardOf(key),
            () => local.SummarizeAsync(key, wantsOutline),
            async leader =>
            {
                var request = new ReadShareGroupStateSummaryRequest
                {
                    WantsOutlines = wantsOutline,
                    GroupId = key.GroupId,
                    Topics = [new() { TopicId = key.Partition.TopicId, Partitions = [new() { Partition = key.Partition.Partition }] }],
                };
                using var response = await router.SendAsync(leader, request, version: 1);
                var result = response.Body.Results[0].Partitions[0];
                return (
                    result.ErrorCode,
                    new ShareState(result.StateEpoch, result.LeaderEpoch, result.StartOffset, result.DeliveryCompleteCount)
                    {
                        Notes = VersionPrefix.Decode<QueueNotes>(result.Notes.ToArray()),
                    }
                );
            },
            (ShardOf(key) is null ? ErrorCode.None : Unreachable, ShareState.None)
        );

    public Task<ErrorCode> DeleteAsync(ShareKey key) =>
        router.CallAsync(
            ShardOf(key),
            () => local.DeleteAsync(key),
            async leader =>
            {
                var request = new DeleteShareGroupStateRequest
                {
                    GroupId = key.GroupId,
                    Topics = [new() { TopicId = key.Partition.TopicId, Partitions = [new() { Partition = key.Partition.Partition }] }],
                };
                using var response = await router.SendAsync(leader, request, version: 0);
                return response.Body.Results[0].Partitions[0].ErrorCode;
            },
            ShardOf(key) is null ? ErrorCode.None : Unreachable
        );

    private TopicPartition? ShardOf(ShareKey key) => router.ShardOf(SystemTopic.ShareState, key.ToString());

    private static WriteShareGroupStateRequest.PartitionData DataOf(ShareKey key, ShareState change) =>
        new()
        {
            Partition = key.Partition.Partition,
            StateEpoch = change.StateEpoch,
            LeaderEpoch = change.LeaderEpoch,
            StartOffset = change.StartOffset,
            DeliveryCompleteCount = change.DoneCount,
            Notes = VersionPrefix.Encode(change.Notes),
            StateBatches = [.. change.Ranges.Select(range => range.ToBatch())],
        };
}
