using System.Runtime.InteropServices;

namespace LogCluster.Storage.Checkpoints;

/// <summary><c>leader-epoch-checkpoint</c> of a partition directory: the start offset of each leader epoch (KIP-101).</summary>
public static class LeaderEpochCheckpoint
{
    public const string FileName = "leader-epoch-checkpoint";

    /// <summary>
    /// Reads the leader epochs of a log. Null when the file is missing or damaged; the epochs are then rebuilt from the batches of the log.
    /// </summary>
    public static List<EpochStart>? Read(IDisk disk, string partitionDirectory) =>
        disk.TryReadHint(Path.Combine(partitionDirectory, FileName)) is { } text ? TryParse(text) : null;

    /// <summary>Reads the content of the file; null if it is damaged.</summary>
    public static List<EpochStart>? TryParse(string text)
    {
        if (CheckpointText.TryParse(text, 2) is not { } lines)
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

        return entries;
    }

    /// <summary>Writes the leader epochs of a log.</summary>
    /// <param name="durable">If false, the file and directory are flushed later, because the epochs can be rebuilt from the log.</param>
    public static void Write(IDisk disk, string partitionDirectory, IReadOnlyList<EpochStart> entries, bool durable = false) =>
        disk.ReplaceText(Path.Combine(partitionDirectory, FileName), Format(entries), durable);

    /// <summary>Formats the epochs as checkpoint file text.</summary>
    public static string Format(IEnumerable<EpochStart> entries) =>
        CheckpointText.Format([.. entries.Select(entry => $"{entry.Epoch} {entry.StartOffset}")]);
}

/// <summary>The offset of the first record of a leader epoch, which may not be written yet.</summary>
[StructLayout(LayoutKind.Auto)]
public readonly record struct EpochStart(LeaderEpoch Epoch, long StartOffset);
