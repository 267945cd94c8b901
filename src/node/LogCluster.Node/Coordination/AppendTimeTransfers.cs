using LogCluster.Core;
using LogCluster.Core.Waiting;
using LogCluster.Node.Partitions;
using LogCluster.Node.Replication;
using LogCluster.Node.Runtime;
using LogCluster.Protocol;
using LogCluster.Protocol.Rpc;
using LogCluster.Replication.InSync;
using LogCluster.Storage;

namespace LogCluster.Node.Coordination;

/// <summary>
/// Fetches the leader's <see cref="AppendTimes"/> for each replica that this broker opens, so that the records which it copies expire
/// when the leader's do. Without a response, as from Kafka, their retention starts at the copy. Started and disposed once; thread-safe.
/// </summary>
public sealed class AppendTimeTransfers(NodeId self, PartitionTable partitions, NodeReplication replication, NodeRuntime runtime)
    : IDisposable
{
    /// <summary>Limits a response to about four megabytes.</summary>
    private const int PartitionsPerRequestMax = 1_000;

    /// <summary>How long the times of a deleted replica stay available.</summary>
    private const long RetainedMs = 60_000;

    private static readonly TimeSpan RetryInterval = TimeSpan.FromSeconds(1);

    private readonly LeaderRouter _router = new(self, "replication", RpcCalls.DescribeAppendTimes.Timeout, replication, runtime);
    private readonly AsyncSignal _opened = new(runtime.Time);
    private readonly Lock _lock = new();
    private readonly Dictionary<(Uuid TopicId, int Partition), (List<AppendBound> Bounds, long UntilMs)> _retained = [];
    private List<Partition> _pending = [];
    private long _nextSweepMs;

    /// <summary>Queues a replica that was just opened. Never blocks.</summary>
    public void Request(Partition partition)
    {
        var leadership = partition.Leadership;
        var isNewPartition = leadership.PartitionEpoch == 0 && leadership.InSyncReplicas.Contains(self);
        if (isNewPartition || leadership.Leader == self || !partition.Log.Config.ExpiresByAppendTime)
            return;
        lock (_lock)
            _pending.Add(partition);
        _opened.Set();
    }

    /// <summary>Retains the times of a replica that moves away. A short move can finish before the new replica requests them.</summary>
    public void Retain(Partition partition)
    {
        var (bounds, monotonicMs) = (BoundsOf(partition.Log), runtime.Time.MonotonicMs());
        lock (_lock)
        {
            if (monotonicMs >= _nextSweepMs)
            {
                _nextSweepMs = monotonicMs + RetainedMs;
                foreach (var (key, _) in _retained.Where(entry => entry.Value.UntilMs < monotonicMs).ToList())
                    _retained.Remove(key);
            }

            _retained[(partition.TopicId, partition.TopicPartition.Partition)] = (bounds, monotonicMs + RetainedMs);
        }
    }

    /// <summary>Serves <see cref="RpcCalls.DescribeAppendTimes"/>. The response omits the logs that this broker lacks.</summary>
    public AppendTimeList Describe(AppendTimeList request) =>
        new()
        {
            Logs =
            [
                .. from wanted in request.Logs.Take(PartitionsPerRequestMax)
                let bounds = FindBounds(wanted.TopicId, wanted.Partition)
                where bounds is not null
                select new AppendTimeList.LogTimes
                {
                    TopicId = wanted.TopicId,
                    Partition = wanted.Partition,
                    EndOffsets = bounds.ConvertAll(bound => bound.EndOffset),
                    TimesMs = bounds.ConvertAll(bound => bound.TimeMs),
                },
            ],
        };

    /// <summary>Runs the transfers until this instance is disposed.</summary>
    public async Task RunAsync()
    {
        while (true)
        {
            var version = _opened.Version;
            List<Partition> due;
            lock (_lock)
                (due, _pending) = (_pending, []);
            var failed = new List<Partition>();
            foreach (var led in due.Where(partition => !partition.IsClosed).GroupBy(partition => partition.Leadership.Leader))
            {
                foreach (var some in led.Key == self ? [] : led.Chunk(PartitionsPerRequestMax))
                    failed.AddRange(led.Key == NodeId.None ? some : await TransferAsync(led.Key, some));
            }

            lock (_lock)
                _pending.AddRange(failed);
            if (await _opened.WaitAsync(version, failed is [] ? Timeout.InfiniteTimeSpan : RetryInterval) == WaitOutcome.Closed)
                return;
        }
    }

    private List<AppendBound> BoundsOf(PartitionLog log) =>
        log.Retention.AppendTimes.Describe(log.LogStartOffset, runtime.Clock.DeliveryMs);

    private List<AppendBound>? FindBounds(Uuid topicId, int index)
    {
        if (partitions.Find(topicId, index) is { } partition)
            return BoundsOf(partition.Log);
        lock (_lock)
            return _retained.GetValueOrDefault((topicId, index)).Bounds;
    }

    /// <summary>Returns the replicas to retry.</summary>
    private async Task<Partition[]> TransferAsync(NodeId leader, Partition[] replicas)
    {
        var request = new AppendTimeList();
        foreach (var replica in replicas)
            request.Logs.Add(new() { TopicId = replica.TopicId, Partition = replica.TopicPartition.Partition });
        try
        {
            var result = await _router.RpcTo(leader).CallAsync(RpcCalls.DescribeAppendTimes, request);
            foreach (var times in result.Response?.Logs ?? [])
            {
                var bounds = times.EndOffsets.Zip(times.TimesMs, (endOffset, timeMs) => new AppendBound(endOffset, timeMs));
                partitions.Find(times.TopicId, times.Partition)?.Log.Retention.AppendTimes.Adopt(bounds);
            }

            return [];
        }
        catch (IOException)
        {
            return replicas;
        }
    }

    public void Dispose()
    {
        _opened.Close();
        _router.Dispose();
    }
}
