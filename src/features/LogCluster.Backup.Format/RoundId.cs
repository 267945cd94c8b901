using System.Globalization;

namespace LogCluster.Backup.Format;

/// <summary>Identifies one backup round. It prefixes the name of every object that the round writes.</summary>
/// <param name="Epoch">The backup coordinator's epoch, which increases with each new coordinator.</param>
public sealed record RoundId(long Epoch, long Number)
{
    /// <summary>Parses the round from an object name. Returns null if the name has another format, or the epoch could overflow.</summary>
    public static RoundId? Of(string name) =>
        name.Split('-') is [var first, var second, _]
        && NumberOf(first) is < long.MaxValue / 2 and var epoch
        && NumberOf(second) is { } number
            ? new(epoch, number)
            : null;

    public bool IsBefore(RoundId other) => (Epoch, Number).CompareTo((other.Epoch, other.Number)) < 0;

    public override string ToString() => $"{Epoch:D12}-{Number:D8}";

    internal static long? NumberOf(string text) =>
        long.TryParse(text, NumberStyles.None, CultureInfo.InvariantCulture, out var number) ? number : null;
}

/// <summary>The object name of a restore point. It includes the time, so a listing is enough to select one.</summary>
public sealed record RestorePointName(RoundId Round, long TimeMs)
{
    /// <summary>Parses an object name; null unless it names a restore point.</summary>
    public static RestorePointName? Parse(string name) =>
        RoundId.Of(name) is { } round && RoundId.NumberOf(name.Split('-')[^1]) is { } timeMs ? new(round, timeMs) : null;

    /// <summary>
    /// Returns the restore points at or before a time, best match first. After a clock jump, time order differs from write order.
    /// </summary>
    /// <param name="names">The restore point names, in write order.</param>
    /// <param name="atMs">-1 selects the most recently written restore point.</param>
    public static IEnumerable<RestorePointName> AtOrBefore(IEnumerable<RestorePointName> names, long atMs) =>
        atMs < 0 ? names.Reverse() : names.Reverse().Where(name => name.TimeMs <= atMs).OrderByDescending(name => name.TimeMs);

    public override string ToString() => $"{Round}-{TimeMs}";
}
