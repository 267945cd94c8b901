using System.CommandLine.Parsing;
using System.Globalization;

namespace LogCluster.Cli.Commands.Common;

/// <summary>Parses the duration values of timeout and wait options. A number without a unit means seconds.</summary>
internal static class TypedDuration
{
    public static TimeSpan? TryParse(string text) =>
        int.TryParse(text, NumberStyles.None, CultureInfo.InvariantCulture, out var seconds)
            ? TimeSpan.FromSeconds(seconds)
            : Units.ParseDuration(text);

    /// <summary>Parses a duration of at least a second, or reports an error to the parser.</summary>
    public static TimeSpan? ParseUpTo(TimeSpan longest, string option, ArgumentResult result)
    {
        var text = result.Tokens[0].Value;
        if (TryParse(text) is { TotalSeconds: >= 1 } duration && duration <= longest)
            return duration;
        result.AddError($"{option} {text}: use a duration from 1s to {longest.TotalHours}h, such as 5s.");
        return null;
    }
}
