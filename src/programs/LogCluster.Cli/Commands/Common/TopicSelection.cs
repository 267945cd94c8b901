using System.CommandLine;
using System.Globalization;
using LogCluster.Admin;
using LogCluster.Admin.Connections;
using LogCluster.Cli.Output;

namespace LogCluster.Cli.Commands.Common;

/// <summary>
/// <c>--topic NAME[:0,1,...]</c>, repeatable: selects topics or some of their partitions. It also accepts the partition notation of logs
/// and health reports, <c>orders-0</c>, unless a topic has that name.
/// </summary>
internal static class TopicSelection
{
    public static Option<string[]> Option() =>
        Parameter.Repeatable("--topic", "NAME[:N,...]", "A topic, or partitions of it (orders:0,1); repeatable.", "-t");

    /// <summary>
    /// Parses NAME[:0,1,...] values into topics and partition lists. A null list selects all partitions. Topic names never contain a colon.
    /// </summary>
    public static IReadOnlyList<(string Topic, IReadOnlyList<int>? Partitions)> Parse(IEnumerable<string> texts) =>
        [.. texts.Select(Parse)];

    private static (string Topic, IReadOnlyList<int>? Partitions) Parse(string text)
    {
        var colon = text.IndexOf(':', StringComparison.Ordinal);
        if (colon < 0)
            return (text, null);
        var partitions = new List<int>();
        foreach (var number in text[(colon + 1)..].Split(','))
        {
            if (!int.TryParse(number, NumberStyles.None, CultureInfo.InvariantCulture, out var partition))
                throw new WrongCommandLineException($"--topic {text}: \"{number}\" is not a partition; use orders or orders:0,1.");
            partitions.Add(partition);
        }

        return (text[..colon], partitions);
    }

    /// <summary>Checks whether a partition is selected. An empty selection contains all.</summary>
    public static bool Contains(IReadOnlyList<(string Topic, IReadOnlyList<int>? Partitions)> selected, TopicPartition partition) =>
        selected.Count == 0
        || selected.Any(entry =>
            (entry.Topic == partition.Topic && entry.Partitions?.Contains(partition.Partition) != false)
            || (entry.Partitions is null && entry.Topic == partition.ToString())
        );

    /// <summary>Expands a selection to its partitions. Fails the command when a topic or partition does not exist.</summary>
    public static async Task<SortedSet<TopicPartition>> ResolveAsync(
        AdminClient admin,
        IReadOnlyList<(string Topic, IReadOnlyList<int>? Partitions)> selected,
        bool withHidden = false
    )
    {
        var metadata = await admin.Cluster.DescribeAsync(
            selected
                .SelectMany(entry => new[] { entry.Topic, AsPartition(entry.Topic)?.Topic })
                .OfType<string>()
                .Distinct(StringComparer.Ordinal),
            withHidden
        );
        var found = new SortedSet<TopicPartition>();
        foreach (var (typed, listed) in selected)
        {
            var (name, partitions) = (typed, listed);
            if (
                listed is null
                && !metadata.Topics.ContainsKey(typed)
                && AsPartition(typed) is { } printed
                && metadata.Topics.ContainsKey(printed.Topic)
            )
                (name, partitions) = (printed.Topic, [printed.Partition]);
            var topic = metadata.Require(name);
            foreach (var partition in partitions ?? [.. topic.Partitions.Select(known => known.Partition)])
                found.Add(topic.RequirePartition(partition));
        }

        return found;
    }

    /// <summary>Parses a partition as logs print it, <c>orders-0</c>; null for other text.</summary>
    private static TopicPartition? AsPartition(string text) =>
        text.LastIndexOf('-') is var dash and > 0
        && int.TryParse(text.AsSpan(dash + 1), NumberStyles.None, CultureInfo.InvariantCulture, out var partition)
            ? new TopicPartition(text[..dash], partition)
            : null;
}

/// <summary><c>--if-exists</c>: makes a command skip topics that do not exist.</summary>
internal static class IfExistsOption
{
    public static Option<bool> Create() => new("--if-exists") { Description = "Skip topics that do not exist." };

    /// <summary>Returns the named topics. A missing topic is skipped with <c>--if-exists</c>, and otherwise fails the command.</summary>
    public static List<TopicInfo> Select(
        CommandContext context,
        Option<bool> ifExists,
        ClusterMetadata metadata,
        IEnumerable<string> names
    ) => [.. names.Where(name => !(context.Get(ifExists) && IsMissing(metadata, name))).Select(metadata.Require)];

    public static bool IsMissing(ClusterMetadata metadata, string topic) =>
        metadata.Errors.GetValueOrDefault(topic) == ErrorCode.UnknownTopicOrPartition;
}

/// <summary>Repeatable options of the form NAME=VALUE.</summary>
internal static class NamedValues
{
    public static Option<string[]> Option(string name, string description) => Parameter.Repeatable(name, "NAME=VALUE", description);

    /// <summary>Parses settings, whose values may be durations: <c>retention.ms=7d</c>.</summary>
    public static IReadOnlyList<KeyValuePair<string, string>> ParseSettings(string option, IEnumerable<string>? values) =>
        [.. Parse(option, values).Select(entry => KeyValuePair.Create(entry.Key, Units.ParseSetting(entry.Key, entry.Value)))];

    public static IReadOnlyList<KeyValuePair<string, string>> Parse(string option, IEnumerable<string>? values)
    {
        var parsed = new List<KeyValuePair<string, string>>();
        foreach (var value in values ?? [])
        {
            var equals = value.IndexOf('=', StringComparison.Ordinal);
            if (equals <= 0)
                throw new WrongCommandLineException($"{option} requires NAME=VALUE, not {value}.");
            parsed.Add(new(value[..equals].Trim(), value[(equals + 1)..]));
        }

        return parsed;
    }
}
