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

    /// <summary>The bytes in memory. Not for a region, which must be read through <see cref="Region"/>.</summary>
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
/// Bytes that are sent without a copy in the response, in practice a slice of a log segment. The region leases its source; the sender
/// disposes it after the last byte.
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
    /// The file that contains the region and the position in it, for sendfile(2); null if there is none. It stays open until
    /// <see cref="ReturnFile"/>, which the caller must call once for each file.
    /// </summary>
    SafeFileHandle? LendFile(out long position);

    void ReturnFile();
}
