using System.Runtime.InteropServices;
using LogCluster.Core.Waiting;

namespace LogCluster.Storage.Disk;

/// <summary>
/// A disk that limits the number of open file handles: it closes those that were not used lately, and reopens them when needed. A file that
/// is renamed, replaced or deleted keeps its handle until it is disposed, as it could not be reopened by name. Such handles, and handles in
/// use, may exceed the limit. Thread-safe.
/// <para>When the process has no file descriptor left, a call closes idle files, waits and tries again. So a short lack fails
/// nothing.</para>
/// </summary>
public sealed class BoundedDisk(IDisk disk, int openFilesMax) : ForwardingDisk(disk)
{
    /// <summary>
    /// The maximum number of attempts to get a file descriptor, about one minute in total. After that, calls fail immediately until one
    /// succeeds, because the caller itself may hold the descriptors.
    /// </summary>
    private const int AttemptsMax = 70;

    private const int PauseMsMax = 1_000;

    /// <summary>
    /// The number of idle files to close per attempt. One is not enough, because a new connection may take the descriptor first.
    /// </summary>
    private const int ClosedPerAttempt = 4;

    private readonly Lock _sync = new();
    private readonly Queue<BoundedFile> _open = new();

    /// <summary>The undisposed files, indexed by both file path and directory path.</summary>
    private readonly Dictionary<string, HashSet<BoundedFile>> _byPath = new(StringComparer.Ordinal);
    private int _openCount;
    private volatile bool _hasWaitedInVain;

    /// <summary>The number of open handles.</summary>
    public int OpenCount => Volatile.Read(ref _openCount);

    public override IDiskFile Open(string path, DiskOpen mode)
    {
        var file = WithHandle(() => new BoundedFile(this, Inner, path, mode));
        lock (_sync)
        {
            foreach (var key in (ReadOnlySpan<string>)[path, Path.GetDirectoryName(path)!])
                (CollectionsMarshal.GetValueRefOrAddDefault(_byPath, key, out _) ??= []).Add(file);
        }

        return file;
    }

    internal void OnOpened(BoundedFile file)
    {
        Interlocked.Increment(ref _openCount);
        lock (_sync)
        {
            _open.Enqueue(file);
            if (_open.Count > _openCount * 2)
                DropClosed();
            CloseIdleDownTo(openFilesMax);
        }
    }

    /// <summary>Closes idle files with the second-chance algorithm: a file used since the last pass stays open for one more pass.</summary>
    private void CloseIdleDownTo(int openCount)
    {
        for (var looks = _open.Count * 2; _openCount > openCount && looks > 0 && _open.Count > 0; looks--)
        {
            var candidate = _open.Dequeue();
            var isClosed = candidate.TryCloseIdle();
            if (!isClosed && candidate.IsEvictable)
                _open.Enqueue(candidate);
        }
    }

    /// <summary>Runs a call that needs a file descriptor. The caller must not hold the lock of a file.</summary>
    internal TResult WithHandle<TResult>(Func<TResult> call)
    {
        for (var attempt = 1; ; attempt++)
        {
            try
            {
                var result = call();
                _hasWaitedInVain = false;
                return result;
            }
            catch (IOException fault) when (OutOfHandles.Is(fault))
            {
                if (attempt == AttemptsMax || (attempt > 1 && _hasWaitedInVain))
                {
                    _hasWaitedInVain = true;
                    throw;
                }
            }

            lock (_sync)
                CloseIdleDownTo(_openCount - ClosedPerAttempt);
            if (attempt > 1)
                Inner.WaitForHandles(TimeSpan.FromMilliseconds(Backoff.FromMs(1, PauseMsMax).DelayMsAfter(attempt)));
        }
    }

    private void WithHandle(Action call) =>
        WithHandle(() =>
        {
            call();
            return 0;
        });

    /// <summary>Removes disposed and other unevictable files from the eviction queue.</summary>
    private void DropClosed()
    {
        for (var looks = _open.Count; looks > 0; looks--)
        {
            if (_open.Dequeue() is { IsEvictable: true } kept)
                _open.Enqueue(kept);
        }
    }

    internal void OnClosed() => Interlocked.Decrement(ref _openCount);

    internal void OnDisposed(BoundedFile file, string path)
    {
        lock (_sync)
        {
            foreach (var key in (ReadOnlySpan<string>)[path, Path.GetDirectoryName(path)!])
            {
                if (_byPath.TryGetValue(key, out var files))
                {
                    var isRemoved = files.Remove(file);
                    if (isRemoved && files.Count == 0)
                        _byPath.Remove(key);
                }
            }
        }
    }

    /// <summary>Pins the handles of a file, or of a directory's files, before the path is renamed or deleted.</summary>
    private void Pin(string path)
    {
        BoundedFile[] affected;
        lock (_sync)
            affected = [.. _byPath.GetValueOrDefault(path) ?? []];
        foreach (var file in affected)
            WithHandle(file.Pin);
    }

    public override void Rename(string from, string to)
    {
        Pin(from);
        Pin(to);
        Inner.Rename(from, to);
    }

    public override void DeleteFile(string path)
    {
        Pin(path);
        Inner.DeleteFile(path);
    }

    public override void DeleteDirectory(string path)
    {
        Pin(path);
        WithHandle(() => Inner.DeleteDirectory(path));
    }

    public override IReadOnlyList<string> ListFiles(string directory) => WithHandle(() => Inner.ListFiles(directory));

    public override IReadOnlyList<string> ListDirectories(string directory) => WithHandle(() => Inner.ListDirectories(directory));

    public override void FlushDirectory(string path) => WithHandle(() => Inner.FlushDirectory(path));

    public override bool TryFlushAll(string directory) => WithHandle(() => Inner.TryFlushAll(directory));

    public override IDisposable? TryLock(string path) => WithHandle(() => Inner.TryLock(path));
}
