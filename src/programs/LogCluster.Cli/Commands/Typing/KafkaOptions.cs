using System.CommandLine;
using System.Text.Json;
using LogCluster.Cli.Output;

namespace LogCluster.Cli.Commands.Typing;

/// <summary>
/// Translates the options of Kafka scripts and rpk to logctl options. The help omits these aliases. A translation applies only if the
/// command has the corresponding logctl option or argument.
/// </summary>
internal static class KafkaOptions
{
    /// <summary>
    /// Maps other tools' option names to logctl's. A target in angle brackets is an argument; a target's second word is its value.
    /// </summary>
    private static readonly (string Theirs, string Ours)[] Names =
    [
        ("--bootstrap-server", "--bootstrap"),
        ("--bootstrap-servers", "--bootstrap"),
        ("--broker-list", "--bootstrap"),
        ("--brokers", "--bootstrap"),
        ("--replication-factor", "--replicas"),
        ("--replica-assignment", "--assignment"),
        ("--validate-only", "--dry-run"),
        ("--if-not-exists", "--if-absent"),
        ("--under-replicated-partitions", "--under-replicated"),
        ("--unavailable-partitions", "--unavailable"),
        ("--under-min-isr-partitions", "--under-min-isr"),
        ("--at-min-isr-partitions", "--at-min-isr"),
        ("--all-topic-partitions", "--all"),
        ("--from-beginning", "--from earliest"),
        ("--offset", "--from"),
        ("--offset", "--to"),
        ("--max-messages", "--count"),
        ("--num", "--count"),
        ("--compression-codec", "--codec"),
        ("--compression-type", "--codec"),
        ("--compression", "--codec"),
        ("--request-required-acks", "--acks"),
        ("--num-records", "--records"),
        ("--record-size", "--size"),
        ("--to-earliest", "--to earliest"),
        ("--to-latest", "--to latest"),
        ("--to-offset", "--to"),
        ("--to-datetime", "--to"),
        ("--by-duration", "--to"),
        ("--to-current", "--shift 0"),
        ("--shift-by", "--shift"),
        ("--from-file", "--file"),
        ("--add-config", "--set"),
        ("--add-config-file", "--set"),
        ("--delete-config", "--unset"),
        ("--transactional-id", "<transactional-id>"),
        ("--transactional-id-pattern", "--pattern"),
        ("--duration-filter", "--older-than"),
        ("--topic", "<topic>"),
        ("--group", "<group>"),
        ("--topic", "<resource>topic/"),
        ("--broker", "<resource>broker/"),
        ("--group", "<resource>group/"),
        ("--client-metrics", "<resource>client-metrics/"),
    ];

    /// <summary>
    /// The options to ignore because they request logctl's default behavior. Each applies to commands that have the option <c>In</c>.
    /// </summary>
    private static readonly (string Theirs, string In, bool HasValue)[] Needless =
    [
        ("--execute", "--dry-run", false),
        ("--exclude-internal", "--internal", false),
        ("--exclude-internal", "--under-replicated", false),
        ("--offsets", "--members", false),
        ("--state", "--members", false),
        ("--verbose", "--members", false),
        ("--all-groups", "--members", false),
        ("--all-groups", "--total", false),
        ("--all-partitions", "--text", false),
        ("--timeout-ms", "--follow", true),
        ("--sync", "--acks", false),
        ("--exclude-internal-topics", "--time", false),
    ];

    /// <summary>Maps the action options of Kafka scripts to logctl commands.</summary>
    private static readonly (string Command, string Theirs, string[] Ours)[] Actions =
    [
        ("groups", "--reset-offsets", ["offsets", "reset"]),
        ("groups", "--delete-offsets", ["offsets", "delete"]),
    ];

    /// <summary>Returns the logctl command for a Kafka script action, such as <c>--reset-offsets</c>; null for an unknown action.</summary>
    public static string[]? FindAction(Command command, string word) =>
        Array.Find(Actions, action => action.Command == command.Name && action.Theirs == word).Ours;

