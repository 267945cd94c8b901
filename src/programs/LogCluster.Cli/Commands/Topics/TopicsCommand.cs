using System.CommandLine;
using LogCluster.Admin.Connections;
using LogCluster.Admin.Nodes;
using LogCluster.Admin.Topics;
using LogCluster.Cli.Commands.Common;
using LogCluster.Cli.Output;

namespace LogCluster.Cli.Commands.Topics;

/// <summary><c>logctl topics</c>: the commands that show and change topics.</summary>
internal static class TopicsCommand
{
    public static LogctlCommand Create(CommonOptions common) =>
        new(
            "topics",
            "Create, inspect, configure, trim and delete topics.",
            "logctl topics list",
            "logctl topics create orders --partitions 12"
        )
        {
            TopicsListCommand.Create(common),
            TopicsCreateCommand.Create(common),
            TopicsDescribeCommand.Create(common),
            TopicsAnalyzeCommand.Create(common),
            TopicsAlterCommand.Create(common),
            TopicsApplyCommand.Create(common),
            TopicsTrimCommand.Create(common),
            TopicsDeleteCommand.Create(common),
        };

    /// <summary>Shows each success as a row, and each failure on stderr. Returns the exit code.</summary>
    public static int Show(List<TopicOutcome> outcomes, Action<TopicOutcome> writeRow)
    {
        outcomes.FindAll(topic => topic.Failure is null).ForEach(writeRow);
        var failures = outcomes.Select(topic => topic.Failure).OfType<string>().ToList();
        failures.ForEach(CommandContext.Errors.WriteLine);
        return failures.Count == 0 ? ExitCode.Done : ExitCode.Failed;
    }
}

/// <summary><c>logctl topics list</c>: prints one row for each topic.</summary>
internal static class TopicsListCommand
{
    public static LogctlCommand Create(CommonOptions common)
    {
        var names = Parameter.Words("topic", "Names of topics, or a regular expression. Default: all.");
        var internals = new Option<bool>("--internal") { Description = "Include internal topics." };
        return new LogctlCommand(
            "list",
            "List topics.",
            "logctl topics list",
            "logctl topics list 'orders.*'",
            "logctl topics list --internal --output csv"
        )
        {
            names,
            internals,
        }.WithAction(common, async context =>
        {
            var typed = await TypedPattern.FindTopicsAsync(context.Admin, context.Get(names));
            var metadata = await context.Cluster.DescribeAsync(typed.Length == 0 ? null : typed);
            foreach (var name in typed)
                metadata.Require(name);
            var silent = await context.Cluster.Probes.FindSilentAsync();
            using var rows = context.List("No topics.", "topic", "partitions", "replicas", "underReplicated", "offline", "id");
            foreach (var topic in metadata.Topics.Values.Where(topic => typed.Length > 0 || context.Get(internals) || !topic.IsInternal))
            {
                rows.Write(
                    topic.Name,
                    topic.Partitions.Count,
                    topic.Partitions.Count == 0 ? 0 : topic.Partitions.Max(partition => partition.Replicas.Count),
                    Tinted(topic.CountUnderReplicated(silent), Tone.Warning),
                    Tinted(topic.CountOffline(silent), Tone.Bad),
                    topic.Id.ToString()
                );
            }
        });
    }

    private static Shown Tinted(int count, Tone tone) => new(count, Tone: count > 0 ? tone : Tone.Plain);
}

/// <summary><c>logctl topics describe</c>: prints one row for each partition, with the offsets of its log.</summary>
internal static class TopicsDescribeCommand
{
    private static readonly string[] Columns =
    [
        "topic",
        "partition",
        "leader",
        "leaderEpoch",
        "replicas",
        "isr",
        "elr",
        "offline",
        "logStartOffset",
        "logEndOffset",
    ];
    private static readonly string[] TimedColumns = ["offset"];
    private static readonly string[] RemovalColumns = ["lastRemoval", "removedOffsets", "removedBecause"];
    private static readonly string[] TierColumns = ["localBytes|on disk", "remoteBytes|in bucket"];

