using LogCluster.Core;
using LogCluster.Records;
using LogCluster.Simulation.Disk;
using LogCluster.Simulation.InjectedBugs;
using LogCluster.Simulation.Scenarios;
using LogCluster.Storage.Checkpoints;
using LogCluster.Storage.Disk;

namespace LogCluster.Simulation.Clusters;

/// <summary>
/// Damages the files of a node that is down. With <paramref name="keepsQuorum"/>, it neither wipes the files of the metadata quorum nor
/// replaces them by older ones: static voters have only a number, and the quorum's own scenario tests a voter that forgot its vote.
/// </summary>
internal sealed class DiskDamage(SimulatedDisk disk, Random random, bool keepsQuorum, Action<string> trace)
{
    /// <summary>
    /// True while another voter is down. Then this node may have the only other copy of committed metadata, so the files of the quorum stay
    /// intact.
    /// </summary>
    public bool SparesQuorum { get; init; }

    private const string MetadataDirectory = "__cluster_metadata-0";
    private const int FlipsMax = 4;

    /// <summary>
    /// Flips bits in a few files. In the metadata log it damages only the last segment, which a start after a crash reads completely, and
    /// spares base offsets and leader epochs, which no checksum covers. Returns the damaged files.
    /// </summary>
    public IReadOnlyList<string> FlipBits()
    {
        var damaged = new List<string>();
        for (var left = random.Next(1, FlipsMax); left > 0; left--)
        {
            if (
                Choose() is { } path
                && disk.Stat(path).LengthBytes is var length and > 0
                && random.NextInt64(length) is var position
                && !IsUncovered(path, position)
            )
            {
                trace($"flipped a bit of {path} at {position}");
                disk.CorruptByte(path, position, (byte)(1 << random.Next(8)));
                damaged.Add(path);
            }
        }

        return damaged;
    }

    private bool IsUncovered(string path, long position)
    {
        if (!DataFiles.Has(path, ".log") || !DataFiles.IsMetadata(path))
            return false;
        var start = 0L;
        foreach (var batch in new RecordBatchEnumerator(DataFiles.Read(disk, path)))
        {
            if (position < start + RecordBatchLayout.MagicAt)
                return position - start is (>= 0 and < RecordBatchLayout.BatchLengthAt) or >= RecordBatchLayout.LeaderEpochAt;
            start += batch.SizeBytes;
        }

        return false;
    }

    public void Truncate()
    {
        for (var left = random.Next(1, FlipsMax); left > 0; left--)
        {
            if (Choose() is not { } path)
                return;
            using var file = disk.Open(path, DiskOpen.Existing);
            file.SetLength(random.NextInt64(file.Length + 1));
            trace($"truncated {path} to {file.Length} bytes");
            file.Flush();
        }
    }

    /// <summary>Chooses any file but the one with the ids: a node does not start with the directory of another node.</summary>
    private string? Choose()
    {
        var files = Files(SimulatedBroker.DataDirectory)
            .Where(path => Path.GetFileName(path) is not MetaProperties.FileName && !(SparesQuorum && IsKept(path)))
            .ToList();
        var chosen = files
            .GroupBy(path => Path.GetExtension(path), StringComparer.Ordinal)
            .OrderBy(group => group.Key, StringComparer.Ordinal)
            .ToList();
        if (chosen.Count == 0)
            return null;
        var kind = chosen[random.Next(chosen.Count)].ToList();
        var path = kind[random.Next(kind.Count)];
        return DataFiles.Has(path, ".log") && DataFiles.IsMetadata(path)
            ? DataFiles.Files(disk, Path.GetDirectoryName(path)!, ".log")[^1]
            : path;
    }

    private IEnumerable<string> Files(string directory)
    {
        foreach (var file in disk.ListFiles(directory))
            yield return $"{directory}/{file}";
        foreach (var file in disk.ListDirectories(directory).SelectMany(name => Files($"{directory}/{name}")))
            yield return file;
    }

    private bool IsKept(string path) =>
        keepsQuorum
        && (path.Contains($"/{MetadataDirectory}/", StringComparison.Ordinal) || Path.GetFileName(path) is MetaProperties.FileName);

    public void Wipe()
    {
        foreach (var path in Files(SimulatedBroker.DataDirectory).Where(path => !IsKept(path)).ToList())
            disk.DeleteFile(path);
        foreach (
            var name in disk.ListDirectories(SimulatedBroker.DataDirectory)
                .Where(name => !keepsQuorum || name != MetadataDirectory)
                .ToList()
        )
        {
            disk.FlushDirectory($"{SimulatedBroker.DataDirectory}/{name}");
            disk.DeleteDirectory($"{SimulatedBroker.DataDirectory}/{name}");
        }

        disk.FlushDirectory(SimulatedBroker.DataDirectory);
    }

    /// <summary>Like <see cref="Wipe"/>, but the directory also gets a new id.</summary>
    public void Replace()
    {
        var former = MetaProperties.Read(disk, SimulatedBroker.DataDirectory)!;
        Wipe();
        // An administrator formats a new disk like this.
        (former with { DirectoryId = Uuid.Random(random) }).Write(disk, SimulatedBroker.DataDirectory);
        disk.FlushDirectory(SimulatedBroker.DataDirectory);
    }

    /// <summary>A copy like a backup.</summary>
    public IReadOnlyList<(string Path, byte[] Content)> Copy() =>
        [.. Files(SimulatedBroker.DataDirectory).Where(path => !IsKept(path)).Select(path => (path, DataFiles.Read(disk, path)))];

    public void Restore(IReadOnlyList<(string Path, byte[] Content)> copy)
    {
        Wipe();
        foreach (var (path, content) in copy)
        {
            var directory = Path.GetDirectoryName(path)!;
            disk.CreateDirectory(directory);
            using var file = disk.Open(path, DiskOpen.OpenOrCreate);
            file.SetLength(0);
            file.Write(0, content);
            file.Flush();
            disk.FlushDirectory(directory);
        }

        disk.FlushDirectory(SimulatedBroker.DataDirectory);
    }
}
