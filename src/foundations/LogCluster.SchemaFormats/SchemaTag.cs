using System.Buffers.Binary;

namespace LogCluster.SchemaFormats;

/// <summary>
/// How a key or a value names its schema, in Confluent's wire format: a zero and an id of four bytes, or a one and a GUID. The tag stands
/// before the payload, or in a header.
/// </summary>
public readonly record struct SchemaTag(int Id, Guid? Guid = null)
{
    public const string KeyHeader = "__key_schema_id";
    public const string ValueHeader = "__value_schema_id";

    public int SizeBytes => Guid is null ? 5 : 17;

    /// <summary>Null if the bytes name no schema.</summary>
    /// <param name="header">Empty without the header, which wins over the bytes.</param>
    public static SchemaTag? Find(ReadOnlySpan<byte> bytes, ReadOnlySpan<byte> header) =>
        (header.IsEmpty ? bytes : header) switch
        {
            [0, _, _, _, _, ..] tag => new(BinaryPrimitives.ReadInt32BigEndian(tag[1..])),
            { Length: >= 17 } and [1, ..] when !header.IsEmpty => new(0, new Guid(header[1..17], bigEndian: true)),
            _ => null,
        };

    /// <summary>The bytes for the schema to decode. The indexes of a message of Protobuf follow the tag, also in a header.</summary>
    public byte[] PayloadOf(ReadOnlySpan<byte> bytes, ReadOnlySpan<byte> header) =>
        header.IsEmpty ? [.. bytes[SizeBytes..]] : [.. header[SizeBytes..], .. bytes];

    public static byte[] Prefix(int id, ReadOnlySpan<byte> payload) =>
        [0, (byte)(id >> 24), (byte)(id >> 16), (byte)(id >> 8), (byte)id, .. payload];

    public override string ToString() => Guid?.ToString() ?? $"{Id}";
}