    public static LogctlCommand Create(CommonOptions common)
    {
        var names = Parameter.Words("topic", "Names of the topics, or a regular expression. Default: all except internal topics.");
        var time = Parameter.WithValue<string?>("--time", "WHEN", $"Add the offset at this time: {OffsetTime.Help}.");
        var filter = new PartitionFilter();
        var ifExists = IfExistsOption.Create();
        var watch = WatchOption.Create();
        return new LogctlCommand(
            "describe",
            "Describe the partitions of topics.",
            "logctl topics describe orders",
            "logctl topics describe --under-replicated --watch 5",
            "logctl topics describe orders --time 2h"
        )
        {
            names,
            time,
            filter.UnderReplicated,
            filter.UnderMinInSync,
            filter.AtMinInSync,
            filter.Unavailable,
            ifExists,
            watch,
        }.WithAction(common, context => WatchOption.RunAsync(context, watch, async () =>
            {
                long? timestamp = context.Get(time) is { } when ? OffsetTime.Parse(when) : null;
                var typed = await context.Queues.TopicsAsync(
                    await TypedPattern.FindTopicsAsync(context.Admin, context.Get(names), context.Get(ifExists))
                );
                var missing = context.Get(ifExists) ? await context.Cluster.DescribeAsync(typed) : null;
                var existing = typed.Where(name => missing is null || !IfExistsOption.IsMissing(missing, name)).ToArray();
                if (existing.Length > 0 || context.Get(names).Length == 0)
                    await ShowAsync(context, existing, filter, timestamp);
                else
                    CommandContext.Errors.WriteLine("There is no such topic.");
            }));
    }

    private static async Task ShowAsync(CommandContext context, string[] names, PartitionFilter filter, long? timestamp)
    {
        var selected = names.Length == 0 ? null : await TopicSelection.ResolveAsync(context.Admin, TopicSelection.Parse(names));
        var topics = await context.Admin.Topics.DescribeAsync(
            selected?.Select(partition => partition.Topic).Distinct(StringComparer.Ordinal).ToList()
        );
        if (names.Length == 0)
            topics = [.. topics.Where(topic => !topic.IsInternal)];
        var silent = await context.Cluster.Probes.FindSilentAsync();
        var places = await filter.ApplyAsync(
            context,
            [.. topics.SelectMany(topic => topic.Places).Where(place => selected?.Contains(place.Id) != false)],
            silent
        );
        var starts = await context.Admin.Offsets.FindKnownAsync(places, OffsetClient.Earliest);
        var ends = await context.Admin.Offsets.FindKnownAsync(places.Where(place => starts.ContainsKey(place.Id)), OffsetClient.Latest);
        var timed = timestamp is { } time
            ? await context.Admin.Offsets.FindKnownAsync(places.Where(place => starts.ContainsKey(place.Id)), time)
            : [];
        // Most tables need no columns for removals. Scripts always get them.
        var showsRemovals = context.Format != OutputFormat.Table || starts.Values.Any(start => start.LastRemoval is not null);
        var tiered = await FindTieredAsync(context, places.Select(place => place.Id.Topic).ToHashSet(StringComparer.Ordinal));
        var showsTiers = context.Format != OutputFormat.Table || tiered.Count > 0;
        using var rows = context.List(
            filter.IsGiven(context) ? "No such partitions." : "No topics.",
            [.. Columns, .. timestamp is null ? [] : TimedColumns, .. showsRemovals ? RemovalColumns : [], .. showsTiers ? TierColumns : []]
        );
        foreach (var (id, partition) in places)
        {
            var offline = partition.Offline.Concat(partition.Replicas.Where(silent.Contains)).Distinct().ToList();
            rows.Write([
                id.Topic,
                id.Partition,
                Shown.BadIf(partition.IsOfflineWithout(silent), partition.Leader.Value),
                partition.LeaderEpoch,
                partition.Replicas,
                new Shown(partition.InSync, Tone: partition.InSync.Count < partition.Replicas.Count ? Tone.Warning : Tone.Plain),
                partition.EligibleLeaders,
                Shown.BadIf(offline.Count > 0, offline),
                OffsetOf(starts, id),
                OffsetOf(ends, id),
                .. timestamp is null ? Array.Empty<object?>() : [OffsetOf(timed, id)],
                .. showsRemovals ? CellsOf(starts.GetValueOrDefault(id).LastRemoval) : [],
                .. showsTiers ? CellsOf(tiered[id]) : [],
            ]);
        }
    }

