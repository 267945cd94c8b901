using System.Buffers.Binary;
using System.Buffers.Text;

namespace LogCluster.Core;

/// <summary>
/// A 128-bit identifier of a topic, a log directory or a client instance. As in Kafka its text is base64 with '-' and '_', 22 characters
/// without padding, and its bytes are big-endian. It consists of two words instead of a <see cref="UInt128"/>, whose layout only the
/// runtime knows. That type prevents ahead-of-time compilation, and JIT compilation would slow node startup.
/// </summary>
/// <param name="High">The first eight bytes.</param>
/// <param name="Low">The last eight bytes.</param>
public readonly record struct Uuid(ulong High, ulong Low) : IComparable<Uuid>
{
    public const int SizeBytes = 16;

    /// <summary>Means that there is no id.</summary>
    public static readonly Uuid Zero;

    /// <summary>The upper bound of the ids that Kafka reserves.</summary>
    private static readonly Uuid Reserved = new(100);

    /// <summary>The topic id of <c>__cluster_metadata</c> (KIP-595).</summary>
    public static readonly Uuid MetadataTopic = new(1);

    /// <summary>Creates an id from a small number, such as a reserved id.</summary>
    public Uuid(ulong value)
        : this(0, value) { }

    public bool IsZero => (High | Low) == 0;

    public static Uuid Read(ReadOnlySpan<byte> bytes) =>
        new(BinaryPrimitives.ReadUInt64BigEndian(bytes), BinaryPrimitives.ReadUInt64BigEndian(bytes[sizeof(ulong)..]));

    public void Write(Span<byte> destination)
    {
        BinaryPrimitives.WriteUInt64BigEndian(destination, High);
        BinaryPrimitives.WriteUInt64BigEndian(destination[sizeof(ulong)..], Low);
    }

    /// <summary>A random id. As in Kafka, it is not reserved and its text does not start with a dash.</summary>
    public static Uuid Random(Random random)
    {
        Span<byte> bytes = stackalloc byte[SizeBytes];
        while (true)
        {
            random.NextBytes(bytes);
            var id = Read(bytes);
            if (id > Reserved && id.ToString()[0] != '-')
                return id;
        }
    }

    public static bool TryParse(string? text, out Uuid id)
    {
        id = default;
        // The decoder throws for characters that are not Base64.
        if (text is not { Length: 22 } || !Base64Url.IsValid(text))
            return false;
        Span<byte> bytes = stackalloc byte[SizeBytes + 2];
        if (!Base64Url.TryDecodeFromChars(text, bytes, out var written) || written != SizeBytes)
            return false;
        id = Read(bytes);
        return true;
    }

    public int CompareTo(Uuid other)
    {
        var high = High.CompareTo(other.High);
        return high != 0 ? high : Low.CompareTo(other.Low);
    }

    public override string ToString()
    {
        Span<byte> bytes = stackalloc byte[SizeBytes];
        Write(bytes);
        return Base64Url.EncodeToString(bytes);
    }

    public static bool operator <(Uuid left, Uuid right) => left.CompareTo(right) < 0;

    public static bool operator >(Uuid left, Uuid right) => left.CompareTo(right) > 0;

    public static bool operator <=(Uuid left, Uuid right) => left.CompareTo(right) <= 0;

    public static bool operator >=(Uuid left, Uuid right) => left.CompareTo(right) >= 0;
}
