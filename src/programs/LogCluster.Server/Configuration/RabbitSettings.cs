using System.Collections;
using System.Text.RegularExpressions;
using LogCluster.Core;

namespace LogCluster.Server.Configuration;

/// <summary>
/// Reads RabbitMQ settings from environment variables, rabbitmq.conf, conf.d, and simple values in Erlang formats. Keys are converted to
/// their rabbitmq.conf names where possible. Throws <see cref="IOException"/> for an unreadable file.
/// </summary>
internal static partial class RabbitSettings
{
    public const string Prefix = "RABBITMQ_";

    /// <summary>
    /// The environment variable for the data directory, which both RabbitMQ's image and LogCluster's drop-in replacement set.
    /// </summary>
    public const string DataVariable = "RABBITMQ_DATA_DIR";

    private const string Folder = "/etc/rabbitmq";

    /// <summary>
    /// Reads all RabbitMQ settings; later entries override earlier entries. Outside the image, /etc/rabbitmq is ignored, because it belongs
    /// to a real RabbitMQ.
    /// </summary>
    public static List<RabbitSetting> Read(IDictionary environment)
    {
        var variables = environment
            .Keys.OfType<string>()
            .Where(name => name.StartsWith(Prefix, StringComparison.Ordinal) && environment[name] is string { Length: > 0 })
            .Where(name => !EnvironmentSettings.IsServiceLink(name[Prefix.Length..].Split('_'), (string)environment[name]!))
            .Order(StringComparer.Ordinal)
            .Select(name => new RabbitSetting(name[Prefix.Length..].ToLowerInvariant(), (string)environment[name]!, name))
            .ToList();
        var isImage = variables.Exists(variable => variable.Origin == DataVariable);
        List<RabbitSetting> settings = [];
        foreach (
            var file in FilesAt("config_file", $"{Folder}/rabbitmq")
                .Concat(FilesAt("config_files", $"{Folder}/conf.d"))
                .Concat(FilesAt("advanced_config_file", $"{Folder}/advanced.config"))
        )
            settings.AddRange(
                file.EndsWith(".config", StringComparison.Ordinal)
                    ? OfTerms(file)
                    : OfConf(file, environment).Select(one => one with { IsFromConf = true })
            );
        foreach (var file in FilesAt("enabled_plugins_file", $"{Folder}/enabled_plugins"))
            settings.AddRange(
                Word().Matches(WithoutComments(file)).Select(name => new RabbitSetting("plugin", name.Value, $"the plugin {name.Value}"))
            );
        foreach (var file in FilesAt("conf_env_file", $"{Folder}/rabbitmq-env.conf"))
            settings.AddRange(
                OfConf(file, environment).Select(one => one with { Key = one.Key.Replace("rabbitmq_", "", StringComparison.Ordinal) })
            );
        return
        [
            .. settings,
            .. variables.SelectMany(variable => variable.Key == "server_additional_erl_args" ? OfArguments(variable) : [variable]),
        ];

        IEnumerable<string> FilesAt(string key, string usual)
        {
            var named = variables.Find(variable => variable.Key == key);
            variables.Remove(named!);
            if ((named?.Value ?? (isImage ? usual : null)) is not { } path)
                return [];
            if (key == "config_files" && Directory.Exists(path))
                return Directory.GetFiles(path, "*.conf").Order(StringComparer.Ordinal);
            var found = new[] { path, $"{path}.conf", $"{path}.config" }.Where(File.Exists).ToList();
            return found is [] && named is not null
                ? throw new IOException($"{named.Origin} refers to {path}, which is not a file.")
                : found;
        }
    }

    private static IEnumerable<RabbitSetting> OfConf(string file, IDictionary environment) =>
        from line in TextFile.ReadLines(file)
        let parts = line.Split('=', 2, StringSplitOptions.TrimEntries)
        where parts[0] is [not '#', ..]
        let value = Reference()
            .Replace(ValueOf(parts.ElementAtOrDefault(1) ?? ""), name =>
                environment[name.Groups["name"].Value] as string
                ?? throw new IOException($"{file} requires the environment variable {name.Groups["name"]}.")
            )
        select new RabbitSetting(parts[0].ToLowerInvariant(), value, $"{(parts.Length == 2 ? parts[0] : "a line")} in {file}");

    /// <summary>Extracts the value from a rabbitmq.conf entry. Only single quotes keep a # from beginning a comment.</summary>
    private static string ValueOf(string text) =>
        text is ['\'', .. var rest] && rest.Contains('\'', StringComparison.Ordinal)
            ? rest[..rest.IndexOf('\'', StringComparison.Ordinal)]
            : text.Split('#')[0].Trim();

    /// <summary>Reads the settings in a file of Erlang terms, ignoring the application names that group them.</summary>
    private static IEnumerable<RabbitSetting> OfTerms(string file) =>
        Term()
            .Matches(WithoutComments(file))
            .Where(term => term.Groups["key"].Value is not ("rabbit" or "rabbitmq_management"))
            .Select(term => OfErlang(term, file));

    private static IEnumerable<RabbitSetting> OfArguments(RabbitSetting variable) =>
        Argument().Matches(variable.Value).Select(argument => OfErlang(argument, variable.Origin)).DefaultIfEmpty(variable);

    private static RabbitSetting OfErlang(Match match, string source) =>
        new(match.Groups["key"].Value, match.Groups["value"].Value, $"{match.Groups["key"].Value} in {source}");

    private static string WithoutComments(string file) => Comment().Replace(TextFile.Read(file), "${text}");

    [GeneratedRegex("""(?<text>"[^"]*")|%.*""", RegexOptions.ExplicitCapture)]
    private static partial Regex Comment();

    [GeneratedRegex(@"\w+")]
    private static partial Regex Word();

    [GeneratedRegex(@"\$\((?<name>\w+)\)", RegexOptions.ExplicitCapture)]
    private static partial Regex Reference();

    /// <summary>
    /// Matches an Erlang key-value tuple. Any value but a text, a word, or a list of at most one number is read as empty.
    /// </summary>
    [GeneratedRegex(
        """\{\s*'?(?<key>[a-z]\w*)'?\s*,\s*(((<<)?"(?<value>[^"\\]*)"(>>)?|(?<value>\[\s*\]|\w+)|\[\s*(?<value>\d+)\s*\])\s*\})?""",
        RegexOptions.ExplicitCapture
    )]
    private static partial Regex Term();

    [GeneratedRegex(
        """(^|\s)-\w+\s+(?<key>[a-z]\w*)\s+('?(<<)?\\?"(?<value>[^"\\]*)\\?"(>>)?'?|(?<value>\S+))""",
        RegexOptions.ExplicitCapture
    )]
    private static partial Regex Argument();
}

/// <summary>One RabbitMQ setting and its source.</summary>
/// <param name="Origin">Identifies the setting in messages, without revealing its value.</param>
internal sealed record RabbitSetting(string Key, string Value, string Origin)
{
    /// <summary>Whether it is a line of rabbitmq.conf or conf.d, in which every key must be known.</summary>
    public bool IsFromConf { get; init; }
}
