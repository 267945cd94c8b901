namespace LogCluster.Simulation.Disk;

/// <summary>Planned faults. The counters count operations from now on: 1 is the next one, 0 means never.</summary>
public sealed class SimulatedDiskFaults
{
    /// <summary>EPERM, EACCES, EMFILE and ENOSPC on Linux.</summary>
    private const int NotPermitted = 1;
    internal const int AccessDenied = 13;
    private const int TooManyOpenFiles = 24;
    internal const int NoSpace = 28;

    /// <summary>This write fails with EIO after half of its bytes.</summary>
    public int FailWriteIn { get; set; }

    /// <summary>This flush fails with EIO, and its content stays unflushed.</summary>
    public int FailFlushIn { get; set; }

    /// <summary>The machine crashes at this change of content, length, names or durability. A write is then half done.</summary>
    public int CrashIn { get; set; }

    /// <summary>More than any scenario needs, but small enough to add to it without an overflow.</summary>
    public const long UnlimitedBytes = long.MaxValue / 2;

    /// <summary>Space for content. A larger write fails with ENOSPC after the bytes that fit.</summary>
    public long CapacityBytes { get; set; } = UnlimitedBytes;

    /// <summary>A deleted file gives its space back. Without this a full disk stays full until its capacity is raised.</summary>
    public bool FreesDeletedFiles { get; set; }

    /// <summary>A directory on a broken device: each write and flush below it fails with EIO.</summary>
    public string? BrokenDirectory { get; set; }

    /// <summary>Files on a full device: creating or extending them fails with ENOSPC.</summary>
    public Func<string, bool>? IsFull { get; set; }

    /// <summary>Opening these files fails with EACCES.</summary>
    public Predicate<string>? Unreadable { get; set; }

    /// <summary>Renaming these files and directories fails with EPERM.</summary>
    public Predicate<string>? Unrenamable { get; set; }

    /// <summary>Writing these files fails with ENOSPC.</summary>
    public Predicate<string>? Full { get; set; }

    /// <summary>Opening these files fails with EMFILE.</summary>
    public Predicate<string>? WithoutHandle { get; set; }

    /// <summary>From this call on that needs a file descriptor, the process has none left, until it has waited for some.</summary>
    public int OutOfHandlesIn { get; set; }

    /// <summary>True from <see cref="OutOfHandlesIn"/> until the end of that moment.</summary>
    public bool IsOutOfHandles { get; set; }

    /// <summary>Called with the path of a file before it is written. The write takes as long as this call.</summary>
    public Action<string>? Writing { get; set; }

    /// <summary>Called with the path of a file before it is flushed. The flush takes as long as this call.</summary>
    public Action<string>? Flushing { get; set; }

    internal void CheckOpen(string path)
    {
        if (Unreadable?.Invoke(path) == true)
            throw new IOException($"Could not open {path}: permission denied.", AccessDenied);
        CheckHandle(path, WithoutHandle?.Invoke(path) == true);
    }

    internal void CheckHandle(string path, bool isStruck = false)
    {
        IsOutOfHandles |= OutOfHandlesIn > 0 && --OutOfHandlesIn == 0;
        if (isStruck || IsOutOfHandles)
            throw new IOException($"Could not open {path}: too many open files.", TooManyOpenFiles);
    }

    internal void CheckRename(string from, string to)
    {
        if (Unrenamable?.Invoke(from) == true || Unrenamable?.Invoke(to) == true)
            throw new IOException($"Could not rename {from}: permission denied.", NotPermitted);
    }

    internal void CheckWrite(string path)
    {
        if (Full?.Invoke(path) == true)
            throw new IOException($"Could not write {path}: no space left on device.", NoSpace);
    }

    internal void Clear() => (Unreadable, Unrenamable, Full, WithoutHandle) = (null, null, null, null);

    internal bool IsBroken(string path) =>
        BrokenDirectory is { } broken
        && path.StartsWith(broken, StringComparison.Ordinal)
        && (path.Length == broken.Length || path[broken.Length] == '/');

    internal bool WriteFails() => FailWriteIn > 0 && --FailWriteIn == 0;

    internal bool FlushFails() => FailFlushIn > 0 && --FailFlushIn == 0;

    internal bool Crashes() => CrashIn > 0 && --CrashIn == 0;
}
