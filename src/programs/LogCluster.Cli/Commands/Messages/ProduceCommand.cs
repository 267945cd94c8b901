using System.CommandLine;
using LogCluster.Admin.Connections;
using LogCluster.Admin.Exchanges;
using LogCluster.Admin.Logs;
using LogCluster.Cli.Commands.Common;
using LogCluster.Cli.Output;
using LogCluster.Records;
using LogCluster.SchemaFormats.Common;

namespace LogCluster.Cli.Commands.Messages;

/// <summary><c>logctl produce</c>: writes each line of stdin or files as a record, and ends when all are acknowledged.</summary>
internal static class ProduceCommand
{
    /// <summary>The maximum number of partitions in the one-line receipt; --report lists them all.</summary>
    private const int ReceiptPartitionsMax = 3;

    public static LogctlCommand Create(CommonOptions common)
    {
        var options = new ProduceOptions();
        var command = new LogctlCommand(
            "produce",
            "Write records to a topic, one per input line.",
            "echo hello | logctl produce greetings",
            "logctl produce orders --key-separator : --header source=import --codec zstd --file orders.txt",
            "logctl produce images --whole --file a.png --file b.png --report"
        );
        options.AddTo(command);
        command.Hint = "Records come from stdin or files: echo hello | logctl produce greetings";
        return command.WithChange(common, context => RunAsync(context, options));
    }

    private static async Task RunAsync(CommandContext context, ProduceOptions options)
    {
        var layout = RecordLayout.From(context, options);
        var partition = context.Get(options.Partition);
        var topic = await context.Cluster.RequireTopicAsync(await context.Queues.TopicAsync(context.Get(options.Topic)));
        var encodeKey = await OpenEncoderAsync(context, topic.Name, isKey: true, context.Get(options.KeySchema));
        var encodeValue = await OpenEncoderAsync(context, topic.Name, isKey: false, context.Get(options.ValueSchema));
        if (context.Get(options.Delay) is { } delay)
        {
            var time = Units.ParseDuration(delay)
                ?? throw new WrongCommandLineException($"--delay {delay} is not a duration such as 90s, 30m or 7d.");
            layout = layout with
            {
                Headers = [.. layout.Headers, RecordHeader.OfText(QueueHeaders.DelayMs, $"{Math.Ceiling(time.TotalMilliseconds):F0}")],
            };
            // An ordinary topic would ignore the header.
            var exchanges = await new ExchangeClient(context.Admin).FindAsync([topic.Name, ExchangeClient.DelaysOf(topic.Name)]);
            topic = exchanges.FirstOrDefault()?.Topic
                ?? throw new LogctlException(
                    $"Topic {topic.Name} has no delay exchange. "
                        + $"To create it: logctl exchanges create {SafeText.Option("--for", topic.Name)}"
                );
        }

        var targets = partition is { } wanted ? [topic.RequirePartition(wanted)] : topic.Ids;
        var files = context.Get(options.Files) ?? [];
        if (context.IsDryRun || context.Get(options.Format) == "jsonl")
            await CheckFilesAsync(context, files, layout, topic, context.Get(options.Whole));
        if (context.OnlyPreviews($"write the input to {topic.Name}"))
            return;
        var reachable = await context.Cluster.Leaders.WithoutLostAsync(targets);
        if (reachable.Count == 0)
        {
            if (!await context.Cluster.Quorum.WaitForControllerAsync())
                throw LeaderCalls.NoLeaderEver(targets[0]);
            // It was only a slow election. Other leaders will come, so nothing is missing.
            context.Cluster.Gaps.Take();
            reachable = targets;
        }

        var settings = new ProducerSettings
        {
            Codec = context.Get(options.Codec),
            Acks = context.Get(options.Acks) ?? ProducerSettings.AllReplicas,
            Partitioner = context.Get(options.Partitioner) is { } name ? Enum.Parse<UsualPartitioner>(name, ignoreCase: true) : null,
            Lost = [.. targets.Except(reachable).Select(target => target.Partition)],
        };
        using var producer = await RecordProducer.CreateAsync(context.Cluster, topic, settings);
        using var progress = Progress.Start("records written");
        var written = 0L;
        using var interruption = context.Cancellation.Register(() =>
            CommandContext.Errors.WriteLine($"Up to {Plural.Of(Volatile.Read(ref written), "record")} may have been written.")
        );
        foreach (var file in files.Length == 0 ? ["-"] : files)
        {
            await using var input = file == "-" ? Console.OpenStandardInput() : File.OpenRead(file);
            var number = 0L;
            await foreach (var line in ReadRecordsAsync(input, context.Get(options.Whole), producer.FlushAsync, context.Cancellation))
            {
                number++;
                if (layout.Skips(line))
                    continue;
                try
                {
                    var record = layout.Read(line);
                    RequirePartition(topic, record.Partition);
                    await producer.AppendAsync(
                        partition ?? record.Partition,
                        record.TimestampMs ?? DateTimeOffset.UtcNow.ToUnixTimeMilliseconds(),
                        record.Key is null ? null : encodeKey(record.Key),
                        record.Value is null ? null : encodeValue(record.Value),
                        record.Headers
                    );
                }
                catch (FormatException e)
                {
                    // The records before it arrive, so that the user knows where to continue.
                    await producer.FlushAsync();
                    throw new LogctlException(
                        $"{LineOf(file, number)} {e.Message}. {WrittenBefore(written)}"
                            + (layout.KeySeparator is null ? "" : " Add --key-optional to write such lines without a key.")
                    );
                }
                catch (SchemaException e)
                {
                    await producer.FlushAsync();
                    throw new LogctlException($"{LineOf(file, number)} does not match its schema. {e.Message} {WrittenBefore(written)}");
                }
                catch (AdminException e) when (e.Fault == AdminFault.KeyPartitionUnknown)
                {
                    await producer.FlushAsync();
                    throw new AdminException($"{LineOf(file, number)}: {e.Message} {WrittenBefore(written)}", e.Fault);
                }

                written++;
                progress.Add(1);
            }
        }

        await producer.FlushAsync();
        progress.Dispose();
        if (context.Get(options.Report))
            Report(context, producer);
        else if (!Console.IsErrorRedirected)
            CommandContext.Errors.WriteLine(Receipt(topic.Name, producer.Produced));
    }

