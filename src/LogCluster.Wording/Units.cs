using System.Globalization;

namespace LogCluster.Wording;

/// <summary>Durations and sizes as people read and type them.</summary>
public static class Units
{
    private const double SecondsPerMinute = 60;

    private const double SecondsPerHour = 3600;

    private const double SecondsPerDay = 86_400;

    private static readonly string[] ByteUnits = ["B", "KB", "MB", "GB", "TB", "PB"];

    /// <summary>Prints a duration as exactly as a waiting person needs it: <c>0.2 s</c>, <c>4 min</c>, <c>3 days</c>.</summary>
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

    /// <summary>A number with its noun, such as <c>1 record</c> or <c>2 records</c>. Null becomes <c>some records</c>.</summary>
    public static string Count(long? count, string noun) => $"{count as object ?? "some"} {noun}{(count == 1 ? "" : "s")}";

    /// <summary>Prints a size in powers of 1000, as disks are sold.</summary>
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

    /// <summary>Reads a size such as <c>50MB</c> or <c>1.5 GB</c>; a number alone means bytes. Null for anything else.</summary>
    public static long? ParseSize(string text)
    {
        var unit = Array.FindLastIndex(ByteUnits, unit => text.EndsWith(unit, StringComparison.OrdinalIgnoreCase));
        var number = unit < 0 ? text : text[..^ByteUnits[unit].Length];
        return double.TryParse(number.TrimEnd(), NumberStyles.AllowDecimalPoint, CultureInfo.InvariantCulture, out var value)
            ? (long)(value * Math.Pow(1000, Math.Max(unit, 0)))
            : null;
    }

    /// <summary>Prints a number with one decimal below ten, and none above.</summary>
    private static string Short(double value) => value.ToString(Math.Abs(value) < 9.95 ? "0.#" : "0", CultureInfo.InvariantCulture);
}
