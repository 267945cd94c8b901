using LogCluster.Simulation.Disk;
using LogCluster.Simulation.InjectedBugs;
using LogCluster.Simulation.Scenarios;
using LogCluster.Storage.Checkpoints;
using LogCluster.Storage.Disk;
using LogCluster.Storage.Segments;

namespace LogCluster.Simulation.Durability;

/// <summary>The bugs of <see cref="DamageScenario"/>, by name. Each removes the evidence that one check at startup relies on.</summary>
public static class DamageBugList
{
    private const string RecoveryPoints = $"{SimulatedBroker.DataDirectory}/{OffsetCheckpoint.RecoveryPointFile}";

    private static readonly SortedDictionary<string, Action<SimulatedDisk>> All = new(StringComparer.Ordinal)
    {
        ["checksum-of-start-offsets-ignored"] = disk =>
            Rewrite(disk, $"{SimulatedBroker.DataDirectory}/{OffsetCheckpoint.LogStartFile}", fieldCount: 3),
        ["checksum-of-leader-epochs-ignored"] = disk =>
            Rewrite(disk, $"{DamageScenario.Directory}/{LeaderEpochCheckpoint.FileName}", fieldCount: 2),
        ["lost-segment-advances-the-start-offset"] = disk => disk.DeleteFile($"{DamageScenario.Directory}/{GaplessRange.FileName}"),
        ["lost-offsets-reused"] = disk => disk.DeleteFile(RecoveryPoints),
        ["truncates-at-any-corrupt-batch"] = TruncateAtCorruption,
    };

    public static IEnumerable<string> Names => All.Keys;

    internal static StorageBug? Find(string? name) =>
        name is null
            ? null
            : new ChangedFiles(All.GetValueOrDefault(name) ?? throw new ArgumentException($"There is no bug {name}.", nameof(name)));

    /// <summary>Writes a checkpoint again as Kafka would, without its checksum.</summary>
    private static void Rewrite(SimulatedDisk disk, string path, int fieldCount)
    {
        var entries = CheckpointText
            .TryParse(disk.TryReadText(path)!, fieldCount)!
            .Where(entry => entry[0] != OffsetCheckpoint.ChecksumTopic);
        disk.ReplaceText(path, CheckpointText.Format([.. entries.Select(entry => string.Join(' ', entry))]));
    }

    private static void TruncateAtCorruption(SimulatedDisk disk)
    {
        using var file = disk.Open(DataFiles.Files(disk, DamageScenario.Directory, ".log")[^1], DiskOpen.Existing);
        using var reader = new BatchReader(file, 0, (int)file.Length);
        while (reader.MoveNext())
        {
            if (reader.IsCrcValid)
                continue;
            file.SetLength(reader.Position);
            disk.DeleteFile(RecoveryPoints);
            return;
        }
    }

    private sealed class ChangedFiles(Action<SimulatedDisk> change) : StorageBug
    {
        public override void BeforeStart(SimulatedDisk disk)
        {
            if (disk.DirectoryExists(DamageScenario.Directory))
                change(disk);
        }
    }
}
