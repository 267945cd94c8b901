using System.Diagnostics;
using LogCluster.Admin;
using LogCluster.Admin.Connections;
using LogCluster.Admin.Logs;
using LogCluster.Admin.Topics;
using LogCluster.Testing.Machines;

namespace LogCluster.Testing;

/// <summary>
/// Implements the test cluster's wait operations by polling the available nodes until a condition holds. It uses the listener between
/// brokers, which needs no authentication. Thread-safe.
/// </summary>
internal sealed class ClusterWaits(IReadOnlyList<TestNode> nodes, TimeSpan timeout)
{
    private static readonly TimeSpan Interval = TimeSpan.FromMilliseconds(10);
    private static readonly TimeSpan RequestTimeout = TimeSpan.FromSeconds(3);

    private volatile bool _isClosed;

    /// <summary>Evaluates a wait condition. Returns null if it holds, and otherwise a sentence that explains why not.</summary>
    private delegate Task<string?> Check(AdminClient admin);

    public void Close() => _isClosed = true;

    public Task ForBrokersAsync(CancellationToken cancellation) =>
        PollAsync(
            async admin =>
                (await admin.Cluster.DescribeAsync([])).Brokers.Count == nodes.Count ? null : "A node does not know all brokers.",
            cancellation
        );

    public Task ForNewTopicAsync(string name, int partitions, Dictionary<string, string> config, CancellationToken cancellation)
    {
        var (isCreated, isRetry) = (false, false);
        return PollAsync(
            async admin =>
            {
                if (!isCreated)
                    await CreateAsync(admin);
                isCreated = true;
                _ = await DescribeAsync(admin, name);
                return null;
            },
            cancellation
        );

        async Task CreateAsync(AdminClient admin)
        {
            try
            {
                await admin.Topics.CreateAsync(name, partitions, replicas: null, config);
            }
            catch (AdminException e) when (e.Error == ErrorCode.TopicAlreadyExists && isRetry)
            {
                // Only the response to the earlier attempt was lost.
            }
            catch (AdminException e) when (e.Error != ErrorCode.None && !e.Error.IsRetriable())
            {
                throw new InvalidOperationException(e.Message, e);
            }
            finally
            {
                isRetry = true;
            }
        }
    }

    public async Task<TestNode> ForLeaderAsync(TopicPartition id, CancellationToken cancellation)
    {
        TestNode? leader = null;
        await PollAsync(CheckAsync, cancellation).ConfigureAwait(false);
        return leader!;

        async Task<string?> CheckAsync(AdminClient admin)
        {
            if ((await DescribeAsync(admin, id.Topic)).Find(id.Partition) is not { } partition)
                return $"There is no partition {id}.";
            var available = nodes.Where(node => node.IsAvailable && partition.Replicas.Contains(node.Id)).ToList();
            leader = available.Find(node => node.Id == partition.Leader.Value);
            if (leader is null)
                return $"No available node leads {id}.";
            return available.TrueForAll(node => partition.InSync.Contains(node.Id)) ? null : $"A replica of {id} is not in sync.";
        }
    }

    public Task ForConsumersAsync(string group, string topic, int memberCount, CancellationToken cancellation) =>
        PollAsync(new ConsumersCheck(nodes, group, topic, memberCount).RunAsync, cancellation);

    public Task ForGroupAsync(string group, string topic, CancellationToken cancellation)
    {
        SortedDictionary<TopicPartition, ListedOffset>? ends = null;
        return PollAsync(CheckAsync, cancellation);

        async Task<string?> CheckAsync(AdminClient admin)
        {
            var partitions = (await DescribeAsync(admin, topic)).Ids;
            ends ??= await admin.Offsets.FindAsync(partitions, OffsetClient.Latest);
            var starts = await admin.Offsets.FindAsync(partitions, OffsetClient.Earliest);
            var stableEnds = await admin.Offsets.FindAsync(partitions, OffsetClient.Latest, isCommittedOnly: true);
            if (ends.Any(end => stableEnds[end.Key].Offset < end.Value.Offset))
                return $"A transaction is open in {topic}.";
            var commits = (await admin.Commits.OfAsync(await admin.Groups.DescribeManyAsync([group], cancellation)))[0];
            var unread = new RecordFetcher(
                admin.Cluster,
                new FetchSettings
                {
                    MaxWaitMs = 0,
                    PartitionBytesMax = 1 << 16,
                    IsCommittedOnly = true,
                }
            );
            foreach (var (partition, end) in ends)
            {
                unread.Positions[partition] = Math.Max(starts[partition].Offset, commits.GetValueOrDefault(partition).Offset);
                unread.Ends[partition] = end.Offset;
            }

            await foreach (var record in unread.ReadAsync(cancellation))
                return $"Group {group} has not committed offset {record.Offset} of {record.Partition}, "
                    + $"which ends at {ends[record.Partition].Offset}.";
            return null;
        }
    }

    private static async Task<TopicInfo> DescribeAsync(AdminClient admin, string topic) =>
        (await admin.Cluster.DescribeAsync([topic])).Require(topic);

    private Task PollAsync(Check check, CancellationToken cancellation) =>
        Task.Run(
            async () =>
            {
                HostCulture.Leave();
                var clock = Stopwatch.StartNew();
                while (await CheckEachNodeAsync(check).WaitAsync(cancellation) is { } missing)
                {
                    if (clock.Elapsed > timeout && timeout != Timeout.InfiniteTimeSpan)
                        throw new TimeoutException(missing);
                    // Each round opens connections, so a long wait must slow down.
                    await Task.Delay(Interval + TimeSpan.FromSeconds(Math.Min(clock.Elapsed.TotalSeconds / 10, 0.2)), cancellation);
                }
            },
            cancellation
        );

    private async Task<string?> CheckEachNodeAsync(Check check)
    {
        ObjectDisposedException.ThrowIf(_isClosed, typeof(TestCluster));
        var available = nodes.Where(node => node.IsAvailable).ToList();
        foreach (var node in available)
        {
            using var admin = new AdminClient(
                new(Machine.Sockets, TimeProvider.System, "test-cluster", [node.Machine.ForBrokers.Address], RequestTimeout)
            );
            try
            {
                if (await check(admin) is { } missing)
                    return missing;
            }
            catch (Exception e) when (e is AdminException or IOException)
            {
                return e.Message;
            }
        }

        return available.Count == 0 ? "Every node is killed, paused or cut off." : null;
    }
}
