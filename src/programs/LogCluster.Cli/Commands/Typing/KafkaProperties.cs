using System.CommandLine;
using LogCluster.Cli.Commands.Common;
using LogCluster.Cli.Output;

namespace LogCluster.Cli.Commands.Typing;

/// <summary>
/// Translates Kafka console consumer and producer properties, such as <c>--property print.key=true</c>, to logctl options.
/// </summary>
internal static class KafkaProperties
{
    private const string SeparatorKey = "key.separator";

    private static readonly string[] Options =
    [
        "--property",
        "--formatter-property",
        "--reader-property",
        "--producer-property",
        "--consumer-property",
        "--command-property",
    ];

    /// <summary>Maps Kafka client properties to the equivalent logctl options.</summary>
    private static readonly (string Name, string Ours)[] OfClients =
    [
        ("acks", "--acks"),
        ("compression.type", "--codec"),
        ("group.id", "--group"),
        ("auto.offset.reset", "--from"),
    ];

    /// <summary>The template that Kafka's console consumer prints for each property, in this order.</summary>
    private static readonly (string Name, string Template)[] Printed =
    [
        ("print.timestamp", "CreateTime:%T"),
        ("print.partition", "Partition:%p"),
        ("print.offset", "Offset:%o"),
        ("print.epoch", "Epoch:%e"),
        ("print.headers", "%h"),
        ("print.key", "%k"),
        ("print.value", "%v"),
    ];

    /// <summary>Removes Kafka properties from the command-line arguments, and returns the equivalent logctl options.</summary>
    public static List<string> Translate(Command command, List<string> words)
    {
        var isConsumer = TypedWords.OptionOf(command, "--keys") is not null;
        if (!isConsumer && TypedWords.OptionOf(command, "--key-separator") is null)
            return [];
        var given = Take(words);
        if (given.Count == 0)
            return [];
        var ofClient = new List<string>();
        foreach (
            var (name, ours) in OfClients.Where(property =>
                given.ContainsKey(property.Name) && TypedWords.OptionOf(command, property.Ours) is not null
            )
        )
        {
            ofClient.AddRange([ours, given[name]]);
            given.Remove(name);
        }

        if (given.Count == 0)
            return ofClient;
        var known = isConsumer ? Printed.Select(part => part.Name).Append("line.separator") : ["parse.key", "null.marker", "ignore.error"];
        if (given.Keys.FirstOrDefault(name => name != SeparatorKey && !known.Contains(name, StringComparer.Ordinal)) is { } unknown)
            throw new WrongCommandLineException(
                $"logctl has no counterpart for the property {unknown}.\nTry: {TypedWords.PathOf(command)} --help"
            );
        return isConsumer
            ? [.. ofClient, "--format", TemplateOf(given)]
            :
            [
                .. ofClient,
                .. IsTrue(given, "parse.key") ? new[] { "--key-separator", given.GetValueOrDefault(SeparatorKey, "\\t") } : [],
                .. IsTrue(given, "parse.key") && IsTrue(given, "ignore.error") ? new[] { "--key-optional" } : [],
                .. given.TryGetValue("null.marker", out var marker) ? new[] { "--null", marker } : [],
            ];
    }

    private static SortedDictionary<string, string> Take(List<string> words)
    {
        var given = new SortedDictionary<string, string>(StringComparer.Ordinal);
        for (var at = words.FindIndex(IsProperty); at >= 0; at = words.FindIndex(IsProperty))
        {
            var isJoined = words[at].Contains('=', StringComparison.Ordinal);
            var text = isJoined
                ? words[at][(words[at].IndexOf('=', StringComparison.Ordinal) + 1)..]
                : words.ElementAtOrDefault(at + 1) ?? "";
            foreach (var (name, value) in NamedValues.Parse("--property", [text]))
                given[name] = value;
            words.RemoveRange(at, isJoined ? 1 : 2);
        }

        return given;
    }

    private static bool IsProperty(string word) => Options.Contains(word.Split('=')[0]);

    private static bool IsTrue(SortedDictionary<string, string> given, string name, string normally = "false") =>
        given.GetValueOrDefault(name, normally).Equals("true", StringComparison.OrdinalIgnoreCase);

    private static string TemplateOf(SortedDictionary<string, string> given)
    {
        var parts = Printed
            .Where(part => IsTrue(given, part.Name, part.Name == "print.value" ? "true" : "false"))
            .Select(part => part.Template);
        return string.Join(Escape(given.GetValueOrDefault(SeparatorKey, "\\t")), parts)
            + Escape(given.GetValueOrDefault("line.separator", "\\n"));
    }

    private static string Escape(string text) => text.Replace("%", "%%", StringComparison.Ordinal);
}
