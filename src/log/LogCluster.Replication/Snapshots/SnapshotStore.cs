using System.Globalization;
using LogCluster.Core;
using LogCluster.Replication.Voters;
using LogCluster.Storage.Disk;

namespace LogCluster.Replication.Snapshots;

/// <summary>
/// The snapshots in the directory of a quorum's log, in Kafka's file format (KIP-630). A snapshot gets its name when it is complete and
/// durable. Opening the store deletes incomplete files, and renames a damaged newest snapshot so that the one before it is used.
/// Thread-safe.
/// </summary>
public sealed class SnapshotStore
{
    private readonly Lock _sync = new();
    private readonly IDisk _disk;
    private readonly string _directory;
    private readonly IQuorumRecordFormat _format;
    private SnapshotInfo[] _all = [];
    private int _parts;

    private SnapshotStore(IDisk disk, string directory, IQuorumRecordFormat format) =>
        (_disk, _directory, _format) = (disk, directory, format);

    /// <summary>
    /// Opens the snapshots in the log's <paramref name="directory"/>. Verifies the newest snapshot fully, and reads only the headers of the
    /// others.
    /// </summary>
    public static SnapshotStore Open(IDisk disk, string directory, IQuorumRecordFormat format)
    {
        var store = new SnapshotStore(disk, directory, format);
        store.Load();
        return store;
    }

    /// <summary>All complete snapshots, in ascending offset order.</summary>
    public IReadOnlyList<SnapshotInfo> All
    {
        get
        {
            lock (_sync)
                return _all;
        }
    }

    public SnapshotInfo? Newest => All is [.., var newest] ? newest : null;

    /// <summary>An error message for each corrupt snapshot that was renamed when the store opened.</summary>
    public IReadOnlyList<string> SetAside { get; private set; } = [];

    public SnapshotInfo? Find(OffsetAndEpoch id) => All.FirstOrDefault(snapshot => snapshot.Id == id);

    private string PathOf(OffsetAndEpoch id) => Path.Combine(_directory, SnapshotName.Of(id));

    private void Load()
    {
        var found = new List<OffsetAndEpoch>();
        foreach (var name in _disk.ListFiles(_directory))
        {
            if (name.EndsWith(SnapshotName.PartSuffix, StringComparison.Ordinal))
                _disk.DeleteFile(Path.Combine(_directory, name));
            else if (SnapshotName.TryParse(name, out var id))
                found.Add(id);
        }

        var (whole, faults) = (new List<SnapshotInfo>(), new List<string>());
        foreach (var id in found.OrderByDescending(id => id.Offset).ThenByDescending(id => id.Epoch))
        {
            try
            {
                whole.Insert(0, Read(PathOf(id), id, toItsEnd: whole.Count == 0));
            }
            catch (InvalidDataException e)
            {
                faults.Add(e.Message);
                _disk.Rename(PathOf(id), _disk.UnusedPath(Path.ChangeExtension(PathOf(id), null) + SnapshotName.DamagedSuffix));
                _disk.FlushDirectory(_directory);
            }
        }

        (_all, SetAside) = ([.. whole], faults);
    }

    private SnapshotInfo Read(string path, OffsetAndEpoch id, bool toItsEnd)
    {
        using var reader = new SnapshotReader(_disk, path, id, _format);
        while (reader.MoveNext() && toItsEnd) { }

        return new SnapshotInfo(id, _disk.Stat(path).LengthBytes, reader.LastLogTimestampMs, reader.Voters);
    }

    /// <summary>Opens a snapshot to read its batches. Throws <see cref="IOException"/> when the snapshot was deleted meanwhile.</summary>
    public SnapshotReader OpenReader(SnapshotInfo snapshot) => new(_disk, PathOf(snapshot.Id), snapshot.Id, _format);

    /// <summary>Begins a snapshot, which joins <see cref="All"/> once complete. The snapshot must cover only committed records.</summary>
    public SnapshotWriter Create(OffsetAndEpoch id, long lastLogTimestampMs, VoterSet? voters, Action? onComplete = null) =>
        new(CreatePart(id), lastLogTimestampMs, voters, _format, (part, info) =>
        {
            Adopt(part, info);
            onComplete?.Invoke();
        });

    /// <summary>
    /// Creates a snapshot-format file with a custom name, for example for a cluster's bootstrap records. The file gets that name only once
    /// it is complete.
    /// </summary>
    public static SnapshotWriter CreateNamed(IDisk disk, string directory, string name, IQuorumRecordFormat format)
    {
        var path = Path.Combine(directory, name);
        var part = new SnapshotPart(disk, path + ".part", new OffsetAndEpoch(0, new LeaderEpoch(0)));
        return new SnapshotWriter(part, 0, null, format, (written, _) =>
        {
            disk.Rename(written.Path, path);
            written.IsAdopted = true;
            disk.FlushDirectory(directory);
        });
    }

