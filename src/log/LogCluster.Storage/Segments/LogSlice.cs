using LogCluster.Core.Wire;
using Microsoft.Win32.SafeHandles;

namespace LogCluster.Storage.Segments;

/// <summary>
/// Consecutive whole batches of one segment, which stays readable and unchanged until the slice is disposed. Can be read from any thread. A
/// second Dispose does nothing.
/// </summary>
public sealed class LogSlice : IByteRegion
{
    private readonly IDiskFile? _file;
    private readonly ReadOnlyMemory<byte> _memory;
    private readonly long _position;
    private LogSegment? _leased;
    private IDisposable? _pin;

    /// <summary>Creates a slice of a segment file, and takes ownership of the caller's segment lease.</summary>
    internal LogSlice(LogSegment leased, int position, int length)
    {
        _leased = leased;
        _file = leased.File;
        _position = position;
        Length = length;
    }

    /// <summary>Creates a slice of downloaded batches, and takes ownership of the pin that keeps their memory valid.</summary>
    public LogSlice(ReadOnlyMemory<byte> batches, IDisposable pin) => (_memory, _pin, Length) = (batches, pin, batches.Length);

    public bool IsInMemory => _file is null;

    public int Length { get; private set; }

    /// <summary>The leased segment; null for an in-memory slice, and after <see cref="Dispose"/>.</summary>
    internal LogSegment? Segment => _leased;

    internal int Position => (int)_position;

    /// <summary>Reduces the slice to this length. Call it before the slice is read.</summary>
    internal void Shorten(int length) => Length = length;

    public void CopyTo(int offset, Span<byte> destination)
    {
        ObjectDisposedException.ThrowIf(_leased is null && _pin is null, this);
        ArgumentOutOfRangeException.ThrowIfGreaterThan((uint)offset, (uint)Length);
        ArgumentOutOfRangeException.ThrowIfGreaterThan(destination.Length, Length - offset);
        if (_file is null)
            _memory.Span.Slice(offset, destination.Length).CopyTo(destination);
        else if (_file.Read(_position + offset, destination) < destination.Length)
        {
            // The response fails, but the retry then finds and reports the damage.
            _leased?.OnDamaged();
            throw new EndOfStreamException("a log segment is shorter than the data written to it");
        }
    }

    public SafeFileHandle? LendFile(out long position)
    {
        ObjectDisposedException.ThrowIf(_leased is null && _pin is null, this);
        position = _position;
        return _file?.LendHandle();
    }

    public void ReturnFile() => _file?.ReturnHandle();

    public void Dispose()
    {
        if (IsInMemory)
            Interlocked.Exchange(ref _pin, null)?.Dispose();
        else
            Interlocked.Exchange(ref _leased, null)?.Release();
    }
}
