using LogCluster.Core.Wire;

namespace LogCluster.Protocol;

/// <summary>
/// Messages that follow their own version (int16): keys of control records, transaction markers, and the consumers' data in the opaque
/// fields of the classic group protocol.
/// </summary>
public static class VersionPrefix
{
    public static void Write<T>(WireWriter writer, T message, short version)
        where T : IMessage<T>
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

    /// <summary>Encodes a message in version 0, behind that version. Null gives no bytes.</summary>
    public static byte[] Encode<T>(T? message)
        where T : class, IMessage<T>
    {
        if (message is null)
            return [];
        using var writer = new WireWriter();
        Write(writer, message, version: 0);
        return writer.WrittenSpan.ToArray();
    }

    /// <summary>
    /// Decodes a message that begins with its version. Null without bytes, or if they cannot be read. Fields of bytes are slices of them.
    /// </summary>
    public static T? Decode<T>(ReadOnlyMemory<byte> bytes)
        where T : class, IMessage<T>
    {
        var reader = new WireReader(bytes);
        var message = Read<T>(ref reader, out _);
        return reader.Failed ? null : message;
    }
}
