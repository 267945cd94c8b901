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
    /// <see cref="Cleaned"/> with the time at which a run began. Another run on the same offsets may still write, or delete, its own files:
    /// one on a former log of the partition, for example.
    /// </summary>
    public static string CleanedAt(long wallClockMs) => $".{wallClockMs}{Cleaned}";

    /// <summary>Suffix of a complete file that replaces others; after a crash the next start completes the replacement.</summary>
    public const string Swap = ".swap";

    public const int OffsetDigits = 20;

    /// <summary>All files of a segment, its log first.</summary>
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
