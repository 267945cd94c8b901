using System.Globalization;

namespace LogCluster.Backup.Format;

/// <summary>One round of one director. It begins the name of each object that the round writes.</summary>
/// <param name="Term">Higher for each director than for those before it.</param>
public sealed record RoundId(long Term, long Number)
{
    /// <summary>The round of an object; null for a name that no round gives.</summary>
    public static RoundId? Of(string name) =>
        name.Split('-') is [var first, var second, _] && NumberOf(first) is { } term && NumberOf(second) is { } number
            ? new(term, number)
            : null;

    public bool IsBefore(RoundId other) => (Term, Number).CompareTo((other.Term, other.Number)) < 0;

    public override string ToString() => $"{Term:D12}-{Number:D8}";

    internal static long? NumberOf(string text) =>
        long.TryParse(text, NumberStyles.None, CultureInfo.InvariantCulture, out var number) ? number : null;
}

/// <summary>The name of a point. It has the time, so a listing is enough to choose one.</summary>
public sealed record PointName(RoundId Round, long TimeMs)
{
    /// <summary>Null for the name of anything else.</summary>
    public static PointName? Parse(string name) =>
        RoundId.Of(name) is { } round && RoundId.NumberOf(name.Split('-')[^1]) is { } timeMs ? new(round, timeMs) : null;

    public override string ToString() => $"{Round}-{TimeMs}";
}
