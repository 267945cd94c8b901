using System.Globalization;
using System.Text;
using Microsoft.Extensions.Logging;

namespace LogCluster.Node.Logging;

/// <summary>Formats a human-readable log line without its timestamp. Console output and the simulator share this format.</summary>
public static class LogLine
{
    /// <summary>The prefix to strip from event names. The logging source generator names each event after its method.</summary>
    private const string MethodPrefix = "Log";

    public static string Of(LogLevel level, string area, EventId id, string message) =>
        string.Create(
            CultureInfo.InvariantCulture,
            $"{LogLevels.NameOf(level), -5} [{area}{(id.Id == 0 ? "" : $" {id.Id}")}] {Printable(message)}"
        );

    /// <summary>Returns the name under which <see cref="Core.EventIds"/> lists an event.</summary>
    public static string NameOf(EventId id) =>
        id.Name is not { } name ? ""
        : name.StartsWith(MethodPrefix, StringComparison.Ordinal) ? name[MethodPrefix.Length..]
        : name;

    /// <summary>Replaces line breaks and other control characters with spaces, because client-supplied names may contain them.</summary>
    public static string Printable(string text)
    {
        if (!text.Any(char.IsControl))
            return text;
        var printable = new StringBuilder(text.Length);
        foreach (var letter in text)
            printable.Append(char.IsControl(letter) ? ' ' : letter);
        return printable.ToString();
    }
}

/// <summary>A duration for log messages, available as milliseconds and as short human-readable text.</summary>
public readonly record struct Duration(TimeSpan Value)
{
    public long Ms => (long)Value.TotalMilliseconds;

    public override string ToString() =>
        Value < TimeSpan.FromSeconds(1) ? string.Create(CultureInfo.InvariantCulture, $"{Ms} ms")
        : Value < TimeSpan.FromMinutes(2) ? string.Create(CultureInfo.InvariantCulture, $"{Value.TotalSeconds:0.#} s")
        : Value < TimeSpan.FromHours(2) ? string.Create(CultureInfo.InvariantCulture, $"{Value.TotalMinutes:0} min")
        : string.Create(CultureInfo.InvariantCulture, $"{Value.TotalHours:0} h");
}

/// <summary>A partition list for log messages: the partition count, and text that names the first few partitions.</summary>
public readonly record struct PartitionList(int Count, string Text)
{
    private const int NamedMax = 3;

    /// <summary>Summarizes partitions for a log line.</summary>
    /// <param name="partitions">At least one partition. The string form of each item is printed, and may include details.</param>
    public static PartitionList Of<T>(IReadOnlyCollection<T> partitions) =>
        new(
            partitions.Count,
            partitions.Count switch
            {
                1 => $"partition {partitions.First()}",
                <= NamedMax + 1 => $"partitions {string.Join(", ", partitions)}",
                _ => string.Create(
                    CultureInfo.InvariantCulture,
                    $"{partitions.Count} partitions ({string.Join(", ", partitions.Take(NamedMax))} and {partitions.Count - NamedMax} more)"
                ),
            }
        );

    public override string ToString() => Text;
}
