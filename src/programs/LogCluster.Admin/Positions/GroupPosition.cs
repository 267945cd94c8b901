using LogCluster.Admin.Logs;
using LogCluster.Admin.Topics;

namespace LogCluster.Admin.Positions;

/// <summary>Reads the records that a group gets next, without moving it.</summary>
public sealed class GroupPosition(AdminClient admin, string group, CancellationToken cancellation)
{
    /// <summary>The next committed records of each partition. Without a commit those are the first of the log.</summary>
    public async IAsyncEnumerable<ConsumedRecord> PeekAsync(Func<TopicPartition, bool> isWanted, int countPerPartition)
    {
        var lags = (await admin.Lag.MeasureAsync([await admin.Groups.DescribeAsync(group)]))[0].Partitions;
        foreach (var lag in lags.Where(lag => isWanted(lag.Partition) && lag.FirstUnreadOffset is not null))
        {
            var fetcher = await admin.Records.OpenAsync([lag.Partition], new OffsetPosition.At(lag.FirstUnreadOffset!.Value));
            fetcher.MayPeek = true;
            await foreach (var record in fetcher.ReadAsync(cancellation).Take(countPerPartition))
                yield return record;
        }
    }
}