    /// <summary>
    /// Returns whether a Kafka script applies this action without <c>--execute</c>. Existing scripts rely on that, so logctl must not
    /// merely preview it.
    /// </summary>
    public static bool ExecutesAtOnce(string action) =>
        action is "--delete" or "--delete-offsets" or "--election-type" or "--add-config" or "--add-config-file" or "--delete-config";

    /// <summary>Returns the Kafka and rpk option names that a command accepts, for spelling suggestions.</summary>
    public static IEnumerable<string> NamesFor(Command command) =>
        Names
            .Concat(Needless.Select(name => (name.Theirs, Ours: name.In)))
            .Where(name => HasTarget(command, name.Ours))
            .Select(name => name.Theirs);

    /// <summary>Translates the option at <paramref name="at"/> and moves on to its value. False when the option is unknown.</summary>
    public static bool TryTranslate(Command command, List<string> words, ref int at, List<string> arguments, List<string> rest)
    {
        var equals = words[at].IndexOf('=', StringComparison.Ordinal);
        var name = equals < 0 ? words[at] : words[at][..equals];
        if (Array.Find(Needless, option => option.Theirs == name && HasTarget(command, option.In)) is { Theirs: not null } needless)
        {
            at += needless.HasValue && equals < 0 ? 1 : 0;
            return true;
        }

        // Both have two values, of which one is the default here.
        if (name == "--election-type" && HasTarget(command, "--unclean"))
            return AddChoice(
                name,
                equals < 0 ? ValueAt(words, name, ++at) : words[at][(equals + 1)..],
                "preferred",
                "unclean",
                "--unclean",
                rest
            );
        if (name == "--isolation-level" && HasTarget(command, "--committed"))
            return AddChoice(
                name,
                equals < 0 ? ValueAt(words, name, ++at) : words[at][(equals + 1)..],
                "read_uncommitted",
                "read_committed",
                "--committed",
                rest
            );

        if (name == "--partition" && HasTarget(command, "--unclean") && arguments.Count > 0)
        {
            arguments[^1] += $":{ValueAt(words, name, ++at)}";
            return true;
        }

        if (name == "--path-to-json-file" && HasTarget(command, "--unclean"))
        {
            arguments.AddRange(PartitionsIn(ValueAt(words, name, ++at)));
            return true;
        }

        if (name == "--broker-defaults" && HasTarget(command, "<resource>"))
        {
            arguments.Add("broker");
            return true;
        }

        if (IsEntity(name) && HasTarget(command, "<resource>"))
        {
            arguments.Add(EntityOf(words, ref at));
            return true;
        }

        var ours = Array.Find(Names, candidate => candidate.Theirs == name && HasTarget(command, candidate.Ours)).Ours;
        if (ours is null)
            return false;
        if (ours.Split(' ') is [var option, var value])
            rest.AddRange([option, value]);
        else if (TypedWords.OptionOf(command, ours) is { } known && TypedWords.IsSwitch(known))
            rest.Add(ours);
        // The console producer takes it without a value, too.
        else if (name == "--compression-codec" && equals < 0 && (at + 1 == words.Count || words[at + 1].StartsWith('-')))
            rest.AddRange([ours, "gzip"]);
        else
            AddValue(ours, name, equals < 0 ? ValueAt(words, name, ++at) : words[at][(equals + 1)..], arguments, rest);
        return true;
    }

    private static void AddValue(string ours, string theirs, string value, List<string> arguments, List<string> rest)
    {
        if (ours[0] == '<')
            arguments.Add(ours[(ours.IndexOf('>', StringComparison.Ordinal) + 1)..] + value);
        else if (theirs == "--add-config-file")
            rest.AddRange(ReadProperties(theirs, value).SelectMany(entry => new[] { ours, $"{entry.Key}={entry.Value}" }));
        else if (theirs is "--add-config" or "--delete-config")
            rest.AddRange(SplitConfigs(value).SelectMany(config => new[] { ours, config }));
        else
            rest.AddRange([ours, value]);
    }

