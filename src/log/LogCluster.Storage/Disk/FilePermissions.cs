// This is the I/O boundary: the only code that may access the real file system.
#pragma warning disable RS0030
using System.Runtime.InteropServices;
using System.Runtime.Versioning;

namespace LogCluster.Storage.Disk;

/// <summary>
/// Denies other local users access to records, backups and keys. The owner and the group retain their permissions, because containers and
/// backup agents share data through a group. Does nothing on Windows.
/// </summary>
public static partial class FilePermissions
{
    private const UnixFileMode Others = UnixFileMode.OtherRead | UnixFileMode.OtherWrite | UnixFileMode.OtherExecute;

    /// <summary>Tightens the umask, which covers every file that this process and its children create. Call it first in Main.</summary>
    public static void CloseNewFiles()
    {
        if (!OperatingSystem.IsWindows())
            _ = SetMask(SetMask((uint)Others) | (uint)Others);
    }

    /// <summary>
    /// Closes an existing directory, which hides everything below it. If another user owns it, as with many container volumes, closes its
    /// entries instead. A directory that all users share, such as /tmp, is not changed.
    /// </summary>
    internal static void Close(string directory)
    {
        if (OperatingSystem.IsWindows() || !Directory.Exists(directory))
            return;
        var own = new DirectoryInfo(directory);
        if (own.UnixFileMode.HasFlag(UnixFileMode.StickyBit) || TryClose(own))
            return;
        foreach (var entry in own.EnumerateFileSystemInfos())
            TryClose(entry);
    }

    [UnsupportedOSPlatform("windows")]
    private static bool TryClose(FileSystemInfo entry)
    {
        try
        {
            if (File.GetUnixFileMode(entry.FullName) is var mode && (mode & Others) != UnixFileMode.None)
                File.SetUnixFileMode(entry.FullName, mode & ~Others);
            return true;
        }
        catch (Exception fault) when (fault is IOException or UnauthorizedAccessException)
        {
            // The entry belongs to another user, or its volume has no permissions. The node can still work with it.
            return false;
        }
    }

    [LibraryImport("libc", EntryPoint = "umask")]
    private static partial uint SetMask(uint mask);
}