    /// <summary>
    /// Returns the tiered replicas of the given topics, by partition. Queries all brokers only if a topic has tiered storage enabled.
    /// </summary>
    private static async Task<ILookup<TopicPartition, LogSize>> FindTieredAsync(CommandContext context, HashSet<string> topics)
    {
        var settings = await context.Admin.Configs.ReadTopicsAsync(topics, "remote.storage.enable");
        var logs = settings.Any(setting => bool.TryParse(setting.Value, out var isOn) && isOn)
            ? await context.Admin.Directories.ListTieredAsync()
            : [];
        return logs.Where(log => topics.Contains(log.Partition.Topic)).ToLookup(log => log.Partition);
    }

    private static object?[] CellsOf(IEnumerable<LogSize> replicas) =>
        [Shown.Bytes(replicas.Max(log => (long?)log.Bytes)), Shown.Bytes(replicas.Max(log => log.Tier?.RemoteBytes))];

    private static object?[] CellsOf(RecordRemoval? removal) =>
        removal is null
            ? [null, null, null]
            : [TimeText.ToIso(removal.WallClockMs), $"{removal.FromOffset}-{removal.EndOffset - 1}", removal.Reason];

    private static long? OffsetOf(SortedDictionary<TopicPartition, ListedOffset> offsets, TopicPartition partition) =>
        offsets.TryGetValue(partition, out var found) && found.Offset >= 0 ? found.Offset : null;
}

/// <summary>Parses the <c>--time</c> option for offset lookups, accepting the values of kafka-get-offsets.</summary>
internal static class OffsetTime
{
    public const string Help =
        "latest (-1), earliest (-2), max-timestamp (-3), a time (2026-01-31T12:00:00Z, or ms since 1970), or a duration before now (2h30m)";

    /// <summary>Parses the option into a timestamp for ListOffsets.</summary>
    public static long Parse(string text) =>
        text switch
        {
            "-1" or "latest" => OffsetClient.Latest,
            "-2" or "earliest" => OffsetClient.Earliest,
            "-3" or "max-timestamp" => OffsetClient.MaxTimestamp,
            _ => TimeText.TryParseTimeMs(text)
                ?? (
                    Units.ParseDuration(text) is { } ago
                        ? DateTimeOffset.UtcNow.Subtract(ago).ToUnixTimeMilliseconds()
                        : throw new WrongCommandLineException($"--time {text}: use {Help}.")
                ),
        };
}

/// <summary>The options that select partitions by their state. A partition must fit all that are given.</summary>
internal sealed class PartitionFilter
{
    public Option<bool> UnderReplicated { get; } = new("--under-replicated") { Description = "Only under-replicated partitions." };

    public Option<bool> UnderMinInSync { get; } =
        new("--under-min-isr") { Description = "Only partitions with fewer in-sync replicas than min.insync.replicas: acks=all fails." };

    public Option<bool> AtMinInSync { get; } =
        new("--at-min-isr") { Description = "Only partitions where acks=all fails when one more replica is lost." };

    public Option<bool> Unavailable { get; } = new("--unavailable") { Description = "Only partitions without a leader." };

    public bool IsGiven(CommandContext context) =>
        new[] { UnderReplicated, UnderMinInSync, AtMinInSync, Unavailable }.Any(option => context.Get(option));

    public async Task<List<PartitionPlace>> ApplyAsync(CommandContext context, List<PartitionPlace> places, IReadOnlySet<int> silent)
    {
        var needsMinima = context.Get(UnderMinInSync) || context.Get(AtMinInSync);
        var minima = needsMinima
            ? await context.Admin.Configs.MinInSyncAsync(places.Select(place => place.Id.Topic).Distinct(StringComparer.Ordinal))
            : [with(StringComparer.Ordinal)];
        return places.FindAll(place =>
        {
            var inSync = place.Info.InSyncWithout(silent);
            var minimum = minima.GetValueOrDefault(place.Id.Topic, 1);
            return (!context.Get(UnderReplicated) || inSync < place.Info.Replicas.Count)
                && (!context.Get(UnderMinInSync) || inSync < minimum)
                && (!context.Get(AtMinInSync) || inSync == minimum)
                && (!context.Get(Unavailable) || place.Info.IsOfflineWithout(silent));
        });
    }
}
