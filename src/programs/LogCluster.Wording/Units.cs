using System.Globalization;
using System.Text.RegularExpressions;

namespace LogCluster.Wording;

/// <summary>Parses and formats human-readable durations and sizes.</summary>
public static partial class Units
{
    private const double SecondsPerMinute = 60;

    private const double SecondsPerHour = 3600;

    private const double SecondsPerDay = 86_400;

    /// <summary>The longest supported duration: 100 years, in ms. Larger setting values effectively mean "never".</summary>
    private const long DurationMsMax = 36_500 * 86_400_000L;

    private static readonly (string Name, long Ms)[] TimeUnits =
    [
        ("day", 86_400_000),
        ("h", 3_600_000),
        ("min", 60_000),
        ("s", 1_000),
        ("ms", 1),
    ];

    private static readonly string[] ByteUnits = ["B", "KB", "MB", "GB", "TB", "PB"];

    /// <summary>Formats a duration rounded to one unit, such as <c>0.2 s</c>, <c>4 min</c> or <c>3 days</c>.</summary>
    public static string Duration(double seconds)
    {
        var (value, unit) = seconds switch
        {
            < SecondsPerMinute => (seconds, "s"),
            < SecondsPerHour => (seconds / SecondsPerMinute, "min"),
            < 2 * SecondsPerDay => (seconds / SecondsPerHour, "h"),
            _ => (seconds / SecondsPerDay, "days"),
        };
        return $"{Short(value)} {unit}";
    }

    /// <summary>Formats a duration exactly, in a form that <see cref="ParseDuration"/> accepts: <c>7 days</c>, <c>1 h 30 min</c>.</summary>
    public static string ExactDuration(long durationMs)
    {
        var parts = new List<string>();
        foreach (var (name, unitMs) in TimeUnits)
        {
            if (durationMs / unitMs is > 0 and var count)
                parts.Add(name == "day" ? Plural.Of(count, name) : $"{count} {name}");
            durationMs %= unitMs;
        }

        return parts.Count == 0 ? "0 ms" : string.Join(' ', parts);
    }

    /// <summary>Reads <c>500ms</c>, <c>2h30m</c>, <c>1w</c>, <c>7 days</c>, or ISO 8601's <c>P1DT2H</c>. Null for anything else.</summary>
    public static TimeSpan? ParseDuration(string text)
    {
        var match = (text.StartsWith('P') ? IsoDuration() : TypedDuration()).Match(text);
        var totalMs = match
            .Groups["number"]
            .Captures.Zip(match.Groups["unit"].Captures)
            .Sum(part => decimal.Parse(part.First.ValueSpan, CultureInfo.InvariantCulture) * MsOf(part.Second.Value));
        return match.Success && totalMs <= DurationMsMax ? TimeSpan.FromTicks((long)(totalMs * TimeSpan.TicksPerMillisecond)) : null;
    }

    /// <summary>Prints the value of a key such as <c>retention.ms</c> as a duration. Other values, also -1, stay as they are.</summary>
    public static string? ShowSetting(string key, string? value) =>
        UnitMsOf(key) is { } unitMs
        && long.TryParse(value, NumberStyles.None, CultureInfo.InvariantCulture, out var count)
        && count > 0
        && count <= DurationMsMax / unitMs
            ? ExactDuration(count * unitMs)
            : value;

    /// <summary>
    /// Converts a duration or size to an integer in the setting's unit. Other values are returned unchanged, for the cluster to validate.
    /// </summary>
    public static string ParseSetting(string key, string value)
    {
        var (text, unit) = (value.Trim(), UnitMsOf(key) * TimeSpan.TicksPerMillisecond);
        long? number = null;
        if (unit is not null && ParseDuration(text) is { Ticks: var ticks } && ticks % unit == 0)
            number = ticks / unit;
        else if (text is [.., 'B' or 'b'] && key.Split('.').Contains("bytes", StringComparer.Ordinal))
            number = ParseSize(text);
        return number?.ToString(CultureInfo.InvariantCulture) ?? value;
    }

    /// <summary>Formats a byte count in decimal units (powers of 1000), as used for disk capacities.</summary>
    public static string Size(long bytes)
    {
        var unit = 0;
        var value = (double)bytes;
        while (value >= 1000 && unit < ByteUnits.Length - 1)
        {
            value /= 1000;
            unit++;
        }

        return $"{Short(value)} {ByteUnits[unit]}";
    }

    /// <summary>Reads a size such as <c>50MB</c> or <c>1.5 GiB</c>; a number alone means bytes. Null for anything else.</summary>
    public static long? ParseSize(string text)
    {
        var isBinary = text.EndsWith("iB", StringComparison.OrdinalIgnoreCase);
        var plain = isBinary ? $"{text[..^2]}B" : text;
        var unit = Array.FindLastIndex(ByteUnits, unit => plain.EndsWith(unit, StringComparison.OrdinalIgnoreCase));
        var number = unit < 0 ? plain : plain[..^ByteUnits[unit].Length];
        var unitBytes = (long)Math.Pow(isBinary ? 1024 : 1000, Math.Max(unit, 0));
        var isNumber = decimal.TryParse(number.TrimEnd(), NumberStyles.AllowDecimalPoint, CultureInfo.InvariantCulture, out var value);
        return isNumber && value <= long.MaxValue / unitBytes && (unit > 0 || !isBinary) ? (long)(value * unitBytes) : null;
    }

    /// <summary>Prints a number with one decimal below ten, and none above.</summary>
    private static string Short(double value) => value.ToString(Math.Abs(value) < 9.95 ? "0.#" : "0", CultureInfo.InvariantCulture);

    /// <summary>Returns the milliseconds per unit of a Kafka setting, from its name's suffix; null if it is not a duration.</summary>
    private static long? UnitMsOf(string key) =>
        key.Split('.')[^1] is ("ms" or "seconds" or "minutes" or "hours") and var unit ? MsOf(unit) : null;

    private static long MsOf(string unit) =>
        unit == "ms" ? 1
        : unit[0] == 'w' ? 7 * MsOf("day")
        : Array.Find(TimeUnits, known => known.Name[0] == char.ToLowerInvariant(unit[0])).Ms;

    [GeneratedRegex(
        @"^P(?=.)((?<number>[0-9]{1,12})(?<unit>D))?(T(?=.)((?<number>[0-9]{1,12})(?<unit>H))?((?<number>[0-9]{1,12})(?<unit>M))?"
            + @"((?<number>[0-9]{1,12}(\.[0-9]{1,6})?)(?<unit>S))?)?$",
        RegexOptions.ExplicitCapture
    )]
    private static partial Regex IsoDuration();

    [GeneratedRegex(
        @"^((?<number>[0-9]{1,12}(\.[0-9]{1,6})?) ?(?<unit>ms|s|seconds?|m|min|minutes?|h|hours?|d|days?|w|weeks?) ?)+$",
        RegexOptions.ExplicitCapture
    )]
    private static partial Regex TypedDuration();
}
