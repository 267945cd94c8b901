using LogCluster.Core;
using LogCluster.Metadata.Images;

namespace LogCluster.Coordinators.Groups.Offsets;

/// <summary>
/// Finds the partitions in which a member without an offset has started at the end, and stores that position in the group's
/// <see cref="FirstRead"/>. Most clients commit only after they have read a record, so the next owner of a quiet partition would otherwise
/// skip the records that arrive in between. Thread-safe.
/// <para>
/// After an OffsetFetch, it polls the partition leaders with exponential backoff until they have seen the member's first fetch. A member
/// that starts anywhere else, or whose start remains unknown, leaves no position.
/// </para>
/// </summary>
/// <param name="store">Stores a group's positions in a topic, by partition index.</param>
internal sealed class StartInference(
    ILogRanges logs,
    Func<string, bool> isCoordinator,
    Func<string, TopicImage, Dictionary<int, long>, Task> store,
    TimeProvider time
)
{
    private const int FirstDelayMs = 250;
    private const int LastDelayMs = 32_000;

    /// <summary>Bounds the memory of all running polls to a few megabytes.</summary>
    private const int PartitionsMax = 100_000;

    private int _partitionCount;

    /// <summary>Follows a member that is about to learn that it has no offset in these partitions.</summary>
    /// <param name="client">The member's client id and host, by which the leaders know its requests.</param>
    public async Task RunAsync(string groupId, string client, List<(TopicImage Topic, int Index)> partitions)
    {
        var (sinceMs, count) = (time.MonotonicMs(), partitions.Count);
        try
        {
            if (Interlocked.Add(ref _partitionCount, count) > PartitionsMax)
                return;
            for (var delayMs = FirstDelayMs; delayMs <= LastDelayMs && partitions.Count > 0; delayMs *= 2)
            {
                await Task.Delay(TimeSpan.FromMilliseconds(delayMs), time);
                if (!isCoordinator(groupId))
                    return;
                var starts = await logs.FindConsumerStartsAsync(
                    partitions.ConvertAll(one => new TopicPartition(one.Topic.Name, one.Index)),
                    client,
                    sinceMs
                );
                var found = partitions.Zip(starts, (partition, start) => (Partition: partition, Start: start)).ToList();
                foreach (var same in found.Where(one => one.Start is { IsAtEnd: true }).GroupBy(one => one.Partition.Topic.Id))
                    await store(
                        groupId,
                        same.First().Partition.Topic,
                        same.DistinctBy(one => one.Partition.Index).ToDictionary(one => one.Partition.Index, one => one.Start!.Offset)
                    );
                partitions = [.. found.Where(one => one.Start is null).Select(one => one.Partition)];
            }
        }
        finally
        {
            Interlocked.Add(ref _partitionCount, -count);
        }
    }
}
