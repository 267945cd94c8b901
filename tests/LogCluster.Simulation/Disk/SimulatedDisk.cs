using LogCluster.Storage.Disk;

namespace LogCluster.Simulation.Disk;

/// <summary>
/// A disk in memory that knows which writes are durable, and loses the others in a power loss. Everything follows from the seed and the
/// order of calls. Thread-safe, so that tests with real threads can use it too.
/// </summary>
public sealed class SimulatedDisk(int seed = 0, TimeProvider? clock = null) : IDisk
{
    /// <summary>EIO on Linux.</summary>
    private const int IOError = 5;

    private readonly Random _random = new(seed);
    private readonly SimulatedDiskDirectory _root = new();
    private readonly SortedSet<string> _locks = new(StringComparer.Ordinal);
    private readonly HashSet<SimulatedDiskInode> _denied = [];
    private long _usedBytes;
    private bool _down;

    internal object Sync { get; } = new();

    internal int Incarnation { get; private set; }

    /// <summary>For modification times. It stands still without a clock, so that a run depends on nothing else.</summary>
    private long NowMs => clock?.GetUtcNow().ToUnixTimeMilliseconds() ?? 0;

    public SimulatedDiskFaults Faults { get; } = new();

    /// <summary>Called when a planned crash happens, before the caller gets the exception.</summary>
    public Action? WentDown { get; init; }

    /// <summary>Receives each hint with its position and length.</summary>
    public Action<DiskAdvice, long, int>? Advised { get; set; }

    /// <summary>The number of changes so far (of content, length, names or durability). A crash can happen at each.</summary>
    public int ChangeCount { get; private set; }

    public int FlushCount { get; private set; }

    public int ReadCount { get; internal set; }

    public int OpenHandleCount { get; private set; }

    /// <summary>
    /// Stops the machine and starts it again. This closes all handles and locks, and changes the files as <paramref name="crash"/> says.
    /// </summary>
    public void Crash(SimulatedDiskCrash crash)
    {
        lock (Sync)
        {
            Incarnation++;
            OpenHandleCount = 0;
            _locks.Clear();
            _down = false;
            Faults.CrashIn = 0;
            if (crash == SimulatedDiskCrash.PowerLoss)
                _root.LosePower(_random);
        }
    }

    /// <summary>Another disk, without faults, that has the files as a kill of the process would leave them now.</summary>
    public SimulatedDisk Copy()
    {
        var copy = new SimulatedDisk(seed: 0, clock);
        lock (Sync)
            _root.CopyInto(copy._root);
        return copy;
    }

    /// <summary>How many threads the last caller of <see cref="RunInParallel"/> allowed. The simulator uses one all the same.</summary>
    public int LastThreadsMax { get; private set; }

    public void RunInParallel(IReadOnlyList<Action> jobs, int threadsMax)
    {
        LastThreadsMax = threadsMax;
        foreach (var job in jobs)
            job();
    }

    /// <summary>Denies access to this file. A new file with the same name is not affected.</summary>
    public void Deny(string path)
    {
        lock (Sync)
            _denied.Add(FindFile(path));
    }

    /// <summary>Ends all denials.</summary>
    public void Allow()
    {
        lock (Sync)
            _denied.Clear();
        Faults.Clear();
    }

    public void CorruptByte(string path, long offset, byte mask = 1)
    {
        lock (Sync)
            FindFile(path).Corrupt(offset, mask);
    }

    /// <summary>A small block, so that journal frames are padded without filling small disks.</summary>
    public int BlockBytes => 64;

    public bool DirectoryExists(string path)
    {
        lock (Sync)
            return Find(path) is SimulatedDiskDirectory;
    }

    public void CreateDirectory(string path)
    {
        lock (Sync)
        {
            var directory = _root;
            foreach (var name in Names(path))
            {
                if (!directory.Current.TryGetValue(name, out var next))
                {
                    Change();
                    next = new SimulatedDiskDirectory();
                    directory.Link(name, next);
                }

                directory = next as SimulatedDiskDirectory ?? throw new IOException($"{path}: {name} is a file");
            }
        }
    }

