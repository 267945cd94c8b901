using System.Globalization;
using LogCluster.Admin.Topics;

namespace LogCluster.Wording;

/// <summary>Parses user input that specifies a log position, such as an offset or a time.</summary>
public static class PositionText
{
    public const string Help =
        "earliest, latest, an OFFSET, -N (the last N), a time (2026-01-31T12:00:00Z or @MS), or a duration before now (2h30m)";

    /// <summary>Parses a position; null for a text that <see cref="Help"/> does not describe.</summary>
    public static OffsetPosition? TryParse(string text)
    {
        if (text is "earliest" or "beginning")
            return new OffsetPosition.Earliest();
        if (text is "latest" or "end" or "now")
            return new OffsetPosition.Latest();
        if (text.StartsWith('-') && long.TryParse(text.AsSpan(1), NumberStyles.None, CultureInfo.InvariantCulture, out var back))
            return new OffsetPosition.FromEnd(back);
        if (text.StartsWith('@') && TimeText.TryParseUnixTimeMs(text.AsSpan(1)) is { } milliseconds)
            return new OffsetPosition.Since(milliseconds);
        if (long.TryParse(text, NumberStyles.None, CultureInfo.InvariantCulture, out var offset))
            return new OffsetPosition.At(offset);
        if (TimeText.TryParseTimeMs(text) is { } time)
            return new OffsetPosition.Since(time);
        // Some type -2h for two hours ago.
        if (Units.ParseDuration(text.TrimStart('-')) is { } ago)
            return new OffsetPosition.Since(DateTimeOffset.UtcNow.Subtract(ago).ToUnixTimeMilliseconds());
        return null;
    }
}
