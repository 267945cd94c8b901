using LogCluster.Storage.Disk;
using Microsoft.Win32.SafeHandles;

namespace LogCluster.Testing.Machines;

/// <summary>
/// A <see cref="MemoryDisk"/> file, which also serves as every open handle to itself. It grows in pages, so a large one is never copied.
/// Thread-safe.
/// </summary>
internal sealed class MemoryFile(TimeProvider time) : IDiskFile
{
    private const int PageBytes = 4096;

    /// <summary>The file contents, in pages. A missing page reads as zeros.</summary>
    private readonly Dictionary<long, byte[]> _pages = [];
    private DiskFileInfo _info = new(0, time.WallClockMs());

    public DiskFileInfo Info
    {
        get
        {
            lock (_pages)
                return _info;
        }
    }

    public long Length => Info.LengthBytes;

    public int Read(long offset, Span<byte> destination)
    {
        lock (_pages)
        {
            var count = (int)Math.Clamp(Length - offset, 0, destination.Length);
            for (var done = 0; done < count; )
            {
                var (index, start) = Math.DivRem(offset + done, PageBytes);
                var piece = destination.Slice(done, Math.Min(count - done, PageBytes - (int)start));
                if (_pages.TryGetValue(index, out var page))
                    page.AsSpan((int)start, piece.Length).CopyTo(piece);
                else
                    piece.Clear();
                done += piece.Length;
            }

            return count;
        }
    }

    public void Write(long offset, ReadOnlySpan<byte> source)
    {
        lock (_pages)
        {
            for (var done = 0; done < source.Length; )
            {
                var (index, start) = Math.DivRem(offset + done, PageBytes);
                var piece = source.Slice(done, Math.Min(source.Length - done, PageBytes - (int)start));
                if (!_pages.TryGetValue(index, out var page))
                    _pages[index] = page = new byte[PageBytes];
                piece.CopyTo(page.AsSpan((int)start));
                done += piece.Length;
            }

            OnChanged(Math.Max(Length, offset + source.Length));
        }
    }

    public void SetLength(long length)
    {
        lock (_pages)
        {
            var (last, end) = Math.DivRem(length, PageBytes);
            foreach (var index in _pages.Keys.Where(index => index > last).ToList())
                _pages.Remove(index);
            if (_pages.TryGetValue(last, out var page))
                page.AsSpan((int)end).Clear();
            OnChanged(length);
        }
    }

    private void OnChanged(long length) => _info = new(length, time.WallClockMs());

    public void Advise(DiskAdvice advice, long offset, int lengthBytes) { }

    public void Flush() { }

    public SafeFileHandle? LendHandle() => null;

    public void ReturnHandle() { }

    public void Dispose() { }
}