    public IReadOnlyList<string> ListFiles(string directory)
    {
        Faults.CheckHandle(directory);
        lock (Sync)
            return [.. FindDirectory(directory).Current.Where(entry => entry.Value is SimulatedDiskFile).Select(entry => entry.Key)];
    }

    public IReadOnlyList<string> ListDirectories(string directory)
    {
        Faults.CheckHandle(directory);
        lock (Sync)
            return [.. FindDirectory(directory).Current.Where(entry => entry.Value is SimulatedDiskDirectory).Select(entry => entry.Key)];
    }

    public bool FileExists(string path)
    {
        lock (Sync)
            return Find(path) is SimulatedDiskFile;
    }

    public DiskFileInfo Stat(string path)
    {
        lock (Sync)
        {
            var file = FindFile(path);
            return new DiskFileInfo(file.Length, file.LastModifiedMs);
        }
    }

    public IDiskFile Open(string path, DiskOpen mode)
    {
        lock (Sync)
        {
            CheckUp();
            Faults.CheckOpen(path);
            var existing = Find(path);
            if (existing is not null && _denied.Contains(existing))
                throw new IOException($"Could not open {path}: permission denied.", SimulatedDiskFaults.AccessDenied);
            if (existing is not null && mode == DiskOpen.CreateNew)
                throw new IOException($"{path} exists");
            if (existing is null && mode is DiskOpen.Existing or DiskOpen.ReadOnly)
                throw new FileNotFoundException($"{path} does not exist", path);
            if (existing is null)
            {
                Change();
                if (Faults.IsFull?.Invoke(path) == true)
                    throw new IOException($"{path}: ENOSPC", SimulatedDiskFaults.NoSpace);
                existing = new SimulatedDiskFile();
                FindDirectory(Path.GetDirectoryName(path)!).Link(Path.GetFileName(path), existing);
            }

            var file = existing as SimulatedDiskFile ?? throw new IOException($"{path} is a directory");
            OpenHandleCount++;
            return new SimulatedDiskHandle(this, file, path, mode != DiskOpen.ReadOnly, Incarnation);
        }
    }

    public void Rename(string from, string to)
    {
        lock (Sync)
        {
            Change();
            if (Path.GetDirectoryName(from) != Path.GetDirectoryName(to))
                throw new ArgumentException($"{from} and {to} are not in one directory", nameof(to));
            _ = Find(from) ?? throw new FileNotFoundException($"{from} does not exist", from);
            Faults.CheckRename(from, to);
            FindDirectory(Path.GetDirectoryName(from)!).Rename(Path.GetFileName(from), Path.GetFileName(to));
        }
    }

    public void DeleteFile(string path) => Unlink(path, Find(path) as SimulatedDiskFile);

    public void DeleteDirectory(string path) => Unlink(path, Find(path) as SimulatedDiskDirectory);

    private void Unlink(string path, SimulatedDiskInode? inode)
    {
        if (inode is null)
            return;
        lock (Sync)
        {
            Change();
            FindDirectory(Path.GetDirectoryName(path)!).Unlink(Path.GetFileName(path));
            _usedBytes -= Faults.FreesDeletedFiles && inode is SimulatedDiskFile file ? file.Length : 0;
        }
    }

    public void FlushDirectory(string path)
    {
        Faults.CheckHandle(path);
        lock (Sync)
        {
            Change();
            FailIfFlushFails(path);
            FindDirectory(path).Flush();
        }
    }

    public bool TryFlushAll(string directory)
    {
        Faults.CheckHandle(directory);
        lock (Sync)
        {
            Change();
            FailIfFlushFails(directory);
            FindDirectory(directory).FlushAll();
            return true;
        }
    }

    public void WaitForHandles(TimeSpan pause) => Faults.IsOutOfHandles = false;

    public IDisposable? TryLock(string path)
    {
        using (Open(path, DiskOpen.OpenOrCreate))
        {
            lock (Sync)
                return _locks.Add(path) ? new Held(this, path) : null;
        }
    }

