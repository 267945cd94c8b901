using LogCluster.Admin.Logs;
using LogCluster.Admin.Topics;

namespace LogCluster.Admin.Positions;

/// <summary>Reads the records that a group will consume next, without changing its offsets.</summary>
public sealed class GroupPosition(AdminClient admin, string group, CancellationToken cancellation)
{
    /// <summary>Reads the group's next committed records in each partition, from the log start if it has no position there.</summary>
    public async IAsyncEnumerable<ConsumedRecord> PeekAsync(Func<TopicPartition, bool> isWanted, int countPerPartition)
    {
        var lags = (await admin.Lag.CountAsync([await admin.Groups.DescribeAsync(group)]))[0].Partitions;
        foreach (var lag in lags.Where(lag => isWanted(lag.Partition) && lag.FirstUnreadOffset is not null))
        {
            var fetcher = await admin.Records.OpenAsync([lag.Partition], new OffsetPosition.At(lag.FirstUnreadOffset!.Value));
            fetcher.MayPeek = true;
            await foreach (var record in fetcher.ReadAsync(cancellation).Take(countPerPartition))
                yield return record;
        }
    }
}
