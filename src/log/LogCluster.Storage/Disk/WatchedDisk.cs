namespace LogCluster.Storage.Disk;

/// <summary>
/// Monitors one log directory's disk for failures. After the first device error (<see cref="DeviceFault"/>) in a write or flush, it reports
/// the error once and rejects all changes. A retried flush might otherwise succeed although data is lost. Reads continue. Thread-safe.
/// </summary>
/// <param name="onFault">Called on the failing thread and under its locks, so it must only record the error.</param>
/// <param name="onFull">Called in the same way for each change that fails because the disk is full.</param>
/// <param name="beforeChange">Called with the path before each change. The change fails if this throws.</param>
public sealed class WatchedDisk(IDisk disk, Action<IOException> onFault, Action? onFull = null, Action<string>? beforeChange = null)
    : ForwardingDisk(disk)
{
    private const string ProbeFile = ".probe";

    /// <summary>The stall timeout multiplier for flushing a whole file system, which may have gigabytes to write.</summary>
    private const int WholeFlushFactor = 4;

    // Separate counters, because writes to the page cache continue while flushes hang.
    private readonly DiskCalls _changes = new();
    private readonly DiskCalls _flushes = new();
    private readonly DiskCalls _wholeFlushes = new();

    /// <summary>Serializes probes, which would otherwise collide on the probe file and fail a healthy directory.</summary>
    private readonly Lock _probing = new();
    private IOException? _fault;

    /// <summary>
    /// The directory in which to create a probe file after a failed change; null disables probing. A failed probe counts as a device error,
    /// because the directory was deleted or its permissions were revoked.
    /// </summary>
    public string? ProbedDirectory { get; set; }

    /// <summary>
    /// Returns whether disk changes or flushes have been blocked for <paramref name="limit"/>. A single watcher must call it periodically.
    /// </summary>
    public bool IsStalled(TimeSpan interval, TimeSpan limit) =>
        _changes.IsStalled(interval, limit)
        | _flushes.IsStalled(interval, limit)
        | _wholeFlushes.IsStalled(interval / WholeFlushFactor, limit);

    /// <summary>The first device error; null if there was none.</summary>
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

    public override IReadOnlyList<IOException?> FlushConcurrently(IReadOnlyList<IDiskFile> files)
    {
        // Each file then reports that its directory is offline.
        if (Fault is not null)
            return [.. files.Select(file => file.TryFlush())];
        _flushes.Begin();
        try
        {
            var faults = Inner.FlushConcurrently(files);
            foreach (var fault in faults.OfType<IOException>())
                RecordFault(fault);
            return faults;
        }
        finally
        {
            _flushes.End();
        }
    }

    private void BeforeChange(string path) => beforeChange?.Invoke(path);

    /// <summary>
    /// Runs a disk operation, tracks it for stall detection, and records I/O errors. Throws if the disk has already failed.
    /// </summary>
    /// <param name="keepsContent">True if the operation modifies no data, such as a flush or opening an existing file.</param>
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

    /// <summary>Marks the disk as failed, as after a device error, so that it rejects all further changes.</summary>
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

        /// <summary>Starts a write, which counts as a running flush until it is finished.</summary>
        public override bool TryStartWrite(DirectWriter writer, long offset, ReadOnlySpan<byte> blocks)
        {
            if (owner.Fault is not null)
                return false;
            owner._flushes.Begin();
            var hasStarted = base.TryStartWrite(writer, offset, blocks);
            if (!hasStarted)
                owner._flushes.End();
            return hasStarted;
        }

        public override void FinishWrite(DirectWriter writer)
        {
            try
            {
                base.FinishWrite(writer);
            }
            catch (IOException e)
            {
                owner.RecordFault(e);
                throw;
            }
            finally
            {
                owner._flushes.End();
            }
        }

        public override void SetLength(long length) => owner.Change(path, () => base.SetLength(length));

        public override void Flush() => owner.Change(path, base.Flush, keepsContent: true, owner._flushes);
    }
}

/// <summary>Distinguishes device errors from other I/O errors, such as a full disk, a missing file or too many open files.</summary>
public static class DeviceFault
{
    /// <summary>ESTALE on Linux.</summary>
    internal const int StaleCode = 116;

    /// <summary>
    /// The Linux error numbers that indicate device failure: EIO, ENXIO, ENODEV, EROFS (remounted read-only after errors), ESTALE and
    /// EUCLEAN.
    /// </summary>
    private static readonly int[] Codes = [5, 6, 19, 30, StaleCode, 117];

    public static bool Is(IOException fault) => Codes.Contains(fault.HResult);
}

/// <summary>Identifies I/O errors that indicate data loss: a file is too short, missing, or unreadable because of a device error.</summary>
public static class LostContent
{
    public static bool Is(IOException fault) => fault is EndOfStreamException or FileNotFoundException || DeviceFault.Is(fault);
}

/// <summary>Identifies file descriptor exhaustion. The failed call did not reach the disk, so it is safe to retry.</summary>
public static class OutOfHandles
{
    /// <summary>Returns whether the error is ENFILE or EMFILE, by their Linux numbers.</summary>
    public static bool Is(IOException fault) => fault.HResult is 23 or 24;
}

/// <summary>Identifies I/O errors caused by a full disk or an exceeded disk quota.</summary>
public static class DiskFull
{
    /// <summary>ENOSPC on Linux.</summary>
    public const int Code = 28;

    /// <summary>ENOSPC and EDQUOT, with their numbers on Linux.</summary>
    private static readonly int[] Codes = [Code, 122];

    public static bool Is(IOException fault) => Codes.Contains(fault.HResult) || (fault.InnerException is IOException inner && Is(inner));
}
