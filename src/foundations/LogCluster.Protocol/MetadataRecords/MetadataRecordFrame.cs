using LogCluster.Core.Wire;

namespace LogCluster.Protocol.MetadataRecords;

/// <summary>
/// The encoding of a metadata record in the value of a log record: frame version, type and version as unsigned varints, then the body
/// (KIP-631).
/// </summary>
public static class MetadataRecordFrame
{
    private const uint FrameVersion = 1;

    public static void Write(WireWriter writer, IMetadataRecord record, short version)
    {
        writer.WriteUnsignedVarint(FrameVersion);
        writer.WriteUnsignedVarint((uint)record.RecordType);
        writer.WriteUnsignedVarint((uint)version);
        record.Write(writer, version);
    }

    /// <summary>
    /// Decodes a metadata record. Null unless <paramref name="value"/> is exactly one record of a known type and version.
    /// </summary>
    public static IMetadataRecord? Read(ReadOnlyMemory<byte> value, out short version, out WireError error)
    {
        var reader = new WireReader(value);
        var record = Read(ref reader, out version);
        error = reader.Error;
        return record;
    }

    internal static IMetadataRecord? Read(ref WireReader reader, out short version)
    {
        var frameVersion = reader.ReadUnsignedVarint();
        var type = ReadShort(ref reader);
        version = ReadShort(ref reader);
        if (frameVersion != FrameVersion)
            reader.Fail(WireError.UnsupportedVersion);
        var record = reader.Failed ? null : MetadataRecordDecoder.Read((MetadataRecordType)type, version, ref reader);
        reader.ExpectEnd();
        return reader.Failed ? null : record;
    }

    /// <summary>
    /// Returns whether an encoded record has this type, without decoding it. Every type is below 128, so it takes one byte.
    /// </summary>
    public static bool HasType(ReadOnlySpan<byte> value, MetadataRecordType type) =>
        value is [(byte)FrameVersion, var found, ..] && found == (int)type;

    private static short ReadShort(ref WireReader reader)
    {
        var value = reader.ReadUnsignedVarint();
        if (value > (uint)short.MaxValue)
            reader.Fail(WireError.UnsupportedVersion);
        return reader.Failed ? (short)0 : (short)value;
    }
}

/// <summary>A record of the cluster metadata log.</summary>
public interface IMetadataRecord : IMessage
{
    MetadataRecordType RecordType { get; }
}
