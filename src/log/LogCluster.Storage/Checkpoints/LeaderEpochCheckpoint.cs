using System.Globalization;
using System.Runtime.InteropServices;

namespace LogCluster.Storage.Checkpoints;

/// <summary>
/// <c>leader-epoch-checkpoint</c> of a partition directory: the start offset of each leader epoch (KIP-101).
/// <para>
/// Followers truncate to their leader's entries, so the file has a checksum. Kafka rejects any additional entry or field, but ignores
/// trailing whitespace. The last line therefore ends with a space or a tab for each bit of the CRC-32C of the file without them.
/// </para>
/// </summary>
public static class LeaderEpochCheckpoint
{
    public const string FileName = "leader-epoch-checkpoint";

    private const int ChecksumBits = 32;

    /// <summary>
    /// Reads the leader epochs of a log. Null when the file is missing or damaged; the epochs are then rebuilt from the batches of the log.
    /// </summary>
    public static List<EpochStart>? Read(IDisk disk, string partitionDirectory) =>
        disk.TryReadHint(Path.Combine(partitionDirectory, FileName)) is { } text ? TryParse(text) : null;

    /// <summary>Reads the content of the file; null if it is damaged.</summary>
    public static List<EpochStart>? TryParse(string text)
    {
        // A file that was shortened may end inside a number.
        if (!text.EndsWith('\n') || CheckpointText.TryParse(text, 2) is not { } lines)
            return null;
        var entries = new List<EpochStart>();
        foreach (var line in lines)
        {
            if (!CheckpointText.TryParseNumber(line[0], out var epoch) || !CheckpointText.TryParseNumber(line[1], out var offset))
                return null;
            var entry = new EpochStart(new LeaderEpoch((int)epoch), offset);
            if (entries.Count > 0 && (entry.Epoch <= entries[^1].Epoch || entry.StartOffset < entries[^1].StartOffset))
                return null;
            entries.Add(entry);
        }

        return HasChecksum(text) && text != FormatWithChecksum(entries) ? null : entries;
    }

    /// <summary>Returns whether the content has a checksum, even a damaged one. Kafka and earlier releases write none.</summary>
    internal static bool HasChecksum(string text) => text.Length - text.AsSpan().TrimEnd().Length > ChecksumBits / 2;

    /// <summary>Writes the leader epochs of a log.</summary>
    /// <param name="durable">If false, the file and directory are flushed later, because the epochs can be rebuilt from the log.</param>
    public static void Write(IDisk disk, string partitionDirectory, IReadOnlyList<EpochStart> entries, bool durable = false) =>
        disk.ReplaceText(Path.Combine(partitionDirectory, FileName), FormatWithChecksum(entries), durable);

    private static string FormatWithChecksum(IReadOnlyList<EpochStart> entries)
    {
        var text = Format(entries);
        if (entries.Count == 0)
            return text;
        var bits = CheckpointText.ChecksumOf(text).ToString($"B{ChecksumBits}", CultureInfo.InvariantCulture);
        return $"{text[..^1]}{bits.Replace('0', ' ').Replace('1', '\t')}\n";
    }

    /// <summary>Formats the epochs as Kafka does, without a checksum.</summary>
    public static string Format(IEnumerable<EpochStart> entries) =>
        CheckpointText.Format([.. entries.Select(entry => $"{entry.Epoch} {entry.StartOffset}")]);
}

/// <summary>The offset of the first record of a leader epoch, which may not be written yet.</summary>
[StructLayout(LayoutKind.Auto)]
public readonly record struct EpochStart(LeaderEpoch Epoch, long StartOffset);
