namespace LogCluster.Storage.Disk;

/// <summary>
/// The disk of one log directory. After the first fault of the device (<see cref="DeviceFault"/>) in a write or a flush, it reports the
/// fault once and refuses all changes: a retried flush might succeed although data is lost. Reads continue. Thread-safe.
/// </summary>
/// <param name="onFault">Called on the thread that met the fault, within its locks: it may only take a note.</param>
/// <param name="onFull">Called in the same way for each change that fails because the disk is full.</param>
/// <param name="beforeChange">Called with the path before each change. The change fails if this throws.</param>
public sealed class WatchedDisk(IDisk disk, Action<IOException> onFault, Action? onFull = null, Action<string>? beforeChange = null)
    : ForwardingDisk(disk)
{
    private const string ProbeFile = ".probe";

    /// <summary>A flush of a whole file system may have gigabytes to write, so it gets this many times the time of other calls.</summary>
    private const int WholeFlushFactor = 4;

    // Apart, because writes to the page cache continue while flushes hang.
    private readonly DiskCalls _changes = new();
    private readonly DiskCalls _flushes = new();
    private readonly DiskCalls _wholeFlushes = new();

    /// <summary>Two probes at once would find each other's file, and fail a sound directory.</summary>
    private readonly Lock _probing = new();
    private IOException? _fault;

    /// <summary>
    /// If set, a change that the system refuses leads to a test of this directory. If that takes no new file either, it fails as a
    /// device does: somebody has removed it, or has taken the permissions away.
    /// </summary>
    public string? ProbedDirectory { get; set; }

    /// <summary>Whether changes or flushes have not returned for <paramref name="limit"/>. One watcher calls it at intervals.</summary>
    public bool IsStalled(TimeSpan interval, TimeSpan limit) =>
        _changes.IsStalled(interval, limit)
        | _flushes.IsStalled(interval, limit)
        | _wholeFlushes.IsStalled(interval / WholeFlushFactor, limit);

    /// <summary>The first fault of the device; null if there was none.</summary>
    public IOException? Fault => Volatile.Read(ref _fault);

    public override void CreateDirectory(string path) => Change(path, () => Inner.CreateDirectory(path));

    public override IDiskFile Open(string path, DiskOpen mode)
    {
        if (mode == DiskOpen.ReadOnly)
            return Inner.Open(path, mode);
        IDiskFile? file = null;
        Change(path, () => file = Inner.Open(path, mode), keepsContent: mode == DiskOpen.Existing);
        return new WatchedFile(this, path, file!);
    }

    public override void Rename(string from, string to) => Change(from, () => Inner.Rename(from, to));

    public override void DeleteFile(string path) => Change(path, () => Inner.DeleteFile(path));

    public override void DeleteDirectory(string path) => Change(path, () => Inner.DeleteDirectory(path));

    public override void FlushDirectory(string path) => Change(path, () => Inner.FlushDirectory(path), keepsContent: true, _flushes);

    public override bool TryFlushAll(string directory)
    {
        var isDone = false;
        Change(directory, () => isDone = Inner.TryFlushAll(directory), keepsContent: true, _wholeFlushes);
        return isDone;
    }

    private void BeforeChange(string path) => beforeChange?.Invoke(path);

    /// <param name="keepsContent">A flush, or opening a file: nothing that can be read changes.</param>
    private void Change(string path, Action change, bool keepsContent = false, DiskCalls? calls = null)
    {
        CheckOnline(path);
        (calls ??= _changes).Begin();
        try
        {
            if (!keepsContent)
                BeforeChange(path);
            change();
        }
        catch (IOException e)
        {
            RecordFault(e);
            throw;
        }
        finally
        {
            calls.End();
        }
    }

    private void CheckOnline(string path)
    {
        if (Fault is { } fault)
            throw new IOException($"{path} is in a log directory that is offline: {fault.Message}", fault);
    }

    private void RecordFault(IOException fault)
    {
        if (DiskFull.Is(fault))
            onFull?.Invoke();
        if (DeviceFault.Is(fault))
            Fail(fault);
        else if (ProbedDirectory is { } directory && fault is not FileNotFoundException && !IsShortage(fault))
            Probe(directory);
    }

    private static bool IsShortage(IOException fault) => DiskFull.Is(fault) || OutOfHandles.Is(fault);

    private void Probe(string directory)
    {
        try
        {
            var path = Path.Combine(directory, ProbeFile);
            lock (_probing)
            {
                Inner.Recreate(path).Dispose();
                Inner.DeleteFile(path);
            }
        }
        catch (IOException fault)
        {
            if (!IsShortage(fault))
                Fail(fault);
        }
    }

    /// <summary>Refuses all changes from now on, as after a fault of the device.</summary>
    public void Fail(IOException fault)
    {
        if (Interlocked.CompareExchange(ref _fault, fault, null) is null)
            onFault(fault);
    }

    private sealed class WatchedFile(WatchedDisk owner, string path, IDiskFile file) : ForwardingFile(file)
    {
        public override void Write(long offset, ReadOnlySpan<byte> source)
        {
            owner.CheckOnline(path);
            owner._changes.Begin();
            try
            {
                owner.BeforeChange(path);
                base.Write(offset, source);
            }
            catch (IOException e)
            {
                owner.RecordFault(e);
                throw;
            }
            finally
            {
                owner._changes.End();
            }
        }

        public override void WriteVectored(long offset, IReadOnlyList<ReadOnlyMemory<byte>> parts) =>
            owner.Change(path, () => base.WriteVectored(offset, parts));

        public override void SetLength(long length) => owner.Change(path, () => base.SetLength(length));

        public override void Flush() => owner.Change(path, base.Flush, keepsContent: true, owner._flushes);
    }
}

/// <summary>Tells faults of the device from other I/O errors, such as a full disk, a missing file or too many open handles.</summary>
public static class DeviceFault
{
    /// <summary>ESTALE on Linux.</summary>
    internal const int StaleCode = 116;

    /// <summary>
    /// EIO, ENXIO, ENODEV, EROFS (a file system remounts itself read-only after errors), ESTALE and EUCLEAN, with their numbers on Linux.
    /// </summary>
    private static readonly int[] Codes = [5, 6, 19, 30, StaleCode, 117];

    public static bool Is(IOException fault) => Codes.Contains(fault.HResult);
}

/// <summary>
/// Tells a file that lost its content from other I/O errors: it is shorter than it was, it is gone, or the disk cannot read it.
/// </summary>
public static class LostContent
{
    public static bool Is(IOException fault) => fault is EndOfStreamException or FileNotFoundException || DeviceFault.Is(fault);
}

/// <summary>Tells a lack of file descriptors from other I/O errors. The call has not reached the disk, so it is safe to retry.</summary>
public static class OutOfHandles
{
    /// <summary>ENFILE and EMFILE, with their numbers on Linux.</summary>
    public static bool Is(IOException fault) => fault.HResult is 23 or 24;
}

/// <summary>Tells a full disk, or an exhausted quota, from other I/O errors.</summary>
public static class DiskFull
{
    /// <summary>ENOSPC on Linux.</summary>
    public const int Code = 28;

    /// <summary>ENOSPC and EDQUOT, with their numbers on Linux.</summary>
    private static readonly int[] Codes = [Code, 122];

    public static bool Is(IOException fault) => Codes.Contains(fault.HResult) || (fault.InnerException is IOException inner && Is(inner));
}
