using LogCluster.Core.Wire;

namespace LogCluster.Protocol;

/// <summary>
/// Messages that follow their own version (int16): keys of control records, transaction markers, and the consumers' data in the opaque
/// fields of the classic group protocol.
/// </summary>
public static class VersionPrefix
{
    /// <summary>
    /// The default entry limit. A message inside a bytes field escapes the limit of its request, and needs many times its size when it is
    /// decoded. The state of the largest queue fits.
    /// </summary>
    public const int EntriesMax = 4 * WireLimits.ArrayElementsMax;

    public static void Write<T>(WireWriter writer, T message, short version)
        where T : IMessage
    {
        writer.WriteInt16(version);
        message.Write(writer, version);
    }

    /// <summary>
    /// Reads a newer version as the newest known one, as these formats only grow at the end. To refuse the additional bytes, call
    /// <see cref="WireReader.ExpectEnd"/>.
    /// </summary>
    public static T Read<T>(ref WireReader reader, out short version)
        where T : IMessage<T>
    {
        version = reader.ReadInt16();
        return T.Read(ref reader, Math.Min(version, T.HighestVersion));
    }

    /// <summary>Encodes a message behind its version. Null gives no bytes.</summary>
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
    /// Decodes a message that begins with its version. Null without bytes, or if they cannot be read. Fields of bytes are slices of them.
    /// </summary>
    public static T? Decode<T>(ReadOnlyMemory<byte> bytes)
        where T : class, IMessage<T> => Decode<T>(bytes, EntriesMax);

    /// <summary>Decodes a message with another entry limit.</summary>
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
