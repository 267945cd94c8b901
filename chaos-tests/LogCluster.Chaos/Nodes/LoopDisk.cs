using System.Runtime.InteropServices;

namespace LogCluster.Chaos.Nodes;

/// <summary>
/// A real file system on a loop device, which can lose power. A power failure is the shutdown ioctl of ext4 and XFS, which discards the
/// page cache and the file system's log. That call would stop any file system, so it is refused unless this object mounted the target.
/// </summary>
internal sealed partial class LoopDisk(string mountPoint) : IAsyncDisposable
{
    private const nuint ShutdownRequest = 0x8004587D;
    private const uint WithoutLogFlush = 2;

    private bool _isMounted;

    private string Image => $"{mountPoint}.img";

    /// <summary>A file that is opened to address the file system.</summary>
    private string Anchor => Path.Combine(mountPoint, "anchor");

    /// <summary>Creates and mounts an empty file system. Requires root, loop devices, and mkfs for the type: ext4 or xfs.</summary>
    public async Task FormatAsync(string type)
    {
        Directory.CreateDirectory(mountPoint);
        await using (var image = new FileStream(Image, FileMode.CreateNew))
            image.SetLength(4L << 30);
        await new Tool($"mkfs.{type}", "-q", Image).RunAsync();
        await MountAsync();
    }

    /// <summary>Discards all unflushed writes. Throws <see cref="InvalidOperationException"/> for a foreign file system.</summary>
    public async Task CutPowerAsync()
    {
        if (!_isMounted || !await IsOwnAsync())
            throw new InvalidOperationException($"Refusing to shut down the file system of {mountPoint}: this run did not mount it.");
        using var anchor = File.OpenHandle(Anchor, FileMode.OpenOrCreate, FileAccess.Write);
        if (Ioctl(anchor, ShutdownRequest, WithoutLogFlush) != 0)
            throw new IOException($"Cannot shut down the file system of {mountPoint}: {Marshal.GetLastPInvokeErrorMessage()}");
    }

    /// <summary>Remounts the file system, which recovers it. Every process that uses the mount must have exited.</summary>
    public async Task RestorePowerAsync()
    {
        await new Tool("umount", mountPoint).RunAsync();
        _isMounted = false;
        await MountAsync();
    }

    public async ValueTask DisposeAsync()
    {
        if (_isMounted)
            await new Tool("umount", "-l", mountPoint).TryAsync();
    }

    private async Task MountAsync()
    {
        await new Tool("mount", "-o", "loop", Image, mountPoint).RunAsync();
        _isMounted = true;
    }

    /// <summary>Returns whether the only mount at the mount point is the loop device of this object's image.</summary>
    private async Task<bool> IsOwnAsync()
    {
        var (_, mounted, _) = await new Tool("findmnt", "-n", "-o", "SOURCE", "--mountpoint", mountPoint).TryAsync();
        var (_, own, _) = await new Tool("losetup", "-n", "-O", "NAME", "--associated", Image).TryAsync();
        return own.StartsWith("/dev/loop", StringComparison.Ordinal) && mounted.Trim() == own.Trim();
    }

    [LibraryImport("libc", EntryPoint = "ioctl", SetLastError = true)]
    private static partial int Ioctl(SafeHandle file, nuint request, in uint flags);
}
