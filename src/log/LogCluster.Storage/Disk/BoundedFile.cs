using Microsoft.Win32.SafeHandles;

namespace LogCluster.Storage.Disk;

/// <summary>
/// A file of a <see cref="BoundedDisk"/>, whose handle may be closed and reopened between calls. Reads and writes are positional, so they
/// do not depend on the handle. Neither does a flush, which covers writes through earlier handles too.
/// </summary>
internal sealed class BoundedFile : IDiskFile
{
    private readonly Lock _sync = new();
    private readonly BoundedDisk _owner;
    private readonly IDisk _disk;
    private readonly DiskOpen _reopenMode;
    private IDiskFile? _file;
    private int _uses;
    private bool _usedRecently;
    private bool _pinned;
    private bool _disposed;

    public BoundedFile(BoundedDisk owner, IDisk disk, string path, DiskOpen mode)
    {
        _owner = owner;
        _disk = disk;
        _reopenMode = mode == DiskOpen.ReadOnly ? DiskOpen.ReadOnly : DiskOpen.Existing;
        Path = path;
        _file = disk.Open(path, mode);
        owner.OnOpened(this);
    }

    public string Path { get; }

    public bool IsEvictable
    {
        get
        {
            lock (_sync)
                return _file is not null && !_pinned && !_disposed;
        }
    }

    public long Length
    {
        get
        {
            using var lease = new Lease(this);
            return lease.File.Length;
        }
    }

    public int Read(long offset, Span<byte> destination)
    {
        using var lease = new Lease(this);
        return lease.File.Read(offset, destination);
    }

    public void Advise(DiskAdvice advice, long offset, int lengthBytes)
    {
        using var lease = new Lease(this);
        lease.File.Advise(advice, offset, lengthBytes);
    }

    public void Write(long offset, ReadOnlySpan<byte> source)
    {
        using var lease = new Lease(this);
        lease.File.Write(offset, source);
    }

    public void WriteVectored(long offset, IReadOnlyList<ReadOnlyMemory<byte>> parts)
    {
        using var lease = new Lease(this);
        lease.File.WriteVectored(offset, parts);
    }

    /// <summary>Starts a write, and keeps the handle open until it is finished. Never waits for a file descriptor.</summary>
    public bool TryStartWrite(DirectWriter writer, long offset, ReadOnlySpan<byte> blocks)
    {
        IDiskFile file;
        lock (_sync)
        {
            if (_file is null)
                return false;
            (file, _usedRecently) = (_file, true);
            _uses++;
        }

        var hasStarted = file.TryStartWrite(writer, offset, blocks);
        if (!hasStarted)
            Release();
        return hasStarted;
    }

    public void FinishWrite(DirectWriter writer)
    {
        try
        {
            _file!.FinishWrite(writer);
        }
        finally
        {
            Release();
        }
    }

    public void SetLength(long length)
    {
        using var lease = new Lease(this);
        lease.File.SetLength(length);
    }

    public void Flush()
    {
        using var lease = new Lease(this);
        lease.File.Flush();
    }

    /// <summary>Lends the operating system's handle, and keeps it open until it is returned.</summary>
    public SafeFileHandle? LendHandle()
    {
        var handle = Acquire().LendHandle();
        if (handle is null)
            Release();
        return handle;
    }

    public void ReturnHandle() => Release();

    private IDiskFile Acquire()
    {
        try
        {
            return AcquireAtOnce();
        }
        catch (IOException fault) when (OutOfHandles.Is(fault))
        {
            return _owner.WithHandle(AcquireAtOnce);
        }
    }

    private IDiskFile AcquireAtOnce()
    {
        IDiskFile file;
        bool opened;
        lock (_sync)
        {
            ObjectDisposedException.ThrowIf(_disposed, this);
            opened = _file is null;
            file = _file ??= _disk.Open(Path, _reopenMode);
            _uses++;
            _usedRecently = true;
        }

        // Called without the lock, as the disk may then close this file or others.
        if (opened)
            _owner.OnOpened(this);
        return file;
    }

    private void Release()
    {
        lock (_sync)
        {
            if (--_uses == 0 && _disposed)
                Close();
        }
    }

    /// <summary>
    /// Closes the file's handle if it is idle. Returns false if the file is in use, was used since the last call, or has no open handle.
    /// </summary>
    public bool TryCloseIdle()
    {
        if (!_sync.TryEnter())
            return false;
        try
        {
            var wasUsed = _usedRecently;
            _usedRecently = false;
            if (wasUsed || _uses > 0 || _pinned || _file is null)
                return false;
            Close();
            return true;
        }
        finally
        {
            _sync.Exit();
        }
    }

    /// <summary>Keeps the handle open from now on, and reopens it first if needed.</summary>
    public void Pin()
    {
        bool opened;
        lock (_sync)
        {
            if (_disposed || _pinned)
                return;
            opened = _file is null;
            _file ??= _disk.Open(Path, _reopenMode);
            _pinned = true;
        }

        if (opened)
            _owner.OnOpened(this);
    }

    private void Close()
    {
        _file?.Dispose();
        if (_file is not null)
            _owner.OnClosed();
        _file = null;
    }

    public void Dispose()
    {
        lock (_sync)
        {
            if (_disposed)
                return;
            _disposed = true;
            if (_uses == 0)
                Close();
        }

        _owner.OnDisposed(this, Path);
    }

    /// <summary>Keeps the handle open for one call.</summary>
    private readonly ref struct Lease(BoundedFile owner)
    {
        public IDiskFile File { get; } = owner.Acquire();

        public void Dispose() => owner.Release();
    }
}
