namespace LogCluster.Harness.Processes;

/// <summary>A separate file system that a test can fill. Without the permission to mount it, the disk is never filled.</summary>
public sealed class SmallDisk : IAsyncDisposable
{
    private SmallDisk(string path, bool isMounted) => (Path, IsMounted) = (path, isMounted);

    public string Path { get; }

    public bool IsMounted { get; }

    private string Ballast => System.IO.Path.Combine(Path, "ballast");

    public static async Task<SmallDisk> CreateAsync(int megabytes = 256)
    {
        var path = Directory.CreateTempSubdirectory("logcluster-disk-").FullName;
        var (exitCode, _, _) = await new Tool("mount", "-t", "tmpfs", "-o", $"size={megabytes}m", "tmpfs", path).TryAsync();
        return new SmallDisk(path, exitCode == 0);
    }

    /// <summary>Leaves less space than a record needs.</summary>
    public void Fill()
    {
        if (!IsMounted)
            return;
        using var file = new FileStream(Ballast, FileMode.Create, FileAccess.Write, FileShare.None, bufferSize: 0);
        for (var size = 1 << 20; size > 0; size /= 16)
        {
            while (TryWrite(file, new byte[size]))
            {
                // No more bytes of this size fit.
            }
        }
    }

    private static bool TryWrite(FileStream file, byte[] bytes)
    {
        try
        {
            file.Write(bytes);
            return true;
        }
        catch (IOException)
        {
            return false;
        }
    }

    public void MakeRoom() => File.Delete(Ballast);

    public async ValueTask DisposeAsync()
    {
        if (IsMounted)
            await new Tool("umount", "-l", Path).TryAsync();
        Directory.Delete(Path, recursive: true);
    }
}
