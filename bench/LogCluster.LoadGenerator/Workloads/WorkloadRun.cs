using System.Diagnostics;
using LogCluster.LoadGenerator.Clusters;

namespace LogCluster.LoadGenerator.Workloads;

/// <summary>What one run of a workload measured.</summary>
/// <param name="CpuPerGigabyte">The CPU seconds of all nodes for a gigabyte of produced records.</param>
/// <param name="Delays">See <see cref="SteadyProducer.Delays"/>.</param>
internal sealed record WorkloadFigures(
    double RecordsIn,
    double RecordsOut,
    double CpuPerGigabyte,
    double ResidentMegabytes,
    Latencies Acknowledged,
    Latencies EndToEnd,
    Latencies Delays,
    Disturbance Disturbance
);

/// <summary>Runs a workload on a cluster with new topics, and deletes them afterwards.</summary>
internal static class WorkloadRun
{
    /// <summary>Of all producers together.</summary>
    private const int UnacknowledgedMax = 100_000;
    private const int ColdRecords = 500_000;
    private const double BytesPerGigabyte = 1e9;
    private static readonly TimeSpan WarmUpTime = TimeSpan.FromSeconds(4);

    /// <param name="run">Makes the names of topics and groups unique.</param>
    public static async Task<WorkloadFigures> MeasureAsync(MeasuredCluster cluster, Workload workload, int run, TimeSpan time)
    {
        List<string> topics = [.. Enumerable.Range(0, workload.Topics).Select(i => $"{workload.Name}-{run}-{i}")];
        await cluster.CreateAsync(topics, workload.Partitions, workload.RetentionBytes is { } bytes ? Retaining(bytes) : null);
        await cluster.UntilLedAsync(topics, workload.Partitions);
        var cold = $"cold-{run}";
        if (workload.ReadsColdData)
        {
            StockClient.Produce(cluster.Bootstrap, cold, Payload.Of(workload.RecordBytes), ColdRecords, "none");
            PageCache.Evict(cluster.Directory, $"{cold}-0");
        }

        List<TailConsumer> consumers =
        [
            .. Enumerable
                .Range(0, workload.Groups * workload.ConsumersPerGroup)
                .Select(i => new TailConsumer(cluster.Bootstrap, $"{topics[0]}-{i / workload.ConsumersPerGroup}", topics)),
        ];
        await UntilAssignedAsync(consumers, workload.Groups * workload.Topics * workload.Partitions);
        var load = new SteadyLoad((double)workload.RecordsPerSecond / workload.Producers, workload.Acks)
        {
            RecordBytes = workload.RecordBytes,
            LingerMs = workload.LingerMs,
            UnacknowledgedMax = UnacknowledgedMax / workload.Producers,
            HasRandomKeys = workload.HasRandomKeys,
        };
        List<SteadyProducer> producers =
        [
            .. Enumerable
                .Range(0, workload.Producers)
                .Select(producer => ShareOf(topics, producer, workload.Producers))
                .Select(own => new SteadyProducer(cluster.Bootstrap, load, i => new(own[i % own.Length], Confluent.Kafka.Partition.Any))),
        ];
        await Task.Delay(WarmUpTime);

        producers.ForEach(producer => producer.Forget());
        consumers.ForEach(consumer => consumer.Forget());
        var (before, machine) = (cluster.CpuSeconds, MachineCounters.Now);
        var clock = Stopwatch.StartNew();
        await Task.WhenAll(
            Task.Delay(time),
            workload.ReadsColdData ? Task.Run(() => StockClient.Consume(cluster.Bootstrap, cold, ColdRecords)) : Task.CompletedTask
        );
        var (seconds, cpu, disturbance) = (clock.Elapsed.TotalSeconds, cluster.CpuSeconds - before, MachineCounters.Now.Since(machine));
        var delays = Latencies.Of(producers.Select(producer => producer.Delays));
        var acknowledged = Latencies.Of(producers.Select(producer => producer.Latencies));
        var endToEnd = Latencies.Of(consumers.Select(consumer => consumer.Latencies));
        var resident = cluster.Ids.Sum(id => cluster.FiguresOf(id).ResidentMegabytes);

        SteadyProducer.Stop(producers);
        consumers.ForEach(consumer => consumer.Stop());
        using var admin = cluster.Admin();
        await admin.DeleteTopicsAsync(workload.ReadsColdData ? [.. topics, cold] : topics);
        return new(
            acknowledged.Count / seconds,
            endToEnd.Count / seconds,
            cpu / (acknowledged.Count * workload.RecordBytes / BytesPerGigabyte),
            resident,
            acknowledged,
            endToEnd,
            delays,
            disturbance
        );
    }

    private static Dictionary<string, string> Retaining(int bytes) =>
        new(StringComparer.Ordinal)
        {
            ["segment.bytes"] = $"{bytes / 2}",
            ["retention.bytes"] = $"{bytes}",
            ["file.delete.delay.ms"] = "1000",
        };

    /// <summary>
    /// librdkafka searches the list of its topics for each record. With a thousand in one producer, that search would set the rate.
    /// </summary>
    private static string[] ShareOf(List<string> topics, int producer, int producers) =>
        topics.Count < producers ? [.. topics] : [.. topics.Where((_, i) => i % producers == producer)];

    private static async Task UntilAssignedAsync(List<TailConsumer> consumers, int partitions)
    {
        var clock = Stopwatch.StartNew();
        while (
            consumers.Exists(consumer => consumer.AssignedPartitions == 0)
            || consumers.Sum(consumer => consumer.AssignedPartitions) != partitions
        )
        {
            if (clock.Elapsed > Wait.DefaultTimeout)
                throw new InvalidOperationException($"the consumers were not assigned all {partitions} partitions");
            await Task.Delay(20);
        }
    }
}
