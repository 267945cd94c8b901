using System.Globalization;
using System.Text;

namespace LogCluster.Storage.Checkpoints;

/// <summary>
/// Reads and writes a checkpoint file with one offset per partition: recovery points, log start offsets, high watermarks or cleaned
/// offsets. Writing replaces the file atomically and durably.
/// <para>
/// A leader imposes these offsets on its followers, so a flipped digit must not pass. The last entry is therefore a checksum of the others.
/// It has an illegal topic name and a negative offset, so Kafka and earlier releases ignore it, and omit it when they rewrite the file.
/// </para>
/// </summary>
public static class OffsetCheckpoint
{
    public const string RecoveryPointFile = "recovery-point-offset-checkpoint";
    public const string LogStartFile = "log-start-offset-checkpoint";
    public const string HighWatermarkFile = "replication-offset-checkpoint";
    public const string CleanerFile = "cleaner-offset-checkpoint";

    /// <summary>The topic name of the checksum entry.</summary>
    public const string ChecksumTopic = "#crc32c";

    /// <summary>
    /// Reads each partition's offset. Returns no entries if the file is missing or corrupt, because every offset has a safe default. A lost
    /// checkpoint causes a full log recovery, or exposes deleted records whose segments still exist.
    /// </summary>
    public static SortedDictionary<TopicPartition, long> Read(IDisk disk, string path) => TryParse(disk.TryReadHint(path) ?? "") ?? [];

    /// <summary>Parses the content of a file; null if it is corrupt. An empty file, which Kafka creates first, has no entries.</summary>
    public static SortedDictionary<TopicPartition, long>? TryParse(string text)
    {
        if ((text.Length == 0 ? [] : CheckpointText.TryParse(text, 3)) is not { } entries)
            return null;
        if (entries is [.., [ChecksumTopic, ..] stored])
        {
            entries.RemoveAt(entries.Count - 1);
            if (string.Join(' ', stored) != ChecksumEntryOf(entries.ConvertAll(entry => string.Join(' ', entry))))
                return null;
        }

        var offsets = new SortedDictionary<TopicPartition, long>();
        foreach (var entry in entries)
        {
            if (!CheckpointText.TryParseNumber(entry[1], out var partition) || !CheckpointText.TryParseNumber(entry[2], out var offset))
                return null;
            if (offset >= 0)
                offsets[new TopicPartition(entry[0], (int)partition)] = offset;
        }

        return offsets;
    }

    public static void Write(IDisk disk, string path, IEnumerable<KeyValuePair<TopicPartition, long>> offsets)
    {
        List<string> entries = [.. offsets.Select(entry => $"{entry.Key.Topic} {entry.Key.Partition} {entry.Value}")];
        if (entries.Count > 0)
            entries.Add(ChecksumEntryOf(entries));
        disk.ReplaceText(path, CheckpointText.Format(entries));
    }

    private static string ChecksumEntryOf(List<string> entries) =>
        string.Create(CultureInfo.InvariantCulture, $"{ChecksumTopic} 0 {-1L - CheckpointText.ChecksumOf(CheckpointText.Format(entries))}");
}

/// <summary>Kafka's checkpoint format: a version, a count, then one line for each entry, with its fields separated by a space.</summary>
public static class CheckpointText
{
    private const char CurrentVersion = '0';

    public static string Format(IReadOnlyCollection<string> entries)
    {
        var text = new StringBuilder().Append(CurrentVersion).Append('\n').Append(entries.Count).Append('\n');
        foreach (var entry in entries)
            text.Append(entry).Append('\n');
        return text.ToString();
    }

    /// <summary>Parses checkpoint text into the fields of each entry; null if the text is incomplete or corrupt.</summary>
    public static List<string[]>? TryParse(string text, int fieldCount)
    {
        var lines = text.Split('\n', StringSplitOptions.TrimEntries);
        if (lines.Length < 2 || lines[0] is not [CurrentVersion] || !TryParseNumber(lines[1], out var count))
            return null;
        var entries = new List<string[]>();
        foreach (var line in lines.Skip(2).Where(line => line.Length > 0))
        {
            var fields = line.Split(' ', StringSplitOptions.RemoveEmptyEntries);
            if (fields.Length != fieldCount)
                return null;
            entries.Add(fields);
        }

        return entries.Count == count ? entries : null;
    }

    internal static uint ChecksumOf(string text) => Crc32C.Append(0, Encoding.UTF8.GetBytes(text));

    public static bool TryParseNumber(string text, out long number) =>
        long.TryParse(text, NumberStyles.AllowLeadingSign, CultureInfo.InvariantCulture, out number);
}
