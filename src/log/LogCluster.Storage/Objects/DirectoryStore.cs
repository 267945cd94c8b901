using System.Runtime.CompilerServices;
using LogCluster.Core.Buffers;

namespace LogCluster.Storage.Objects;

/// <summary>
/// An object store backed by a directory that all nodes share; each key is a file path. The directory must exist, because an unmounted
/// volume would otherwise look like an empty store. Calls can be cancelled even if the file system hangs. Thread-safe.
/// </summary>
public sealed class DirectoryStore(IDisk disk, string root) : IObjectStore
{
    private const string UnfinishedSuffix = ".part";

    private readonly BlockingCalls _calls = new(root, usesThreads: disk is PosixDisk);
    private volatile bool _isRootHidden;

    private static int StepBytes => Knob.Of(1 << 20);

    public async Task PutAsync(string key, long lengthBytes, Func<Memory<byte>, ValueTask> content, CancellationToken cancellation)
    {
        using var call = _calls.Begin(key, cancellation);
        var buffer = call.Own(new PooledBuffer(StepBytes));
        var path = await call.RunAsync(() => PathOf(key));
        var directory = Path.GetDirectoryName(path)!;
        var file = await call.RunAsync(() =>
        {
            if (!_isRootHidden)
                disk.HideFromOthers(root);
            _isRootHidden = true;
            while (true)
            {
                disk.CreateDirectoryDurably(directory);
                try
                {
                    return call.Own(disk.Recreate(path + UnfinishedSuffix));
                }
                catch (IOException) when (!disk.DirectoryExists(directory) && disk.DirectoryExists(root))
                {
                    // A concurrent deletion has removed the empty directory.
                    cancellation.ThrowIfCancellationRequested();
                }
            }
        });
        var checksum = 0u;
        for (var position = 0L; position < lengthBytes; position += buffer.Length)
        {
            var step = buffer.Memory[..(int)Math.Min(buffer.Length, lengthBytes - position)];
            await content(step);
            await call.RunAsync(() => file.Write(position, step.Span));
            checksum = Crc32C.Append(checksum, step.Span);
        }

        await call.RunAsync(() =>
        {
            file.Flush();
            file.CheckContent(path, lengthBytes, checksum);
            call.ReleaseOwned();
            disk.Rename(path + UnfinishedSuffix, path);
            disk.FlushDirectory(directory);
        });
    }

    public async Task<int> ReadAsync(string key, long position, Memory<byte> destination, CancellationToken cancellation)
    {
        using var call = _calls.Begin(key, cancellation);
        var file = await call.RunAsync(() =>
        {
            var path = PathOf(key);
            return disk.FileExists(path)
                ? call.Own(disk.Open(path, DiskOpen.ReadOnly))
                : throw new FileNotFoundException($"{path} does not exist");
        });

        // An abandoned read may complete later, so it must not write to the caller's memory.
        var buffer = call.Own(new PooledBuffer(Math.Min(destination.Length, StepBytes)));
        for (var total = 0; ; )
        {
            var step = buffer.Memory[..Math.Min(buffer.Length, destination.Length - total)];
            var count = await call.RunAsync(() => file.Read(position + total, step.Span));
            step[..count].CopyTo(destination[total..]);
            total += count;
            if (count < step.Length || total == destination.Length)
                return total;
        }
    }

    public async IAsyncEnumerable<List<ListedObject>> ListAsync(string prefix, [EnumeratorCancellation] CancellationToken cancellation)
    {
        const int NamesPerPage = 1_000;
        using var call = _calls.Begin(prefix, cancellation);
        var directory = await call.RunAsync(() => Path.GetDirectoryName(PathOf(prefix + "any"))!);
        if (!await call.RunAsync(() => disk.DirectoryExists(directory)))
            yield break;
        var pages = await call.RunAsync(() => call.Own(disk.EnumerateNames(directory).Chunk(NamesPerPage).GetEnumerator()));
        while (await call.RunAsync(() => pages.MoveNext() ? Describe(directory, pages.Current) : null) is { } page)
            yield return page;
    }

    public async Task DeleteAsync(string key, CancellationToken cancellation)
    {
        using var call = _calls.Begin(key, cancellation);
        await call.RunAsync(() =>
        {
            var path = PathOf(key);
            if (disk.FileExists(path))
                disk.DeleteFile(path);
            if (disk is PosixDisk && key.EndsWith(".log", StringComparison.Ordinal))
                DeleteEmptyParents(path);
        });
    }

    /// <summary>
    /// Deletes the partition and topic directories of a segment if they are empty. <see cref="IDisk.DeleteDirectory"/> is recursive, so
    /// it could delete another broker's concurrent upload.
    /// </summary>
    private void DeleteEmptyParents(string segmentPath)
    {
        try
        {
            var directory = new FileInfo(segmentPath).Directory!;
            for (var level = 0; level < 2 && directory.FullName.Length > root.Length && directory.LinkTarget is null; level++)
            {
                directory.Delete(recursive: false);
                directory = directory.Parent!;
            }
        }
        catch (Exception e) when (e is IOException or UnauthorizedAccessException)
        {
            // The directory is still in use, or already deleted.
        }
    }

    public Task AbortPutsAsync(string key, CancellationToken cancellation) => DeleteAsync(key + UnfinishedSuffix, cancellation);

    private string PathOf(string key)
    {
        if (!disk.DirectoryExists(root))
            throw new IOException($"the directory {root} does not exist");
        var path = Path.GetFullPath(key.TrimStart('/'), root);
        return path.StartsWith(root + '/', StringComparison.Ordinal) ? path : throw new IOException($"the key {key} points outside {root}");
    }

    public void Dispose() { }

    private List<ListedObject> Describe(string directory, string[] names)
    {
        var listed = new List<ListedObject>();
        foreach (var name in names)
        {
            var path = Path.Combine(directory, name);
            try
            {
                listed.Add(new(name, name.EndsWith('/') ? 0 : disk.Stat(path).LengthBytes));
            }
            catch (IOException) when (!disk.FileExists(path))
            {
                // Another broker has renamed or deleted the file since the listing.
            }
        }

        return listed;
    }
}
