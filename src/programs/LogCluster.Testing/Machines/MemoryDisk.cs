using System.Collections.Concurrent;
using LogCluster.Storage.Disk;

namespace LogCluster.Testing.Machines;

/// <summary>
/// An in-memory file system. Writes are immediately durable, which models a process crash but not a power loss. Thread-safe.
/// </summary>
internal sealed class MemoryDisk(TimeProvider time) : IDisk
{
    /// <summary>The reported disk capacity. The actual limit is the memory of the process.</summary>
    private const long CapacityBytes = 1L << 40;

    private readonly Folder _root = new();

    public bool DirectoryExists(string path) => Find(path) is Folder;

    public bool FileExists(string path) => Find(path) is MemoryFile;

    public void CreateDirectory(string path)
    {
        var folder = _root;
        foreach (var name in NamesIn(path))
            folder = folder.GetOrAdd(name, _ => new Folder()) as Folder ?? throw new IOException($"{name} in {path} is a file.");
    }

    public IReadOnlyList<string> ListFiles(string directory) => List<MemoryFile>(directory);

    public IReadOnlyList<string> ListDirectories(string directory) => List<Folder>(directory);

    public DiskFileInfo Stat(string path) => FileAt(path).Info;

    public IDiskFile Open(string path, DiskOpen mode)
    {
        if (mode is DiskOpen.CreateNew or DiskOpen.OpenOrCreate)
        {
            var isNew = ParentOf(path).TryAdd(Path.GetFileName(path), new MemoryFile(time));
            if (!isNew && mode == DiskOpen.CreateNew)
                throw new IOException($"{path} exists.");
        }

        return FileAt(path);
    }

    public void Rename(string from, string to)
    {
        lock (_root)
        {
            if (DirectoryExists(to))
                throw new IOException($"{to} exists.");
            ParentOf(to)[Path.GetFileName(to)] = Find(from) ?? throw Missing(from);
            DeleteFile(from);
        }
    }

    public void DeleteFile(string path) => (Find(Path.GetDirectoryName(path)!) as Folder)?.TryRemove(Path.GetFileName(path), out _);

    public void DeleteDirectory(string path) => DeleteFile(path);

    public void FlushDirectory(string path) { }

    public bool TryFlushAll(string directory) => true;

    /// <summary>Pretends to lock a file, which always succeeds, because the disk has one node.</summary>
    public IDisposable? TryLock(string path) => Open(path, DiskOpen.OpenOrCreate);

    public long GetFreeBytes(string directory) => CapacityBytes;

    public long GetTotalBytes(string directory) => CapacityBytes;

    public void Erase() => _root.Clear();

    private List<string> List<T>(string directory)
    {
        lock (_root)
            return [.. FolderAt(directory).Where(entry => entry.Value is T).Select(entry => entry.Key).Order(StringComparer.Ordinal)];
    }

    private object? Find(string path) =>
        NamesIn(path).Aggregate((object?)_root, (found, name) => (found as Folder)?.GetValueOrDefault(name));

    private MemoryFile FileAt(string path) => Find(path) as MemoryFile ?? throw Missing(path);

    private Folder FolderAt(string path) => Find(path) as Folder ?? throw new DirectoryNotFoundException($"There is no directory {path}.");

    private Folder ParentOf(string path) => FolderAt(Path.GetDirectoryName(path)!);

    private static string[] NamesIn(string path) =>
        path[Path.GetPathRoot(path)!.Length..].Split(['/', '\\'], StringSplitOptions.RemoveEmptyEntries);

    private static FileNotFoundException Missing(string path) => new($"There is no file {path}.", path);

    /// <summary>A directory in memory, with its files and directories by name.</summary>
    private sealed class Folder() : ConcurrentDictionary<string, object>(concurrencyLevel: 1, capacity: 7, StringComparer.Ordinal);
}