    /// <summary>Parses the files before the first write, because repeating a partial import would duplicate records.</summary>
    private static async Task CheckFilesAsync(CommandContext context, string[] files, RecordLayout layout, TopicInfo topic, bool isWhole)
    {
        var keyedPartitionMax = -1;
        // A pipe can be read only once. It has no length, or is a link such as /dev/fd/63.
        foreach (
            var file in files.Where(file =>
                file != "-" && new FileInfo(file) is not ({ Exists: true, Length: 0 } or { LinkTarget: not null })
            )
        )
        {
            await using var input = File.OpenRead(file);
            var number = 0L;
            await foreach (var line in ReadRecordsAsync(input, isWhole, () => Task.CompletedTask, context.Cancellation))
            {
                number++;
                if (layout.Skips(line))
                    continue;
                try
                {
                    var record = layout.Read(line);
                    RequirePartition(topic, record.Partition);
                    if (record is { Key: not null, Partition: { } own })
                        keyedPartitionMax = Math.Max(keyedPartitionMax, own);
                }
                catch (FormatException e)
                {
                    throw new LogctlException($"{LineOf(file, number)} {e.Message}. Nothing was written.");
                }
            }
        }

        if (keyedPartitionMax >= 0 && keyedPartitionMax < topic.Partitions.Count - 1)
            CommandContext.Errors.WriteLine(
                $"The records keep their partitions, up to {keyedPartitionMax}, but {topic.Name} has {topic.Partitions.Count}. If their "
                    + "topic had fewer, new records of a key go to another partition. To avoid that, use --partitioner murmur2."
            );
    }

    private static void RequirePartition(TopicInfo topic, int? partition)
    {
        if (partition < 0 || partition >= topic.Partitions.Count)
            throw new FormatException(
                $"belongs in partition {partition}, but {topic.Name} has {Plural.Of(topic.Partitions.Count, "partition")}. "
                    + "Add partitions, or partition the records by key with --partitioner murmur2"
            );
    }

    private static async Task<Func<byte[], byte[]>> OpenEncoderAsync(CommandContext context, string topic, bool isKey, string? choice) =>
        choice is null ? bytes => bytes : await context.Admin.Schemas.OpenEncoderAsync(topic, isKey, choice);

    private static string LineOf(string file, long number) => $"{(file == "-" ? "Line" : $"{file}, line")} {number}";

    private static string WrittenBefore(long count) =>
        $"The {count} {(count == 1 ? "record before it was" : "records before it were")} written.";

    private static async IAsyncEnumerable<byte[]> ReadRecordsAsync(
        Stream input,
        bool isWhole,
        Func<Task> idle,
        [System.Runtime.CompilerServices.EnumeratorCancellation] CancellationToken cancellation
    )
    {
        if (isWhole)
        {
            using var all = new MemoryStream();
            await input.CopyToAsync(all, cancellation);
            yield return all.ToArray();
            yield break;
        }

        var lines = new LineSource(input, idle);
        while (await lines.ReadAsync(cancellation) is { } line)
            yield return line;
    }

