using System.Runtime.InteropServices;

namespace LogCluster.Chaos.Nodes;

/// <summary>
/// Switches for the faults that preload.c injects into the process of a node. They are a file that the node maps, so they work at once and
/// survive its restarts. Not thread-safe.
/// </summary>
internal sealed partial class PreloadedFaults
{
    public const int Interrupted = 4;
    public const int InputOutputError = 5;
    public const int ReadOnlyFileSystem = 30;

    private const int Switches = 3;

    private readonly string _path;

    public PreloadedFaults(string path)
    {
        _path = path;
        File.WriteAllBytes(path, new byte[Switches * sizeof(long)]);
    }

    /// <summary>The library, which chaos-tests/run builds.</summary>
    public static string Library { get; } = Path.Combine(Repository.Root, "artifacts/chaos/preload.so");

    /// <summary>Variables for the process of the node.</summary>
    public string[] Environment => [$"LD_PRELOAD={Library}", $"CHAOS_SWITCHES={_path}"];

    public void MoveClock(TimeSpan offset) => Set(0, (long)offset.TotalMilliseconds);

    /// <summary>Writes and flushes wait until the disk is no longer stalled.</summary>
    public void StallDisk(bool isStalled) => Set(1, isStalled ? 1 : 0);

    /// <summary>Writes and flushes fail with this error number; 0 ends that. <see cref="Interrupted"/> fails every second call.</summary>
    public void FailDisk(int error) => Set(2, error);

    private void Set(int index, long value)
    {
        using var file = File.OpenHandle(_path, access: FileAccess.Write, share: FileShare.ReadWrite);
        RandomAccess.Write(file, BitConverter.GetBytes(value), index * sizeof(long));
    }

    /// <summary>
    /// Takes away what a power loss would: every file of the stopped node ends where its last flush found it. Names of files are durable at
    /// once, and so is content that replaced flushed content.
    /// </summary>
    public void LoseUnflushed(string directory)
    {
        foreach (var file in new DirectoryInfo(directory).EnumerateFiles("*", SearchOption.AllDirectories))
        {
            if (GetAttribute(file.FullName, "user.flushed", out var flushedBytes, sizeof(long)) != sizeof(long))
                flushedBytes = 0;
            if (flushedBytes >= file.Length)
                continue;
            using var open = file.OpenWrite();
            open.SetLength(flushedBytes);
        }
    }

    [LibraryImport("libc", EntryPoint = "getxattr", StringMarshalling = StringMarshalling.Utf8)]
    private static partial nint GetAttribute(string path, string name, out long value, nint size);
}