    private static bool HasTarget(Command command, string ours) =>
        ours[0] == '<'
            ? command.Arguments.Any(argument => argument.Name == ours[1..ours.IndexOf('>', StringComparison.Ordinal)])
            : TypedWords.OptionOf(command, ours.Split(' ')[0]) is not null;

    private static string ValueAt(List<string> words, string name, int at) =>
        at < words.Count ? words[at] : throw new WrongCommandLineException($"{name} requires a value.");

    private static bool AddChoice(string name, string value, string normal, string other, string ours, List<string> rest)
    {
        if (value.Equals(other, StringComparison.OrdinalIgnoreCase))
            rest.Add(ours);
        else if (!value.Equals(normal, StringComparison.OrdinalIgnoreCase))
            throw new WrongCommandLineException($"{name} {value}: use {normal} or {other}.");
        return true;
    }

    /// <summary>
    /// Reads the partitions in a file of kafka-leader-election: <c>{"partitions": [{"topic": "orders", "partition": 1}]}</c>.
    /// </summary>
    private static IEnumerable<string> PartitionsIn(string path)
    {
        try
        {
            using var content = JsonDocument.Parse(Read("--path-to-json-file", path));
            return
            [
                .. content
                    .RootElement.GetProperty("partitions")
                    .EnumerateArray()
                    .Select(entry => $"{entry.GetProperty("topic").GetString()}:{entry.GetProperty("partition").GetInt32()}"),
            ];
        }
        catch (Exception e) when (e is JsonException or InvalidOperationException or KeyNotFoundException or FormatException)
        {
            throw new WrongCommandLineException(
                $"{path} does not list partitions, such as {{\"partitions\": [{{\"topic\": \"orders\", \"partition\": 1}}]}}."
            );
        }
    }

    private static IEnumerable<(int Line, string Key, string Value)> ReadProperties(string option, string path) =>
        PropertiesFile.Parse(Read(option, path).Split('\n', StringSplitOptions.TrimEntries));

    private static string Read(string option, string path)
    {
        try
        {
            return TextFile.Read(path);
        }
        catch (Exception e) when (e is IOException or UnauthorizedAccessException)
        {
            throw new WrongCommandLineException($"{option} {path}: {e.Message}");
        }
    }

    private static bool IsEntity(string name) => name is "--entity-type" or "--entity-name" or "--entity-default";

    /// <summary>Translates <c>--entity-type topics --entity-name orders</c>, in either order, to <c>topic/orders</c>.</summary>
    private static string EntityOf(List<string> words, ref int at)
    {
        var given = new SortedDictionary<string, string>(StringComparer.Ordinal);
        for (; at < words.Count && IsEntity(words[at]); at++)
            given[words[at]] = words[at] == "--entity-default" ? "" : ValueAt(words, words[at], ++at);
        at--;
        if (!given.TryGetValue("--entity-type", out var type) || given.Count != 2)
            throw new WrongCommandLineException("--entity-type must be followed by --entity-name NAME or --entity-default.");
        // Its types are plurals: topics, brokers, groups and client-metrics.
        var ours = type == "client-metrics" ? type : type.TrimEnd('s');
        return given.TryGetValue("--entity-name", out var name) ? $"{ours}/{name}" : ours;
    }

    /// <summary>Splits a Kafka settings list at commas, except inside brackets: <c>a=1,b=[x,y]</c>.</summary>
    private static IEnumerable<string> SplitConfigs(string text)
    {
        var start = 0;
        var depth = 0;
        for (var i = 0; i <= text.Length; i++)
        {
            if (i < text.Length && text[i] is '[' or ']')
                depth += text[i] == '[' ? 1 : -1;
            if (i < text.Length && (text[i] != ',' || depth > 0))
                continue;
            yield return text[start..i].Replace("[", "", StringComparison.Ordinal).Replace("]", "", StringComparison.Ordinal);
            start = i + 1;
        }
    }
}
