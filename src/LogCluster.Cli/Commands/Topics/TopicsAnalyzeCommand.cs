using System.CommandLine;
using LogCluster.Admin.Connections;
using LogCluster.Admin.Logs;
using LogCluster.Admin.Topics;
using LogCluster.Cli.Commands.Common;
using LogCluster.Cli.Output;

namespace LogCluster.Cli.Commands.Topics;

/// <summary><c>logctl topics analyze</c>: how much is written to each topic, and in which batches.</summary>
internal static class TopicsAnalyzeCommand
{
    private const string DefaultPeriod = "1h";

    public static LogctlCommand Create(CommonOptions common)
    {
        var names = new Argument<string[]>("topic")
        {
            Description = "Names of the topics. Default: all except internal topics.",
            Arity = ArgumentArity.ZeroOrMore,
            DefaultValueFactory = _ => [],
        };
        var last = new Option<string>("--last")
        {
            Description = "The period for the rates.",
            HelpName = "DURATION",
            DefaultValueFactory = _ => DefaultPeriod,
        };
        return new LogctlCommand(
            "analyze",
            "Shows the size of topics, how fast they grow, and the size and compression of their batches.",
            "logctl topics analyze",
            "logctl topics analyze orders --last 10m"
        )
        {
            names,
            last,
        }.WithAction(common, async context =>
        {
            if (TimeText.TryParseDuration(context.Get(last)!) is not { TotalSeconds: > 0 } period)
                throw new WrongCommandLineException($"--last {context.Get(last)}: use a duration such as 10m or 1h.");
            var wanted = context.Get(names);
            var metadata = await context.Cluster.DescribeAsync(wanted.Length == 0 ? null : wanted);
            var topics =
                wanted.Length == 0
                    ? metadata.Topics.Values.Where(topic => !topic.IsInternal).ToList()
                    : [.. wanted.Select(metadata.Require)];
            await ShowAsync(context, topics, period);
        });
    }

    private static async Task ShowAsync(CommandContext context, List<TopicInfo> topics, TimeSpan period)
    {
        var places = await context.Cluster.Leaders.WithoutLostAsync([
            .. topics.SelectMany(topic => topic.Places).Where(place => place.Info.Leader != NodeId.None).Select(place => place.Id),
        ]);
        var starts = await context.Admin.Offsets.FindAsync(places, OffsetClient.Earliest);
        var ends = await context.Admin.Offsets.FindAsync(places, OffsetClient.Latest);
        var recent = await new OffsetPosition.Since(DateTimeOffset.UtcNow.Subtract(period).ToUnixTimeMilliseconds()).ResolveAsync(
            context.Admin.Offsets,
            places
        );
        // A topic that got nothing lately is sampled from its start.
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
            "codecs"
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
                sample.Codecs.Select(codec => codec.ToString().ToLowerInvariant()).ToList()
            );
        }
    }
}
