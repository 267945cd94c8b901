using System.Globalization;

namespace LogCluster.Cli.Output;

/// <summary>What a colour says in a table.</summary>
internal enum Tone
{
    Plain,

    /// <summary>Green: in order.</summary>
    Good,

    /// <summary>Yellow: worth a look.</summary>
    Warning,

    /// <summary>Red: needs someone.</summary>
    Bad,
}

/// <summary>
/// A value for two readers: a table shows <paramref name="Text"/> in the colour of <paramref name="Tone"/>; JSON and CSV have the value
/// itself.
/// </summary>
internal sealed record Shown(object? Value, string? Text = null, Tone Tone = Tone.Plain)
{
    private const double SecondsPerMinute = 60;
    private const double SecondsPerHour = 3600;
    private const double SecondsPerDay = 86_400;

    private static readonly string[] ByteUnits = ["B", "KB", "MB", "GB", "TB", "PB"];

    /// <summary>The value without its text and colour.</summary>
    public static object? ValueOf(object? value) => value is Shown shown ? shown.Value : value;

    public static Shown Seconds(double? seconds, Tone tone = Tone.Plain) =>
        new(seconds is null ? null : Math.Round(seconds.Value, 3), seconds is null ? null : Duration(seconds.Value), tone);

    public static Shown Bytes(long? bytes, Tone tone = Tone.Plain) => new(bytes, bytes is null ? null : Size(bytes.Value), tone);

    /// <summary>In red if <paramref name="isBad"/>, and plain otherwise.</summary>
    public static Shown BadIf(bool isBad, object? value) => new(value, Tone: isBad ? Tone.Bad : Tone.Plain);

    /// <summary><c>0.2 s</c>, <c>4 min</c>, <c>2.5 h</c> or <c>3 days</c>: as exact as someone who waits needs it.</summary>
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

    /// <summary>In powers of 1000, as disks are sold.</summary>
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

    /// <summary>One decimal below ten, none above.</summary>
    private static string Short(double value) => value.ToString(Math.Abs(value) < 9.95 ? "0.#" : "0", CultureInfo.InvariantCulture);
}
