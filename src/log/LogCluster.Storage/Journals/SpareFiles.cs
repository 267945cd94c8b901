using System.Collections.Concurrent;

namespace LogCluster.Storage.Journals;

/// <summary>
/// The obsolete journal files that wait to be recycled. Overwriting a file's blocks changes no file system metadata, so a commit is a
/// single write. Recovery never reads a spare file. Thread-safe.
/// </summary>
internal sealed class SpareFiles(IDisk disk, string directory, TimeProvider time)
{
    private const string Prefix = JournalFile.Prefix + "spare-";

    /// <summary>The time after which spare files are deleted if the journal has needed none.</summary>
    private const int IdleMsMax = 60_000;

    private readonly ConcurrentQueue<string> _paths = new();
    private long _usedMs;

    /// <summary>Renames an obsolete file, and returns its new path. Flush the directory, and then pass it to <see cref="Add"/>.</summary>
    public string Retire(string path)
    {
        var spare = Path.Combine(directory, Prefix + Path.GetFileName(path)[JournalFile.Prefix.Length..]);
        // An earlier attempt may have failed after the rename.
        if (disk.FileExists(path))
            disk.Rename(path, spare);
        return spare;
    }

    public void Add(List<string> paths)
    {
        if (_paths.IsEmpty)
            Volatile.Write(ref _usedMs, time.MonotonicMs());
        paths.ForEach(_paths.Enqueue);
    }

    /// <summary>Renames a spare file to this path. Returns false if there is none.</summary>
    public bool TryRecycle(string path)
    {
        if (!_paths.TryDequeue(out var spare) || !disk.FileExists(spare))
            return false;
        Volatile.Write(ref _usedMs, time.MonotonicMs());
        disk.Rename(spare, path);
        return true;
    }

    /// <summary>Deletes the spare files if none was recycled for a while. Returns the time until the next call is due.</summary>
    public TimeSpan Expire(bool atOnce)
    {
        var leftMs = atOnce ? 0 : Volatile.Read(ref _usedMs) + IdleMsMax - time.MonotonicMs();
        while (leftMs <= 0 && _paths.TryDequeue(out var spare))
            disk.DeleteFile(spare);
        return _paths.IsEmpty ? Timeout.InfiniteTimeSpan : TimeSpan.FromMilliseconds(Math.Max(0, leftMs));
    }

    /// <summary>Deletes all spare files, including those that a crash has left. No other thread may use the journal meanwhile.</summary>
    public void DeleteAll()
    {
        _paths.Clear();
        foreach (var name in disk.ListFiles(directory).Where(name => name.StartsWith(Prefix, StringComparison.Ordinal)))
            disk.DeleteFile(Path.Combine(directory, name));
    }
}
