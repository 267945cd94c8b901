using LogCluster.Core.Buffers;

namespace LogCluster.Storage.Objects;

/// <summary>
/// A directory that stands in for a bucket: each key is the path of a file. All nodes must see the same directory. It must exist, because
/// a volume that is not mounted would otherwise look like an empty bucket. Thread-safe.
/// </summary>
public sealed class DirectoryStore(IDisk disk, string root) : IObjectStore
{
    private const string UnfinishedSuffix = ".part";

    private static int StepBytes => Knob.Of(1 << 20);

    public async Task PutAsync(string key, long lengthBytes, Func<Memory<byte>, ValueTask> content, CancellationToken cancellation)
    {
        var path = PathOf(key);
        var directory = Path.GetDirectoryName(path)!;
        disk.CreateDirectoryDurably(directory);
        using (var file = disk.Recreate(path + UnfinishedSuffix))
        {
            using var buffer = new PooledBuffer(StepBytes);
            var checksum = 0u;
            for (var position = 0L; position < lengthBytes; position += buffer.Length)
            {
                await Task.Yield();
                cancellation.ThrowIfCancellationRequested();
                var step = buffer.Memory[..(int)Math.Min(buffer.Length, lengthBytes - position)];
                await content(step);
                file.Write(position, step.Span);
                checksum = Crc32C.Append(checksum, step.Span);
            }

            file.Flush();
            file.CheckContent(path, lengthBytes, checksum);
        }

        disk.Rename(path + UnfinishedSuffix, path);
        disk.FlushDirectory(directory);
    }

    public async Task<int> ReadAsync(string key, long position, Memory<byte> destination, CancellationToken cancellation)
    {
        await Task.Yield();
        var path = PathOf(key);
        if (!disk.FileExists(path))
            throw new FileNotFoundException($"{path} does not exist");
        using var file = disk.Open(path, DiskOpen.ReadOnly);
        return file.Read(position, destination.Span);
    }

    public async Task<List<string>> ListAsync(string prefix, CancellationToken cancellation)
    {
        await Task.Yield();
        var directory = Path.GetDirectoryName(PathOf(prefix + "any"))!;
        return disk.DirectoryExists(directory)
            ? [.. disk.ListFiles(directory), .. disk.ListDirectories(directory).Select(name => name + '/')]
            : [];
    }

    public async Task DeleteAsync(string key, CancellationToken cancellation)
    {
        await Task.Yield();
        var path = PathOf(key);
        if (disk.FileExists(path))
            disk.DeleteFile(path);
    }

    public Task AbortPutsAsync(string key, CancellationToken cancellation) => DeleteAsync(key + UnfinishedSuffix, cancellation);

    private string PathOf(string key)
    {
        if (!disk.DirectoryExists(root))
            throw new IOException($"the directory {root} does not exist");
        var path = Path.GetFullPath(key.TrimStart('/'), root);
        return path.StartsWith(root + '/', StringComparison.Ordinal) ? path : throw new IOException($"the key {key} leads out of {root}");
    }

    public void Dispose() { }
}
