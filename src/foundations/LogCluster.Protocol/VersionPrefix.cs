using LogCluster.Core.Wire;

namespace LogCluster.Protocol;

/// <summary>
/// Encodes and decodes messages that start with an int16 version. These include control record keys, transaction markers and consumer data
/// in the classic group protocol.
/// </summary>
public static class VersionPrefix
{
    /// <summary>
    /// The default entry limit, which fits the largest queue state. Messages nested in a bytes field bypass their request's limit, and
    /// expand greatly when decoded.
    /// </summary>
    public const int EntriesMax = 4 * WireLimits.ArrayElementsMax;

    public static void Write<T>(WireWriter writer, T message, short version)
        where T : IMessage
    {
        writer.WriteInt16(version);
        message.Write(writer, version);
    }

    /// <summary>
    /// Reads a version-prefixed message. Unknown newer versions are read as the latest known version, because these formats only append
    /// fields. To refuse the additional bytes, call <see cref="WireReader.ExpectEnd"/>.
    /// </summary>
    public static T Read<T>(ref WireReader reader, out short version)
        where T : IMessage<T>
    {
        version = reader.ReadInt16();
        return T.Read(ref reader, Math.Min(version, T.HighestVersion));
    }

    /// <summary>Encodes a message with a version prefix. Returns an empty array for null.</summary>
    public static byte[] Encode<T>(T? message, short version = 0)
        where T : class, IMessage
    {
        if (message is null)
            return [];
        using var writer = new WireWriter();
        Write(writer, message, version);
        return writer.WrittenSpan.ToArray();
    }

    /// <summary>
    /// Decodes a version-prefixed message. Returns null for empty or malformed input. Byte fields in the result are slices of the input.
    /// </summary>
    public static T? Decode<T>(ReadOnlyMemory<byte> bytes)
        where T : class, IMessage<T> => Decode<T>(bytes, EntriesMax);

    /// <summary>Decodes a version-prefixed message with a custom entry limit.</summary>
    public static T? Decode<T>(ReadOnlyMemory<byte> bytes, int entriesMax)
        where T : class, IMessage<T>
    {
        var reader = new WireReader(bytes) { EntriesMax = entriesMax };
        var message = Read<T>(ref reader, out _);
        return reader.Failed ? null : message;
    }

    /// <summary>Decodes the key or the value of a record in a log. Throws <see cref="InvalidDataException"/> if it is malformed.</summary>
    public static T DecodeRecord<T>(ReadOnlyMemory<byte> bytes, out short version)
        where T : IMessage<T>
    {
        var reader = new WireReader(bytes) { EntriesMax = EntriesMax };
        var message = Read<T>(ref reader, out version);
        return reader.Failed ? throw new InvalidDataException($"The record cannot be read: {reader.Error}.") : message;
    }
}
