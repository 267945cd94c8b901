using System.CommandLine;
using System.Diagnostics;
using LogCluster.Admin.Consumers;
using LogCluster.Admin.Logs;
using LogCluster.Admin.Topics;
using LogCluster.Cli.Commands.Common;
using LogCluster.Cli.Output;

namespace LogCluster.Cli.Commands.Messages;

/// <summary><c>logctl consume</c>: prints the records between two positions, or continues forever.</summary>
internal static class ConsumeCommand
{
    /// <summary>The response size that the partitions share. Larger ones cost more in page faults than they save in requests.</summary>
    private const int ResponseBytesTarget = 6 << 20;

    private const int PartitionBytesMin = 256 << 10;
    private const int PartitionBytesMax = 4 << 20;

    /// <summary>How long printed records may stay in the buffer while more arrive.</summary>
    private static readonly TimeSpan FlushInterval = TimeSpan.FromMilliseconds(100);

    public static LogctlCommand Create(CommonOptions common)
    {
        var options = new ConsumeOptions();
        var command = new LogctlCommand(
            "consume",
            "Read records from topics, and print them.",
            "logctl consume orders",
            "logctl consume orders --from 2h --to 1h --output jsonl",
            "logctl consume orders --partition 0 --from -10 --follow --keys",
            "logctl consume orders -f '%p %o %k %v\\n'",
            "logctl consume orders --group billing --count 100",
            "logctl consume orders --share-group workers --count 1 --ack reject"
        );
        options.AddTo(command);
        command.Hint = "To wait for new records: --follow";
        return command.WithAction(common, context => RunAsync(context, options));
    }

    private static async Task RunAsync(CommandContext context, ConsumeOptions options)
    {
        if (context.Get(options.Follow) && context.Get(options.To) is not null)
            throw new WrongCommandLineException("--follow has no end: omit --to.");
        if (context.Get(options.Count) is < 1)
            throw new WrongCommandLineException("--count must be at least 1.");
        if (
            context.Get(options.Group) is not null
            && (context.Get(options.Partitions) is { Length: > 0 } || context.Get(options.To) is not null)
        )
            throw new WrongCommandLineException(
                "With --group the group assigns the partitions and reads to their ends: omit --partition and --to."
            );
        var from = TypedPosition.Parse("--from", context.Get(options.From) ?? "earliest");
        var to = TypedPosition.Parse("--to", context.Get(options.To) ?? "latest");
        var committedOnly = context.Get(options.Committed);
        options.Print.CheckFormat(context);
        if (context.Get(options.ShareGroup) is { } queue)
        {
            await QueueReader.RunAsync(context, options, queue, from);
            return;
        }

        if (context.IsGiven(options.Ack))
            throw new WrongCommandLineException("--ack needs --share-group.");
        if (context.Get(options.Group) is { } group)
        {
            await ReadAsMemberAsync(context, options, group, from);
            return;
        }

        var partitions = await context.Cluster.Leaders.WithoutLostAsync(await PartitionsAsync(context, options));
        var partitionBytesMax = Math.Clamp(ResponseBytesTarget / Math.Max(1, partitions.Count), PartitionBytesMin, PartitionBytesMax);
        var fetcher = new RecordFetcher(context.Cluster, new() { IsCommittedOnly = committedOnly, PartitionBytesMax = partitionBytesMax });
        // Resolves the end first, so that the start cannot lie after it by accident.
        if (!context.Get(options.Follow))
        {
            foreach (var (partition, end) in await context.Admin.Records.ResolveAsync(to, partitions, committedOnly))
                fetcher.Ends[partition] = end;
        }

        foreach (var (partition, start) in await context.Admin.Records.ResolveAsync(from, partitions, committedOnly))
            fetcher.Positions[partition] = start;
        using var printer = options.Print.CreatePrinter(context);
        await PrintAsync(
            fetcher.ReadBatchesAsync(context.Cancellation),
            printer,
            printer.PrintAsync,
            context.Get(options.Count) ?? long.MaxValue
        );
    }

    private static async Task ReadAsMemberAsync(CommandContext context, ConsumeOptions options, string group, OffsetPosition start)
    {
        var topics = await context.Queues.TopicsAsync(context.Get(options.Topics));
        var metadata = await context.Cluster.DescribeAsync(topics);
        foreach (var topic in topics)
            metadata.Require(topic);
        var settings = new FetchSettings { IsCommittedOnly = context.Get(options.Committed) };
        var consumer = new GroupConsumer(context.Admin, group, topics, start, context.Get(options.Follow), settings);
        using var printer = options.Print.CreatePrinter(context);
        await PrintAsync(consumer.ReadAsync(context.Cancellation), printer, context.Get(options.Count) ?? long.MaxValue);
    }

