using LogCluster.Cli.Output;

namespace LogCluster.Cli.Commands.Groups;

/// <summary>Formats a group's lag as a table cell, coloured by severity.</summary>
internal static class LagCell
{
    /// <summary>
    /// The lag at which a group is highlighted as late. A minute is more than a healthy consumer needs, and an hour is an incident.
    /// </summary>
    private const double LateSeconds = 60;
    private const double VeryLateSeconds = 3600;

    public static Shown ShowSeconds(double? seconds) =>
        Shown.Seconds(
            seconds,
            seconds is >= VeryLateSeconds ? Tone.Bad
                : seconds is >= LateSeconds ? Tone.Warning
                : Tone.Plain
        );

    public static Shown ShowRecords(PartitionLag lag) =>
        lag.IsBeyondEnd ? new(lag.EndOffset - lag.Committed, "beyond the end", Tone.Bad) : new(lag.Records);

    public static Shown ShowCommitTime(long? timeMs) =>
        timeMs is { } ms
            ? new(TimeText.ToIso(ms), $"{Units.Duration(Math.Max(0, DateTimeOffset.UtcNow.ToUnixTimeMilliseconds() - ms) / 1000.0)} ago")
            : new(Value: null);
}
