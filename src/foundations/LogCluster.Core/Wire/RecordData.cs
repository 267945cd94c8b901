using Microsoft.Win32.SafeHandles;

namespace LogCluster.Core.Wire;

/// <summary>
/// The value of a <c>records</c> field: null, memory (a slice of the request buffer when read), or a region of a file.
/// </summary>
public readonly struct RecordData : IEquatable<RecordData>
{
    private readonly ReadOnlyMemory<byte> _memory;

    public RecordData(ReadOnlyMemory<byte> memory)
    {
        _memory = memory;
        HasValue = true;
    }

    /// <summary>Wraps a region. Ownership passes to the message, and later to its writer.</summary>
    public RecordData(IByteRegion region)
    {
        Region = region;
        HasValue = true;
    }

    public static RecordData Null => default;

    public static RecordData Empty => new(ReadOnlyMemory<byte>.Empty);

    public bool HasValue { get; }

    public bool IsNull => !HasValue;

    public IByteRegion? Region { get; }

    public int Length => Region?.Length ?? _memory.Length;

    /// <summary>The records as in-memory bytes. If the value is a region, use <see cref="Region"/> instead.</summary>
    public ReadOnlyMemory<byte> Memory
    {
        get
        {
            Invariant.Check(Region is null);
            return _memory;
        }
    }

    public static implicit operator RecordData(ReadOnlyMemory<byte> memory) => new(memory);

    public static implicit operator RecordData(byte[] memory) => new(memory);

    public bool Equals(RecordData other) => HasValue == other.HasValue && Region == other.Region && _memory.Equals(other._memory);

    public override bool Equals(object? obj) => obj is RecordData other && Equals(other);

    public override int GetHashCode() => HashCode.Combine(HasValue, Region, _memory);

    public static bool operator ==(RecordData left, RecordData right) => left.Equals(right);

    public static bool operator !=(RecordData left, RecordData right) => !left.Equals(right);
}

/// <summary>
/// A byte range, typically part of a log segment, that is sent without being copied into the response buffer. The region leases its source;
/// the sender disposes it after the last byte.
/// </summary>
public interface IByteRegion : IDisposable
{
    int Length { get; }

    /// <summary>
    /// Whether the region occupies scarce memory. The writer copies such a region, so that a stalled client retains only its response.
    /// </summary>
    bool IsInMemory => false;

    /// <summary>Fills <paramref name="destination"/> with the bytes from <paramref name="offset"/> on.</summary>
    void CopyTo(int offset, Span<byte> destination);

    /// <summary>
    /// Borrows the region's file handle and position for sendfile(2); returns null if there is no file. Call <see cref="ReturnFile"/> once
    /// per borrowed handle; the file stays open until then.
    /// </summary>
    SafeFileHandle? LendFile(out long position);

    void ReturnFile();
}