    /// <summary>Returns a one-line summary of how many records were produced, and to which partitions.</summary>
    private static string Receipt(string topic, IReadOnlyDictionary<int, ProducedRange> produced)
    {
        var records = produced.Values.Sum(range => range.Records);
        if (records == 0)
            return "Wrote nothing: there was no input.";
        var places = produced
            .OrderBy(entry => entry.Key)
            .Select(entry =>
                entry.Value.FirstOffset < 0 ? $"{topic}-{entry.Key}"
                : entry.Value.FirstOffset == entry.Value.LastOffset ? $"{topic}-{entry.Key} at offset {entry.Value.FirstOffset}"
                : $"{topic}-{entry.Key} at offsets {entry.Value.FirstOffset} to {entry.Value.LastOffset}"
            )
            .ToList();
        return $"Wrote {Plural.Of(records, "record")} to "
            + $"{string.Join(", ", places.Take(ReceiptPartitionsMax))}{(places.Count > ReceiptPartitionsMax ? ", ..." : "")}.";
    }

    private static void Report(CommandContext context, RecordProducer producer)
    {
        using var rows = context.Rows("partition", "records", "firstOffset", "lastOffset");
        foreach (var (partition, range) in producer.Produced)
            rows.Write(partition, range.Records, range.FirstOffset, range.LastOffset);
    }
}

/// <summary>The options of <c>logctl produce</c>.</summary>
internal sealed class ProduceOptions
{
    public Argument<string> Topic { get; } = new("topic") { Description = "The topic to write to, which must exist." };

    public Option<string[]> Files { get; } =
        Parameter.Repeatable("--file", "FILE", "Read lines from the file instead of stdin; repeatable.");

    public Option<string?> Format { get; } =
        new Option<string?>("--format")
        {
            Description =
                "With jsonl each line is a record, as consume -o jsonl prints it. It keeps its partition unless you use --partitioner.",
        }.AcceptOnlyFromAmong("text", "jsonl");

    public Option<bool> Base64 { get; } = new("--base64") { Description = "In jsonl, read every key and value as base64." };

    public Option<string?> Delay { get; } =
        Parameter.WithValue<string?>(
            "--delay",
            "DURATION",
            "Delay delivery by this duration (90s, 30m), using the topic's delay exchange."
        );

    public Option<string?> ValueSchema { get; } =
        Parameter.WithValue<string?>(
            "--value-schema",
            "latest|SUBJECT|ID",
            "Parse each value as JSON, and encode it with this schema. Append #NAME to select a Protobuf message other than the first."
        );

    public Option<string?> KeySchema { get; } =
        Parameter.WithValue<string?>("--key-schema", "latest|SUBJECT|ID", "Parse each key as JSON, and encode it with this schema.");

    public Option<bool> Whole { get; } = new("--whole") { Description = "Write each file (or all of stdin) as one record." };

    public Option<string?> KeySeparator { get; } =
        Parameter.WithValue<string?>(
            "--key-separator",
            "TEXT",
            "The separator between key and value; \\t, \\n, \\0, \\xHH and \\\\ are supported. Without it records have no key.",
            "-K"
        );

    public Option<bool> KeyOptional { get; } =
        new("--key-optional") { Description = "Write lines without the --key-separator as values without a key." };

    public Option<string?> Key { get; } = Parameter.WithValue<string?>("--key", "TEXT", "The key of every record.");

    public Option<string[]> Headers { get; } = NamedValues.Option("--header", "A header for every record; repeatable.");

    public Option<string?> NullText { get; } =
        Parameter.WithValue<string?>("--null", "TEXT", "Write a key or value with exactly this text as null: a tombstone.");

    public Option<int?> Partition { get; } =
        Parameter.WithValue<int?>("--partition", "N", "The target partition. Default: by key hash, or round-robin without a key.", "-p");

    public Option<string?> Partitioner { get; } =
        new Option<string?>("--partitioner")
        {
            Description =
                "Partition keys like Java (murmur2), librdkafka (crc32) or Sarama (fnv1a). Default: the topic's key.partitioner; "
                + "a compacted topic is searched for each key's partition.",
        }.AcceptOnlyFromAmong("murmur2", "crc32", "fnv1a");

    public Option<string?> Timestamp { get; } =
        Parameter.WithValue<string?>("--timestamp", "TIME", "The timestamp of every record: ISO 8601, or ms since 1970. Default: now.");

    public Option<CompressionCodec> Codec { get; } = CodecOption.Create();

    public Option<short?> Acks { get; } = AcksOption.Create();

    public Option<bool> Report { get; } = new("--report") { Description = "Print the offsets of the records at the end." };

    public void AddTo(Command command)
    {
        command.Arguments.Add(Topic);
        Option[] input = [Files, Format, Base64, Whole, KeySeparator, KeyOptional, ValueSchema, KeySchema];
        Option[] record = [Key, Headers, NullText, Partition, Partitioner, Timestamp, Delay];
        Array.ForEach([.. input, .. record, Codec, Acks, Report], command.Options.Add);
    }
}
