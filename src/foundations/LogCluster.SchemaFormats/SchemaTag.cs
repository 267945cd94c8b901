using System.Buffers.Binary;

namespace LogCluster.SchemaFormats;

/// <summary>
/// The schema identifier of a key or value in Confluent's wire format: magic byte 0 and a four-byte id, or magic byte 1 and a GUID. The tag
/// precedes the payload, or is in a header.
/// </summary>
public readonly record struct SchemaTag(int Id, Guid? Guid = null)
{
    public const string KeyHeader = "__key_schema_id";
    public const string ValueHeader = "__value_schema_id";

    public int SizeBytes => Guid is null ? 5 : 17;

    /// <summary>Reads the tag of a key or value. Returns null if there is none.</summary>
    /// <param name="header">The schema id header, which takes precedence; empty if absent.</param>
    public static SchemaTag? Find(ReadOnlySpan<byte> bytes, ReadOnlySpan<byte> header) =>
        (header.IsEmpty ? bytes : header) switch
        {
            [0, _, _, _, _, ..] tag => new(BinaryPrimitives.ReadInt32BigEndian(tag[1..])),
            { Length: >= 17 } and [1, ..] when !header.IsEmpty => new(0, new Guid(header[1..17], bigEndian: true)),
            _ => null,
        };

    /// <summary>Returns the payload to decode. Protobuf message indexes follow the tag, even in a header.</summary>
    public byte[] PayloadOf(ReadOnlySpan<byte> bytes, ReadOnlySpan<byte> header) =>
        header.IsEmpty ? [.. bytes[SizeBytes..]] : [.. header[SizeBytes..], .. bytes];

    public static byte[] Prefix(int id, ReadOnlySpan<byte> payload) =>
        [0, (byte)(id >> 24), (byte)(id >> 16), (byte)(id >> 8), (byte)id, .. payload];

    public override string ToString() => Guid?.ToString() ?? $"{Id}";
}