    /// <summary>Prints until the records end, the count is reached, or the user presses Ctrl-C.</summary>
    public static Task PrintAsync(IAsyncEnumerable<ConsumedRecord> records, RecordPrinter printer, long count)
    {
        return PrintAsync(records, printer, PrintOneAsync, count);

        async ValueTask<long> PrintOneAsync(ConsumedRecord record, long _)
        {
            await printer.PrintAsync(record);
            return 1;
        }
    }

    /// <param name="print">Prints at most the given number of an item's records, and returns how many it has printed.</param>
    private static async Task PrintAsync<T>(
        IAsyncEnumerable<T> items,
        RecordPrinter printer,
        Func<T, long, ValueTask<long>> print,
        long count
    )
    {
        using var progress = Console.IsOutputRedirected ? Progress.Start("records read") : null;
        var flushed = Stopwatch.GetTimestamp();
        try
        {
            await using var reader = items.GetAsyncEnumerator();
            for (var total = 0L; total < count; )
            {
                var next = reader.MoveNextAsync();
                if (!next.IsCompleted || Stopwatch.GetElapsedTime(flushed) > FlushInterval)
                {
                    printer.Flush();
                    flushed = Stopwatch.GetTimestamp();
                }

                if (!await next)
                {
                    if (total == 0)
                        CommandContext.Errors.WriteLine("No records.");
                    return;
                }

                var printed = await print(reader.Current, count - total);
                progress?.Add(printed);
                total += printed;
            }
        }
        catch (OperationCanceledException)
        {
            // Ctrl-C is a normal end.
        }
    }

    private static async Task<List<TopicPartition>> PartitionsAsync(CommandContext context, ConsumeOptions options)
    {
        var wanted = context.Get(options.Partitions) ?? [];
        var partitions = await TopicSelection.ResolveAsync(
            context.Admin,
            await context.Queues.SelectAsync(TopicSelection.Parse(context.Get(options.Topics)))
        );
        foreach (var topic in partitions.GroupBy(partition => partition.Topic, StringComparer.Ordinal))
        {
            if (
                wanted.FirstOrDefault(partition => !partitions.Contains(new TopicPartition(topic.Key, partition)), -1) is var missing
                && missing != -1
            )
                throw new LogctlException($"Topic {topic.Key} has no partition {missing}; it has {topic.Count()}.");
        }

        return [.. partitions.Where(partition => wanted.Length == 0 || wanted.Contains(partition.Partition))];
    }
}

/// <summary>The options of <c>logctl consume</c>.</summary>
internal sealed class ConsumeOptions
{
    public Argument<string[]> Topics { get; } = new("topic") { Description = "The topics to read.", Arity = ArgumentArity.OneOrMore };

    public Option<int[]> Partitions { get; } =
        Parameter.WithValue<int[]>("--partition", "N", "Only this partition; repeatable.", "-p").ByDefault([]);

    public Option<string?> From { get; } =
        Parameter.WithValue<string?>(
            "--from",
            "WHERE",
            $"Start position: {PositionText.Help}. Default: earliest, or the committed offset of the --group."
        );

    public Option<string?> To { get; } =
        Parameter.WithValue<string?>(
            "--to",
            "WHERE",
            "End position (exclusive), in the same format as --from. Default: the current end of the log."
        );

    public Option<long?> Count { get; } = Parameter.WithValue<long?>("--count", "N", "Stop after N records.", "-n");

    public Option<bool> Follow { get; } = new("--follow") { Description = "Wait for new records until Ctrl-C." };

    public Option<string?> Group { get; } =
        Parameter.WithValue<string?>(
            "--group",
            "NAME",
            "Consume as a member of this group, and commit the offsets of printed records.",
            "-g"
        );

    public Option<string?> ShareGroup { get; } =
        Parameter.WithValue<string?>(
            "--share-group",
            "NAME",
            "Consume as a member of this share group. An empty group starts a new topic at --from."
        );

    public Option<string?> Ack { get; } =
        new Option<string?>("--ack")
        {
            Description = "How the --share-group acknowledges printed records. Default: accept. A release counts as a delivery attempt.",
        }.AcceptOnlyFromAmong("accept", "release", "reject");

    public Option<bool> Committed { get; } = new("--committed") { Description = "Omit records of aborted and open transactions." };

    public PrintOptions Print { get; } = new(RecordFormat.Text);

    public void AddTo(Command command)
    {
        command.Arguments.Add(Topics);
        foreach (var option in new Option[] { Partitions, From, To, Count, Follow, Group, ShareGroup, Ack, Committed })
            command.Options.Add(option);
        Print.AddTo(command);
    }
}