    public long GetFreeBytes(string directory) => Faults.IsFull?.Invoke($"{directory}/any") == true ? 0 : Faults.CapacityBytes - _usedBytes;

    public long GetTotalBytes(string directory) => Faults.CapacityBytes;

    internal void Write(SimulatedDiskFile file, string path, long offset, ReadOnlySpan<byte> source)
    {
        Faults.Writing?.Invoke(path);
        lock (Sync)
        {
            Faults.CheckWrite(path);
            var free = Faults.IsFull?.Invoke(path) == true ? 0 : Faults.CapacityBytes - _usedBytes;
            var fits = (int)Math.Min(source.Length, Math.Max(0, free + file.Length - offset));
            if (Faults.CrashIn == 1 || Faults.FailWriteIn == 1)
                fits = source.Length / 2;
            _usedBytes += Math.Max(0, offset + fits - file.Length);
            CheckUp();
            file.Write(offset, source[..fits], NowMs);
            Change();
            if (Faults.WriteFails() || Faults.IsBroken(path))
                throw new IOException($"{path}: EIO", IOError);
            if (fits < source.Length)
                throw new IOException($"{path}: ENOSPC", SimulatedDiskFaults.NoSpace);
        }
    }

    internal void SetLength(SimulatedDiskFile file, string path, long length)
    {
        lock (Sync)
        {
            Change();
            _usedBytes += length - file.Length;
            file.SetLength(length, NowMs);
        }
    }

    internal void Flush(SimulatedDiskFile file, string path)
    {
        Faults.Flushing?.Invoke(path);
        lock (Sync)
        {
            Change();
            FailIfFlushFails(path);
            file.Flush();
        }
    }

    internal void HandleClosed()
    {
        lock (Sync)
            OpenHandleCount = Math.Max(0, OpenHandleCount - 1);
    }

    private void FailIfFlushFails(string path)
    {
        FlushCount++;
        if (Faults.FlushFails() || Faults.IsBroken(path))
            throw new IOException($"{path}: EIO", IOError);
    }

    private void Change()
    {
        CheckUp();
        ChangeCount++;
        if (!Faults.Crashes())
            return;
        _down = true;
        WentDown?.Invoke();
        CheckUp();
    }

    private void CheckUp()
    {
        if (_down)
            throw new SimulatedDiskCrashException();
    }

    private static string[] Names(string path) => path.Split('/', StringSplitOptions.RemoveEmptyEntries);

    private SimulatedDiskInode? Find(string path)
    {
        lock (Sync)
        {
            CheckUp();
            SimulatedDiskInode? inode = _root;
            foreach (var name in Names(path))
                inode = inode is SimulatedDiskDirectory directory ? directory.Current.GetValueOrDefault(name) : null;
            return inode;
        }
    }

    private SimulatedDiskDirectory FindDirectory(string path) =>
        Find(path) as SimulatedDiskDirectory ?? throw new DirectoryNotFoundException($"{path} does not exist");

    private SimulatedDiskFile FindFile(string path) =>
        Find(path) as SimulatedDiskFile ?? throw new FileNotFoundException($"{path} does not exist", path);

    private sealed class Held(SimulatedDisk disk, string path) : IDisposable
    {
        private readonly int _incarnation = disk.Incarnation;

        public void Dispose()
        {
            lock (disk.Sync)
            {
                if (_incarnation == disk.Incarnation)
                    disk._locks.Remove(path);
            }
        }
    }
}

/// <summary>How a simulated machine stops.</summary>
public enum SimulatedDiskCrash
{
    /// <summary>Only the process dies, so all writes survive.</summary>
    ProcessKill,

    /// <summary>Unflushed content and names are lost, kept or torn.</summary>
    PowerLoss,
}

/// <summary>Thrown by the call in which a planned crash happens, and by all later calls until the disk starts again.</summary>
public sealed class SimulatedDiskCrashException() : IOException("the simulated machine has crashed");
