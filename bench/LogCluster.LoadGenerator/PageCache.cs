using System.Globalization;
using System.Runtime.InteropServices;
using Microsoft.Win32.SafeHandles;

namespace LogCluster.LoadGenerator;

/// <summary>
/// Fills the page cache, so that brokers reuse pages of other files. A virtual machine may have returned its free pages to the host. Then
/// the next use of each page costs several times the write itself, which would only hit the first broker. Disposing frees the pages.
/// </summary>
internal sealed partial class PageCache : IDisposable
{
    private const int ChunkBytes = 4 * 1024 * 1024;
    private const long FreeBytesMax = 400L * 1024 * 1024;
    private readonly FileStream _file;

    public PageCache()
    {
        var path = Path.GetTempFileName();
        _file = new(path, FileMode.Open, FileAccess.Write, FileShare.None, bufferSize: 0);
        // The file can grow as large as the memory. Without a name, it does not outlive a benchmark that is killed.
        File.Delete(path);
    }

    public void Fill()
    {
        var chunk = new byte[ChunkBytes];
        while (Memory("MemFree") > FreeBytesMax && _file.Length < Memory("MemTotal"))
            _file.Write(chunk);
        _file.Flush(flushToDisk: true);
    }

    /// <summary>Evicts the log of a partition below a directory, so that its next reader must wait for the disk.</summary>
    public static void Evict(string directory, string partition)
    {
        const int DontNeed = 4;
        foreach (
            var path in Directory
                .EnumerateDirectories(directory, partition, SearchOption.AllDirectories)
                .SelectMany(found => Directory.EnumerateFiles(found, "*.log"))
        )
        {
            using var file = File.OpenHandle(path, access: FileAccess.ReadWrite, share: FileShare.ReadWrite);
            // The kernel keeps changed pages.
            RandomAccess.FlushToDisk(file);
            if (Advise(file, 0, 0, DontNeed) is var error and not 0)
                throw new IOException($"posix_fadvise returned {error} for {path}");
        }
    }

    /// <summary>Writes all changed pages, so that a measurement does not pay for the one before it.</summary>
    [LibraryImport("libc", EntryPoint = "sync")]
    public static partial void Flush();

    /// <param name="length">0 for the whole file.</param>
    [LibraryImport("libc", EntryPoint = "posix_fadvise")]
    private static partial int Advise(SafeFileHandle file, long offset, long length, int advice);

    private static long Memory(string name)
    {
        var line = File.ReadLines("/proc/meminfo").First(line => line.StartsWith(name + ":", StringComparison.Ordinal));
        return long.Parse(line.Split(' ', StringSplitOptions.RemoveEmptyEntries)[1], CultureInfo.InvariantCulture) * 1024;
    }

    public void Dispose() => _file.Dispose();
}
