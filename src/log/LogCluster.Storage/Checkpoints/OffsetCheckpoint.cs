using System.Globalization;
using System.Text;

namespace LogCluster.Storage.Checkpoints;

/// <summary>
/// Reads and writes a checkpoint file with one offset per partition: recovery points, log start offsets, high watermarks or cleaned
/// offsets. Writing replaces the file atomically and durably.
/// </summary>
public static class OffsetCheckpoint
{
    public const string RecoveryPointFile = "recovery-point-offset-checkpoint";
    public const string LogStartFile = "log-start-offset-checkpoint";
    public const string HighWatermarkFile = "replication-offset-checkpoint";
    public const string CleanerFile = "cleaner-offset-checkpoint";

    /// <summary>
    /// Reads each partition's offset. Returns no entries if the file is missing or corrupt, because every offset has a safe default. A lost
    /// checkpoint causes a full log recovery, or exposes deleted records whose segments still exist.
    /// </summary>
    public static SortedDictionary<TopicPartition, long> Read(IDisk disk, string path)
    {
        var offsets = new SortedDictionary<TopicPartition, long>();
        if (disk.TryReadHint(path) is not { } text || CheckpointText.TryParse(text, 3) is not { } entries)
            return offsets;
        foreach (var entry in entries)
        {
            if (CheckpointText.TryParseNumber(entry[1], out var partition) && CheckpointText.TryParseNumber(entry[2], out var offset))
                offsets[new TopicPartition(entry[0], (int)partition)] = offset;
        }

        return offsets;
    }

    public static void Write(IDisk disk, string path, IEnumerable<KeyValuePair<TopicPartition, long>> offsets) =>
        disk.ReplaceText(
            path,
            CheckpointText.Format([.. offsets.Select(entry => $"{entry.Key.Topic} {entry.Key.Partition} {entry.Value}")])
        );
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

    public static bool TryParseNumber(string text, out long number) =>
        long.TryParse(text, NumberStyles.AllowLeadingSign, CultureInfo.InvariantCulture, out number);
}
