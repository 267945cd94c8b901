using System.Globalization;
using System.Runtime.InteropServices;

namespace LogCluster.Storage.Segments;

/// <summary>
/// A file in a partition directory whose name starts with an offset. The path is built on demand: with many partitions, the strings would
/// take more memory than the logs.
/// </summary>
[StructLayout(LayoutKind.Auto)]
public readonly record struct SegmentFile(string Directory, long Offset, string Extension)
{
    public const string Log = ".log";
    public const string OffsetIndex = ".index";
    public const string TimeIndex = ".timeindex";
    public const string TransactionIndex = ".txnindex";
    public const string Snapshot = ".snapshot";

    /// <summary>Suffix of a file that will be unlinked.</summary>
    public const string Deleted = ".deleted";

    /// <summary>Suffix of an incomplete file; deleted after a crash.</summary>
    public const string Cleaned = ".cleaned";

    /// <summary>
    /// Returns the <see cref="Cleaned"/> suffix with a run's start time. This avoids collisions with another run on the same offsets, such
    /// as one on the partition's previous log.
    /// </summary>
    public static string CleanedAt(long wallClockMs) => $".{wallClockMs}{Cleaned}";

    /// <summary>Suffix of a complete file that replaces others; after a crash the next startup completes the replacement.</summary>
    public const string Swap = ".swap";

    public const int OffsetDigits = 20;

    /// <summary>The extensions of a segment's files, starting with the log file.</summary>
    public static readonly IReadOnlyList<string> Extensions = [Log, OffsetIndex, TimeIndex, TransactionIndex];

    public string Path => $"{Directory}/{Offset:D20}{Extension}";

    /// <summary>Reads names such as <c>00000000000000000042.log</c>.</summary>
    public static bool TryParse(string name, string extension, out long offset)
    {
        offset = 0;
        return name.Length == OffsetDigits + extension.Length
            && name.EndsWith(extension, StringComparison.Ordinal)
            && long.TryParse(name.AsSpan(0, OffsetDigits), NumberStyles.None, CultureInfo.InvariantCulture, out offset);
    }

    public override string ToString() => Path;
}
