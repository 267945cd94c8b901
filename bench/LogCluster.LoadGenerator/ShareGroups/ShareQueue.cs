using Confluent.Kafka.Admin;
using LogCluster.Harness.Clients;
using LogCluster.LoadGenerator.Clusters;

namespace LogCluster.LoadGenerator.ShareGroups;

/// <summary>
/// A topic with one partition, which each drain reads with a new share group. A worker accepts each record, and waits until the broker
/// confirms the verdicts of a poll.
/// </summary>
internal sealed class ShareQueue(MeasuredCluster cluster)
{
    private const string Topic = "jobs";

    /// <summary>Two batches. With the default of 50 MB, a small poll costs Kafka many times as much CPU.</summary>
    private const string FetchBytes = "65536";

    /// <summary>Enough locks for a batch of each worker, and a short wait for the first assignment.</summary>
    public static readonly string[] Settings =
    [
        "group.share.max.partition.max.record.locks=10000",
        "group.share.partition.max.record.locks=10000",
        "group.share.min.heartbeat.interval.ms=1000",
        "group.share.heartbeat.interval.ms=1000",
    ];

    private int _backlog;
    private int _groups;

    public async Task CreateAsync()
    {
        await cluster.CreateAsync([Topic], 1);
        await cluster.UntilLedAsync([Topic], 1);
    }

    /// <summary>A worker gets whole batches of the producer, so these are as large as its polls.</summary>
    public void Fill(int records, int recordBytes)
    {
        StockClient.Produce(cluster.Bootstrap, Topic, Payload.Of(recordBytes), records, "none", batchRecords: Drain.BatchRecords);
        _backlog += records;
    }

    public async Task<DrainFigures> DrainAsync(int count)
    {
        var (drain, group) = (new Drain(count, _backlog), await NewGroupAsync());
        var workers = Enumerable.Range(0, count).Select(_ => StartWorker(group, drain)).ToList();
        try
        {
            return await drain.MeasureAsync(() => cluster.CpuSeconds);
        }
        finally
        {
            await Task.WhenAll(workers.Select(worker => worker.DisposeAsync().AsTask()));
        }
    }

    /// <summary>The resident MB of the node after some seconds with one worker, which holds its first records if there are any.</summary>
    public async Task<double> ResidentWithWorkerAsync()
    {
        var drain = new Drain(1, 1);
        await using var worker = StartWorker(await NewGroupAsync(), drain);
        await Task.Delay(TimeSpan.FromSeconds(4));
        var resident = cluster.FiguresOf(1).ResidentMegabytes;
        if (_backlog > 0)
            await drain.MeasureAsync(() => 0);
        return resident;
    }

    private async Task<string> NewGroupAsync()
    {
        _groups++;
        var group = $"workers-{_groups}";
        using var admin = cluster.Admin();
        var earliest = new ConfigEntry
        {
            Name = "share.auto.offset.reset",
            Value = "earliest",
            IncrementalOperation = AlterConfigOpType.Set,
        };
        await admin.IncrementalAlterConfigsAsync(new() { [new() { Type = ResourceType.Group, Name = group }] = [earliest] });
        return group;
    }

    private ShareWorker StartWorker(string group, Drain drain)
    {
        Task? started = null;
        return new(
            new(StringComparer.Ordinal)
            {
                ["bootstrap.servers"] = cluster.Bootstrap,
                ["max.poll.records"] = $"{Drain.BatchRecords}",
                ["fetch.max.bytes"] = FetchBytes,
                ["message.max.bytes"] = FetchBytes,
            },
            group,
            Topic,
            _ =>
            {
                started ??= drain.JoinAsync();
                started.Wait();
                return Acknowledgement.Accept;
            },
            (records, isConfirmed) => drain.Acknowledged(isConfirmed ? records.Count : 0)
        );
    }
}
