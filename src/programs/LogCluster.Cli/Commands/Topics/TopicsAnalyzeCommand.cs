using System.CommandLine;
using System.Text;
using LogCluster.Admin.Connections;
using LogCluster.Admin.Logs;
using LogCluster.Admin.Search;
using LogCluster.Admin.Topics;
using LogCluster.Cli.Commands.Common;
using LogCluster.Cli.Output;

namespace LogCluster.Cli.Commands.Topics;

/// <summary><c>logctl topics analyze</c>: reports each topic's write throughput, batch sizes and compression.</summary>
internal static class TopicsAnalyzeCommand
{
    private const string DefaultPeriod = "1h";

    public static LogctlCommand Create(CommonOptions common)
    {
        var names = Parameter.Words("topic", "Names of the topics. Default: all except internal topics.");
        var last = Parameter
            .WithValue<string>("--last", "DURATION", "The period over which throughput is measured.")
            .ByDefault(DefaultPeriod);
        var by = new Option<string?>("--by")
        {
            Description = "Show the share of each partition, or of the heaviest keys, in the records of that period.",
        }.AcceptOnlyFromAmong("partition", "key");
        return new LogctlCommand(
            "analyze",
            "Show topic size, throughput, partition skew, batch size and compression.",
            "logctl topics analyze",
            "logctl topics analyze orders --last 10m --by key"
        )
        {
            names,
            last,
            by,
        }.WithAction(common, async context =>
        {
            if (Units.ParseDuration(context.Get(last)!) is not { TotalSeconds: > 0 } period)
                throw new WrongCommandLineException($"--last {context.Get(last)}: use a duration such as 10m or 1h.");
            var wanted = await context.Queues.TopicsAsync(context.Get(names));
            var metadata = await context.Cluster.DescribeAsync(wanted.Length == 0 ? null : wanted);
            var topics =
                wanted.Length == 0
                    ? metadata.Topics.Values.Where(topic => !topic.IsInternal).ToList()
                    : [.. wanted.Select(metadata.Require)];
            await ShowAsync(context, topics, period, context.Get(by));
        });
    }

    private static async Task ShowAsync(CommandContext context, List<TopicInfo> topics, TimeSpan period, string? by)
    {
        var places = await context.Cluster.Leaders.WithoutLostAsync([
            .. topics.SelectMany(topic => topic.Places).Where(place => place.Info.Leader != NodeId.None).Select(place => place.Id),
        ]);
        var starts = await context.Admin.Offsets.FindAsync(places, OffsetClient.Earliest);
        var ends = await context.Admin.Offsets.FindAsync(places, OffsetClient.Latest);
        var recent = await context.Admin.Records.ResolveAsync(
            new OffsetPosition.Since(DateTimeOffset.UtcNow.Subtract(period).ToUnixTimeMilliseconds()),
            places
        );
        // A topic that got nothing lately is sampled from its start.
        var busy = places.Where(id => recent[id] < ends[id].Offset).Select(id => id.Topic).ToHashSet(StringComparer.Ordinal);
        var counts = places.ToLookup(
            id => id.Topic,
            id => (Id: id, Count: Math.Max(0, ends[id].Offset - (busy.Contains(id.Topic) ? recent[id] : starts[id].Offset))),
            StringComparer.Ordinal
        );
        if (by is not null)
        {
            await ShowSharesAsync(context, counts.Select(topic => topic.ToDictionary()), byKey: by == "key");
            return;
        }

        var samples = await context.Admin.Batches.SampleAsync(
            places.ToDictionary(id => id, id => recent[id] < ends[id].Offset ? recent[id] : starts[id].Offset)
        );
        var sizes = (await context.Admin.Directories.DescribeAsync())
            .SelectMany(directory => directory.Logs)
            .ToLookup(log => log.Partition.Topic, log => log.Bytes, StringComparer.Ordinal);
        using var rows = context.List(
            "No topics.",
            "topic",
            "partitions",
            "records",
            "diskBytes|disk",
            "recordsPerSecond|records/s",
            "bytesPerSecond|bytes/s",
            "recordBytes|record",
            "batchRecords|records/batch",
            "batchBytes|batch",
            "codecs",
            "skew"
        );
        foreach (var topic in topics)
        {
            var own = places.Where(id => id.Topic == topic.Name).ToList();
            var sample = BatchSample.Sum(own.Select(id => samples[id]));
            var rate = own.Sum(id => ends[id].Offset - recent[id]) / period.TotalSeconds;
            double? recordBytes = sample.Records == 0 ? null : (double)sample.Bytes / sample.Records;
            rows.Write(
                topic.Name,
                topic.Partitions.Count,
                own.Sum(id => ends[id].Offset - starts[id].Offset),
                Shown.Bytes(sizes[topic.Name].Sum()),
                Math.Round(rate, 3),
                Shown.Bytes((long?)(rate * recordBytes)),
                Shown.Bytes((long?)recordBytes),
                sample.Batches == 0 ? null : Math.Round((double)sample.Records / sample.Batches, 1),
                Shown.Bytes(sample.Batches == 0 ? null : sample.Bytes / sample.Batches),
                sample.Codecs.Select(codec => codec.ToString().ToLowerInvariant()).ToList(),
                SkewOf([.. counts[topic.Name].Select(partition => partition.Count)])
            );
        }
    }

    /// <summary>Returns the ratio of the busiest partition's record count to the mean; null without records.</summary>
    private static double? SkewOf(List<long> counts) => counts.Sum() == 0 ? null : Math.Round(counts.Max() / counts.Average(), 1);

    private static async Task ShowSharesAsync(CommandContext context, IEnumerable<Dictionary<TopicPartition, long>> topics, bool byKey)
    {
        using var rows = context.List(
            byKey ? "No records with keys." : "No topics.",
            "topic",
            "partition",
            byKey ? "key" : "records",
            "percent"
        );
        foreach (var counts in topics)
        {
            double total = Math.Max(1, counts.Values.Sum());
            var shares = byKey
                ? (await HeavyKeys.FindAsync(context.Admin, counts, context.Cancellation)).Select(key =>
                    (key.Partition, (object)TextOf(key.Key), key.Share)
                )
                : counts.OrderByDescending(count => count.Value).Select(count => (count.Key, (object)count.Value, count.Value / total));
            foreach (var (id, cell, share) in shares)
                rows.Write(id.Topic, id.Partition, cell, Math.Round(100 * share, 1));
        }

        static string TextOf(byte[] key) =>
            System.Text.Unicode.Utf8.IsValid(key) ? Encoding.UTF8.GetString(key) : $"0x{Convert.ToHexStringLower(key)}";
    }
}