    /// <summary>Reads a file that <see cref="CreateNamed"/> made.</summary>
    public static SnapshotReader OpenNamed(IDisk disk, string path, IQuorumRecordFormat format) =>
        new(disk, path, new OffsetAndEpoch(0, new LeaderEpoch(0)), format);

    internal SnapshotPart CreatePart(OffsetAndEpoch id) =>
        new(_disk, Path.Combine(_directory, SnapshotName.OfPart(id, Interlocked.Increment(ref _parts))), id);

    /// <summary>
    /// Verifies a part file by reading it to the end. Throws <see cref="InvalidDataException"/> if the snapshot is incomplete.
    /// </summary>
    internal SnapshotInfo Verify(SnapshotPart part) => Read(part.Path, part.Id, toItsEnd: true);

    /// <summary>Gives a complete part file its final name, durably.</summary>
    internal void Adopt(SnapshotPart part, SnapshotInfo info)
    {
        _disk.Rename(part.Path, PathOf(part.Id));
        part.IsAdopted = true;
        _disk.FlushDirectory(_directory);
        lock (_sync)
            _all = [.. _all.Where(snapshot => snapshot.Id != info.Id).Append(info).OrderBy(snapshot => snapshot.Id.Offset)];
    }

    /// <summary>
    /// Reads up to <paramref name="bytesMax"/> bytes of a snapshot, starting at <paramref name="position"/>. Throws
    /// <see cref="IOException"/> if the snapshot has been deleted.
    /// </summary>
    internal byte[] ReadBytes(SnapshotInfo snapshot, long position, int bytesMax)
    {
        using var file = _disk.Open(PathOf(snapshot.Id), DiskOpen.ReadOnly);
        var bytes = new byte[Math.Clamp(snapshot.SizeBytes - position, 0, bytesMax)];
        var read = file.Read(position, bytes);
        return read == bytes.Length ? bytes : bytes[..read];
    }

    /// <summary>Deletes the snapshots below an offset, but never the newest snapshot.</summary>
    internal void DeleteBelow(long offset)
    {
        SnapshotInfo[] gone;
        lock (_sync)
        {
            gone = [.. _all.SkipLast(1).Where(snapshot => snapshot.Id.Offset < offset)];
            _all = _all[gone.Length..];
        }

        foreach (var snapshot in gone)
            _disk.DeleteFile(PathOf(snapshot.Id));
    }
}

/// <summary>A complete snapshot on disk. Immutable.</summary>
/// <param name="Id">The offset after the last record that the snapshot covers, and the epoch of that record.</param>
/// <param name="LastLogTimestampMs">The timestamp of the last batch that the snapshot covers; its age counts from there.</param>
/// <param name="Voters">The voter set at its end; null under kraft.version 0.</param>
public sealed record SnapshotInfo(OffsetAndEpoch Id, long SizeBytes, long LastLogTimestampMs, VoterSet? Voters);

/// <summary>Kafka's names of snapshot files (KIP-630).</summary>
internal static class SnapshotName
{
    public const string Suffix = ".checkpoint";

    /// <summary>The suffix while the file is being written; after a crash such files are deleted.</summary>
    public const string PartSuffix = Suffix + ".part";

    /// <summary>The suffix that a damaged file gets.</summary>
    public const string DamagedSuffix = Suffix + ".damaged";

    private const int OffsetDigits = 20;
    private const int EpochDigits = 10;

    public static string Of(OffsetAndEpoch id) => Stem(id) + Suffix;

    public static string OfPart(OffsetAndEpoch id, int number) =>
        string.Create(CultureInfo.InvariantCulture, $"{Stem(id)}-{number}{PartSuffix}");

    private static string Stem(OffsetAndEpoch id) => string.Create(CultureInfo.InvariantCulture, $"{id.Offset:D20}-{id.Epoch.Value:D10}");

    public static bool TryParse(string name, out OffsetAndEpoch id)
    {
        id = default;
        if (
            name.Length != OffsetDigits + 1 + EpochDigits + Suffix.Length
            || name[OffsetDigits] != '-'
            || !name.EndsWith(Suffix, StringComparison.Ordinal)
        )
            return false;
        if (
            !long.TryParse(name.AsSpan(0, OffsetDigits), NumberStyles.None, CultureInfo.InvariantCulture, out var offset)
            || !int.TryParse(name.AsSpan(OffsetDigits + 1, EpochDigits), NumberStyles.None, CultureInfo.InvariantCulture, out var epoch)
        )
        {
            return false;
        }

        id = new OffsetAndEpoch(offset, new LeaderEpoch(epoch));
        return true;
    }
}
