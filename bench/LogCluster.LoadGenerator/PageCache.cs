using System.Globalization;
using System.Runtime.InteropServices;
using Microsoft.Win32.SafeHandles;

namespace LogCluster.LoadGenerator;

/// <summary>
/// Controls the page cache, so that all brokers pay the same for memory. A virtual machine may return its free pages to the host. The next
/// use of such a page costs up to ten times as much as writing it, and which broker gets these pages is a matter of chance. An instance
/// occupies pages by reading a sparse file, which requires no disk space. Disposing frees the pages.
/// </summary>
internal sealed partial class PageCache : IDisposable
{
    private const int ChunkBytes = 4 * 1024 * 1024;
    private const long FreeBytesMax = 400L * 1024 * 1024;

    /// <summary>More than a broker writes in one round of the report.</summary>
    private const long PrefaultBytes = 2L * 1024 * 1024 * 1024;

    private readonly FileStream _file = new(
        Path.GetTempFileName(),
        FileMode.Open,
        FileAccess.ReadWrite,
        FileShare.None,
        bufferSize: 0,
        FileOptions.DeleteOnClose
    );

    /// <summary>Occupies all free memory, so that brokers reuse these pages during a long measurement.</summary>
    public void Fill() => Occupy(Memory("MemTotal"));

    /// <summary>
    /// Prepares a short measurement: flushes, and then uses and frees the pages that the kernel will allocate next. A virtual machine then
    /// returns these pages to its host, which can stall the disk for 200 ms every two seconds.
    /// </summary>
    public static void Prefault()
    {
        Flush();
        using var cache = new PageCache();
        cache.Occupy(PrefaultBytes);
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

    private void Occupy(long bytesMax)
    {
        var chunk = new byte[ChunkBytes];
        _file.SetLength(bytesMax);
        while (Memory("MemFree") > FreeBytesMax && _file.Position + ChunkBytes <= bytesMax)
            _file.ReadExactly(chunk);
    }

    private static long Memory(string name)
    {
        var line = File.ReadLines("/proc/meminfo").First(line => line.StartsWith(name + ":", StringComparison.Ordinal));
        return long.Parse(line.Split(' ', StringSplitOptions.RemoveEmptyEntries)[1], CultureInfo.InvariantCulture) * 1024;
    }

    public void Dispose() => _file.Dispose();
}
