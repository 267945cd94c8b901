using LogCluster.Core.Wire;

namespace LogCluster.Protocol.GroupRecords;

/// <summary>
/// Encodes and decodes <c>__consumer_offsets</c> records. Each key starts with an int16 type, and each value with an int16 version. The
/// type in the key determines the type of the value.
/// </summary>
public static class GroupRecordFrame
{
    /// <summary>
    /// The only key version. The key layout cannot change, because compaction would treat re-encoded keys as different keys.
    /// </summary>
    private const short KeyVersion = 0;

    public static void WriteKey(WireWriter writer, IGroupRecordKey key)
    {
        writer.WriteInt16((short)key.RecordType);
        key.Write(writer, KeyVersion);
    }

    public static void WriteValue(WireWriter writer, IGroupRecordValue value, short version)
    {
        writer.WriteInt16(version);
        value.Write(writer, version);
    }

    /// <summary>
    /// Decodes the key of a coordinator's record. Null unless <paramref name="key"/> is exactly one key of a known type.
    /// <see cref="WireError.UnsupportedVersion"/> means a type of another release, whose records must be skipped.
    /// </summary>
    public static IGroupRecordKey? ReadKey(ReadOnlyMemory<byte> key, out WireError error)
    {
        var reader = new WireReader(key);
        var type = (GroupRecordType)reader.ReadInt16();
        var read = reader.Failed ? null : GroupRecordDecoder.ReadKey(type, KeyVersion, ref reader);
        reader.ExpectEnd();
        error = reader.Error;
        return reader.Failed ? null : read;
    }

    /// <summary>
    /// Decodes the value of a coordinator's record. Null unless <paramref name="value"/> is exactly one value of this type in a known
    /// version.
    /// </summary>
    public static IGroupRecordValue? ReadValue(GroupRecordType type, ReadOnlyMemory<byte> value, out short version, out WireError error)
    {
        var reader = new WireReader(value);
        version = reader.ReadInt16();
        var read = reader.Failed ? null : GroupRecordDecoder.ReadValue(type, version, ref reader);
        reader.ExpectEnd();
        error = reader.Error;
        return reader.Failed ? null : read;
    }
}

/// <summary>The key of a record of <c>__consumer_offsets</c>.</summary>
public interface IGroupRecordKey : IMessage
{
    GroupRecordType RecordType { get; }
}

/// <summary>The value of a record of <c>__consumer_offsets</c>; a tombstone has none.</summary>
public interface IGroupRecordValue : IMessage
{
    GroupRecordType RecordType { get; }
}
