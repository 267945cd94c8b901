using System.CommandLine;
using System.Diagnostics;
using LogCluster.Admin.Logs;
using LogCluster.Admin.Topics;
using LogCluster.Cli.Commands.Common;
using LogCluster.Cli.Output;

namespace LogCluster.Cli.Commands.Messages;

/// <summary>
/// <c>logctl bench</c>: estimates a cluster's produce and consume throughput. The repository's load benchmark is more precise.
/// </summary>
internal static class BenchCommand
{
    public static LogctlCommand Create(CommonOptions common) =>
        new(
            "bench",
            "Benchmark produce and consume throughput.",
            "logctl bench produce orders --records 1000000",
            "logctl bench consume orders"
        )
        {
            BenchProduceCommand.Create(common),
            BenchConsumeCommand.Create(common),
        };
}

/// <summary>
/// <c>logctl bench produce</c>: writes records of one size. Half of each is random, so that it compresses like real data.
/// </summary>
internal static class BenchProduceCommand
{
    private const int ValueBytesMax = 1_000_000;

    public static LogctlCommand Create(CommonOptions common)
    {
        var topic = new Argument<string>("topic") { Description = "The topic to write to, which must exist." };
        var records = Parameter.WithValue<long>("--records", "N", "Number of records.").ByDefault(100_000);
        var size = Parameter.WithValue<int>("--size", "BYTES", "Value size in bytes.").ByDefault(1_000);
        var codec = CodecOption.Create();
        var acks = AcksOption.Create();
        return new LogctlCommand(
            "produce",
            "Produce random records, and report the throughput.",
            "logctl bench produce load --records 1000000 --size 100 --codec lz4"
        )
        {
            topic,
            records,
            size,
            codec,
            acks,
        }.WithChange(common, async context =>
        {
            if (context.Get(records) < 1 || context.Get(size) is < 0 or > ValueBytesMax)
                throw new WrongCommandLineException($"--records must be at least 1, and --size between 0 and {ValueBytesMax}.");
            var target = await context.Cluster.RequireTopicAsync(context.Get(topic));
            if (context.OnlyPreviews($"write {Plural.Of(context.Get(records), "record")} to {target.Name}"))
                return;
            var settings = new ProducerSettings { Codec = context.Get(codec), Acks = context.Get(acks) ?? ProducerSettings.AllReplicas };
            using var producer = await RecordProducer.CreateAsync(context.Cluster, target, settings);
            var value = new byte[context.Get(size)];
            var figures = new BenchStats();
            using (var progress = Progress.Start("records written", context.Get(records)))
            {
                for (var i = 0L; i < context.Get(records); i++)
                {
                    context.Cancellation.ThrowIfCancellationRequested();
                    Random.Shared.NextBytes(value.AsSpan(0, value.Length / 2));
                    await producer.AppendAsync(null, DateTimeOffset.UtcNow.ToUnixTimeMilliseconds(), null, value, []);
                    figures.Add(value.Length);
                    progress.Add(1);
                }

                await producer.FlushAsync();
            }

            figures.Show(context);
        });
    }
}

/// <summary><c>logctl bench consume</c>: reads a whole topic, or a number of its records.</summary>
internal static class BenchConsumeCommand
{
    public static LogctlCommand Create(CommonOptions common)
    {
        var topic = new Argument<string>("topic") { Description = "The topic to read." };
        var records = Parameter.WithValue<long?>("--records", "N", "Maximum number of records to read.");
        return new LogctlCommand("consume", "Consume records, and report the throughput.", "logctl bench consume load --records 1000000")
        {
            topic,
            records,
        }.WithAction(common, async context =>
        {
            var source = await context.Cluster.RequireTopicAsync(context.Get(topic));
            TopicPartition[] partitions = [.. source.Partitions.Select(partition => new TopicPartition(source.Name, partition.Partition))];
            var fetcher = new RecordFetcher(context.Cluster, new FetchSettings());
            foreach (var (partition, end) in await context.Admin.Records.ResolveAsync(new OffsetPosition.Latest(), partitions))
                fetcher.Ends[partition] = end;
            foreach (var (partition, start) in await context.Admin.Records.ResolveAsync(new OffsetPosition.Earliest(), partitions))
                fetcher.Positions[partition] = start;
            var figures = new BenchStats();
            using (var progress = Progress.Start("records read", context.Get(records)))
            {
                await foreach (var record in fetcher.ReadAsync(context.Cancellation))
                {
                    figures.Add((record.Key?.Length ?? 0) + (record.Value?.Length ?? 0));
                    progress.Add(1);
                    if (figures.Records == context.Get(records))
                        break;
                }
            }

            figures.Show(context);
        });
    }
}

/// <summary>Counts records and bytes per second.</summary>
internal sealed class BenchStats
{
    private readonly long _started = Stopwatch.GetTimestamp();

    public long Records { get; private set; }

    public long Bytes { get; private set; }

    public void Add(int bytes)
    {
        Records++;
        Bytes += bytes;
    }

    public void Show(CommandContext context)
    {
        var seconds = Math.Max(Stopwatch.GetElapsedTime(_started).TotalSeconds, 1e-6);
        using var rows = context.Rows("records", "bytes", "seconds", "recordsPerSecond", "megabytesPerSecond");
        rows.Write(Records, Bytes, Math.Round(seconds, 3), Math.Round(Records / seconds), Math.Round(Bytes / seconds / 1e6, 3));
    }
}
