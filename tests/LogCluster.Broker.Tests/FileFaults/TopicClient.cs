using LogCluster.Broker.Tests.Support;
using LogCluster.Core;
using static LogCluster.Broker.Tests.Support.Requests;

namespace LogCluster.Broker.Tests.FileFaults;

/// <summary>A client of one topic with one partition that looks for its leader and gives up after a while.</summary>
internal sealed class TopicClient(TestCluster cluster, string topic)
{
    private static readonly TimeSpan OutageMax = TimeSpan.FromSeconds(15);

    /// <summary>No log here has more records.</summary>
    private const long LogEndMax = 40;

    private static readonly TimeSpan Pause = TimeSpan.FromMilliseconds(500);

    /// <param name="asked">The node that is asked for the leader.</param>
    public async Task<ErrorCode> TryProduceAsync(int asked, byte[] batch)
    {
        var leader = (await cluster.DescribeAsync(asked, topic)).LeaderId;
        if (leader < 0)
            return ErrorCode.LeaderNotAvailable;
        using var connection = await cluster.ConnectAsync(leader);
        return (await connection.ProduceAsync(topic, batch)).ErrorCode;
    }

    /// <summary>The values, and the number of aborted transactions; null when no broker serves them.</summary>
    private async Task<(List<string> Values, int Aborted)?> TryReadAsync(int asked)
    {
        var partition = await cluster.DescribeAsync(asked, topic);
        if (partition.LeaderId < 0)
            return null;
        using var connection = await cluster.ConnectAsync(partition.LeaderId);
        var (values, aborted, offset) = (new List<string>(), 0, 0L);
        while (true)
        {
            var request = Fetch(LastFetchVersionByName, topic, Uuid.Zero, offset);
            request.IsolationLevel = 1;
            var read = (await connection.CallAsync(request, LastFetchVersionByName)).Only();
            // Another replica takes over.
            if (read.ErrorCode == ErrorCode.KafkaStorageError && partition.ReplicaNodes.Count > 1)
                return null;
            if (read.ErrorCode != ErrorCode.None)
            {
                // Behind damage there may be more: a consumer that is told to continues there.
                if (++offset <= LogEndMax)
                    continue;
                return values.Count > 0 ? (values, aborted) : null;
            }

            if (read.Records.IsNull || read.Records.Memory.IsEmpty)
                return (values, aborted);
            values.AddRange(Batches.ValuesOf(read.Records));
            aborted += read.AbortedTransactions?.Count ?? 0;
            foreach (var batch in new Records.RecordBatchEnumerator(read.Records.Memory.Span))
                offset = batch.Header.NextOffset;
        }
    }

    public async Task<(List<string> Values, int Aborted)?> ReadAsync(int asked) =>
        await RetryAsync(() => TryReadAsync(asked), read => read is not null);

    public async Task<bool> ProduceAsync(int asked, string value) =>
        await RetryAsync(
            () => TryProduceAsync(asked, Batches.Keyed(Batches.FirstTimestampMs, value, value)),
            error => error == ErrorCode.None
        ) == ErrorCode.None;

    private async Task<TResult?> RetryAsync<TResult>(Func<Task<TResult>> attempt, Predicate<TResult> isDone)
    {
        var started = cluster.ClientTime.GetTimestamp();
        while (true)
        {
            var result = default(TResult);
            try
            {
                result = await attempt();
                if (isDone(result))
                    return result;
            }
            catch (IOException)
            {
                // The node asked is gone, or closed the connection.
            }

            if (cluster.ClientTime.GetElapsedTime(started) > OutageMax)
                return result;
            await cluster.Delay(Pause);
        }
    }
}
