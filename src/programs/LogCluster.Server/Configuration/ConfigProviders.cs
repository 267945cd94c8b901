using System.Collections;
using System.Text.RegularExpressions;
using LogCluster.Core;
using LogCluster.Metadata.Configuration;

namespace LogCluster.Server.Configuration;

/// <summary>
/// Resolves references in settings through Kafka's <c>config.providers</c> (KIP-297). <c>${env:NAME}</c> reads an environment variable,
/// <c>${file:PATH:KEY}</c> a properties file entry, and <c>${directory:PATH:FILE}</c> a whole file. The configuration defines the provider
/// names.
/// </summary>
internal static partial class ConfigProviders
{
    private const string Key = "config.providers";

    /// <summary>
    /// Replaces all provider references in the values. If a reference is invalid, returns null and sets <paramref name="fault"/> to the
    /// error message.
    /// </summary>
    public static List<ConfigValue>? Resolve(List<ConfigValue> values, IDictionary environment, out string? fault)
    {
        fault = null;
        if (values.FindLast(value => value.Key == Key)?.Value is not { Length: > 0 } names)
            return values;
        var providers = new SortedDictionary<string, string>(StringComparer.Ordinal);
        foreach (var name in ConfigDefinition.SplitList(names))
        {
            var className = values.FindLast(value => value.Key == $"{Key}.{name}.class")?.Value;
            providers[name] = className?.Split('.')[^1] ?? "";
            if (providers[name] is "EnvVarConfigProvider" or "FileConfigProvider" or "DirectoryConfigProvider")
                continue;
            fault =
                $"{Key}.{name}.class is {className ?? "not set"}; supported classes are EnvVarConfigProvider, FileConfigProvider "
                + "and DirectoryConfigProvider.";
            return null;
        }

        try
        {
            return
            [
                .. values
                    .Where(value => !value.Key.StartsWith($"{Key}.", StringComparison.Ordinal))
                    .Select(value =>
                        value with
                        {
                            Value = value.Value is null
                                ? null
                                : Reference().Replace(value.Value, found => Find(found, value.Key, providers, environment)),
                        }
                    ),
            ];
        }
        catch (Exception e) when (e is IOException or UnauthorizedAccessException)
        {
            fault = e.Message;
            return null;
        }
    }

    private static string Find(Match reference, string key, SortedDictionary<string, string> providers, IDictionary environment)
    {
        if (!providers.TryGetValue(reference.Groups["provider"].Value, out var provider))
            return reference.Value;
        var (path, name) = (reference.Groups["path"].Value, reference.Groups["name"].Value);
        var found = provider switch
        {
            "EnvVarConfigProvider" => environment[name] as string,
            "DirectoryConfigProvider" => TextFile.Read(Path.Combine(path, name)),
            _ => PropertiesFile.Parse(TextFile.ReadLines(path)).LastOrDefault(entry => entry.Key == name).Value,
        };
        return found ?? throw new IOException($"{key} refers to {reference.Value}, which does not exist.");
    }

    [GeneratedRegex(@"\$\{(?<provider>[^:{}]+):(?:(?<path>[^:{}]*):)?(?<name>[^:{}]*)\}")]
    private static partial Regex Reference();
}
