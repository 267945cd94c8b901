using System.Globalization;
using System.Runtime.InteropServices;

namespace LogCluster.Storage.Directories;

/// <summary>The parsed name of a partition's directory.</summary>
[StructLayout(LayoutKind.Auto)]
public readonly record struct PartitionDirectoryName(TopicPartition Partition, PartitionDirectoryKind Kind)
{
    /// <summary>The maximum file name length on most file systems.</summary>
    private const int NameLengthMax = 255;

    private const int IdDigits = 32;

    private static readonly (string Suffix, PartitionDirectoryKind Kind)[] Suffixes =
    [
        ("-delete", PartitionDirectoryKind.Deleting),
        ("-future", PartitionDirectoryKind.Future),
        ("-stray", PartitionDirectoryKind.Stray),
    ];

    /// <summary>Reads the name of a partition's directory. False when the directory does not belong to a partition.</summary>
    public static bool TryParse(string name, out PartitionDirectoryName parsed)
    {
        var kind = PartitionDirectoryKind.Log;
        foreach (var (suffix, suffixKind) in Suffixes)
        {
            // A topic may be named "x-delete", so a suffix counts only after an id.
            var dot = name.LastIndexOf('.');
            if (name.EndsWith(suffix, StringComparison.Ordinal) && dot > 0 && name.Length - suffix.Length - dot - 1 == IdDigits)
                (name, kind) = (name[..dot], suffixKind);
        }

        parsed = default;
        var dash = name.LastIndexOf('-');
        if (dash <= 0 || !int.TryParse(name.AsSpan(dash + 1), NumberStyles.None, CultureInfo.InvariantCulture, out var partition))
            return false;
        parsed = new PartitionDirectoryName(new TopicPartition(name[..dash], partition), kind);
        // "orders-01" is somebody's copy, and not the log of orders-1.
        return name[dash + 1] != '0' || dash + 2 == name.Length;
    }

    /// <summary>Returns whether the future log's directory name fits the length limit. If it does not, the log cannot move.</summary>
    public static bool FitsFutureName(TopicPartition partition) =>
        partition.ToString().Length
            + 1
            + IdDigits
            + Array.Find(Suffixes, entry => entry.Kind == PartitionDirectoryKind.Future).Suffix.Length
        <= NameLengthMax;

    /// <summary>
    /// Creates a directory name of this kind. Names with a suffix get a random id, and their topic is shortened to fit the length limit.
    /// </summary>
    public static string Make(TopicPartition partition, PartitionDirectoryKind kind, Random random)
    {
        if (kind == PartitionDirectoryKind.Log)
            return partition.ToString();
        Span<byte> id = stackalloc byte[IdDigits / 2];
        random.NextBytes(id);
        var suffix = $"-{partition.Partition}.{Convert.ToHexStringLower(id)}{Array.Find(Suffixes, entry => entry.Kind == kind).Suffix}";
        var topic = partition.Topic;
        return topic[..Math.Min(topic.Length, NameLengthMax - suffix.Length)] + suffix;
    }
}

/// <summary>The state of a partition directory, as encoded in its name.</summary>
public enum PartitionDirectoryKind
{
    /// <summary><c>topic-partition</c>: the partition's current log.</summary>
    Log,

    /// <summary><c>topic-partition.id-delete</c>: removed, its files are deleted later.</summary>
    Deleting,

    /// <summary><c>topic-partition.id-future</c>: being filled to replace a log in another log directory (KIP-113).</summary>
    Future,

    /// <summary><c>topic-partition.id-stray</c>: unknown to the metadata, or damaged; kept for an operator to look at.</summary>
    Stray,
}
