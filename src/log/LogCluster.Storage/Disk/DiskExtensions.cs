using System.Text;
using LogCluster.Core.Buffers;

namespace LogCluster.Storage.Disk;

/// <summary>Reads and replaces small files as a whole, and copies large ones.</summary>
public static class DiskExtensions
{
    /// <summary>
    /// The size limit for reading a whole file. It is far above any valid file: a checkpoint of 100,000 partitions is about 5 MB.
    /// </summary>
    public const int WholeFileBytesMax = 256 << 20;

    private static int CopyBytes => Knob.Of(1 << 20);

    public static byte[] ReadAllBytes(this IDisk disk, string path)
    {
        using var file = disk.Open(path, DiskOpen.ReadOnly);
        var length = file.Length;
        if (length > WholeFileBytesMax)
            throw new IOException($"{path} has {length} bytes; the limit for reading a file as a whole is {WholeFileBytesMax}");
        var bytes = new byte[length];
        var read = file.Read(0, bytes);
        return read == length ? bytes : bytes[..read];
    }

    /// <summary>Returns the text of a file; null when there is no such file.</summary>
    public static string? TryReadText(this IDisk disk, string path) =>
        disk.FileExists(path) ? Encoding.UTF8.GetString(disk.ReadAllBytes(path)) : null;

    /// <summary>
    /// Reads a text file whose loss causes no data loss. Returns null if it is missing or unreadable; only a device error throws.
    /// </summary>
    public static string? TryReadHint(this IDisk disk, string path)
    {
        try
        {
            return disk.TryReadText(path);
        }
        catch (IOException fault) when (!DeviceFault.Is(fault))
        {
            return null;
        }
    }

    /// <summary>
    /// Replaces a file by renaming <c>path.tmp</c>, so that a crash leaves either the old or the new content. If <paramref name="durable"/>
    /// is false, the caller flushes file and directory later, and treats a torn file as missing.
    /// </summary>
    public static void ReplaceFile(this IDisk disk, string path, ReadOnlySpan<byte> content, bool durable = true)
    {
        var temporary = path + ".tmp";
        using (var file = disk.Recreate(temporary))
        {
            file.Write(0, content);
            if (durable)
                file.Flush();
        }

        disk.Rename(temporary, path);
        if (durable)
            disk.FlushDirectory(Path.GetDirectoryName(path)!);
    }

    public static void ReplaceText(this IDisk disk, string path, string content, bool durable = true) =>
        disk.ReplaceFile(path, Encoding.UTF8.GetBytes(content), durable);

    /// <summary>
    /// Creates a temporary or derived file, after deleting any existing file. Truncating instead would also destroy the target of a
    /// symbolic or hard link.
    /// </summary>
    public static IDiskFile Recreate(this IDisk disk, string path)
    {
        if (disk.FileExists(path))
            disk.DeleteFile(path);
        return disk.Open(path, DiskOpen.CreateNew);
    }

    /// <summary>Returns the path if no such file exists, or else the first unused name of <c>path.2</c>, <c>path.3</c> and so on.</summary>
    public static string UnusedPath(this IDisk disk, string path)
    {
        var unused = path;
        for (var copy = 2; disk.FileExists(unused); copy++)
            unused = $"{path}.{copy}";
        return unused;
    }

    /// <summary>
    /// Copies a byte range to a new file at an <see cref="UnusedPath"/>, and returns its path. A partial copy is deleted, except after a
    /// device error. The caller flushes the directory.
    /// </summary>
    public static string CopyAside(this IDisk disk, IDiskFile file, long from, long to, string path)
    {
        path = disk.UnusedPath(path);
        using var copy = disk.Open(path, DiskOpen.CreateNew);
        try
        {
            file.CopyTo(from, to, copy);
            copy.Flush();
            return path;
        }
        catch (IOException fault) when (!DeviceFault.Is(fault))
        {
            disk.DeleteFile(path);
            throw;
        }
    }

    /// <summary>Creates the directory and its parents, and makes the new names durable.</summary>
    public static void CreateDirectoryDurably(this IDisk disk, string path)
    {
        if (disk.DirectoryExists(path) || Path.GetDirectoryName(path) is not { } parent)
            return;
        if (disk.FileExists(path))
            throw new IOException($"{path} is a file, but it must be a directory. Remove the file, or change log.dirs.");
        disk.CreateDirectoryDurably(parent);
        disk.CreateDirectory(path);
        disk.FlushDirectory(parent);
    }

    /// <summary>Copies the bytes between two positions of a file to another one.</summary>
    /// <param name="at">The start position in the target file.</param>
    public static void CopyTo(this IDiskFile file, long from, long to, IDiskFile target, long at = 0) =>
        ReadPieces(file, from, to, (position, piece) => target.Write(at + position - from, piece));

    /// <summary>CRC-32C of the first bytes of a file.</summary>
    public static uint ChecksumOf(this IDiskFile file, long lengthBytes) => file.ChecksumOf(0, lengthBytes);

    /// <summary>CRC-32C of the bytes between two positions of a file.</summary>
    public static uint ChecksumOf(this IDiskFile file, long from, long to)
    {
        var checksum = 0u;
        ReadPieces(file, from, to, (_, piece) => checksum = Crc32C.Append(checksum, piece));
        return checksum;
    }

    /// <summary>
    /// Reads a new file back before it replaces other data. Throws <see cref="IOException"/> unless it has this length and CRC-32C.
    /// </summary>
    public static void CheckContent(this IDiskFile file, string path, long lengthBytes, uint checksum)
    {
        if (file.Length != lengthBytes || file.ChecksumOf(lengthBytes) != checksum)
            throw new IOException($"{path} differs from what was written to it, so it replaces nothing");
    }

    private static void ReadPieces(IDiskFile file, long from, long to, Action<long, ReadOnlySpan<byte>> use)
    {
        using var buffer = new PooledBuffer((int)Math.Clamp(to - from, 1, CopyBytes));
        for (var position = from; position < to; )
        {
            var read = file.Read(position, buffer.Span[..(int)Math.Min(buffer.Length, to - position)]);
            if (read == 0)
                throw new EndOfStreamException($"a file ends at position {position} instead of {to}");
            use(position, buffer.Span[..read]);
            position += read;
        }
    }

    public static void FlushFile(this IDisk disk, string path)
    {
        using var file = disk.Open(path, DiskOpen.Existing);
        file.Flush();
    }

    /// <summary>Flushes a file, and returns the error instead of throwing it; null after a success.</summary>
    public static IOException? TryFlush(this IDiskFile file)
    {
        try
        {
            file.Flush();
            return null;
        }
        catch (Exception e) when (e is IOException or ObjectDisposedException)
        {
            return e as IOException ?? new(e.Message, e);
        }
    }
}
