using LogCluster.Core.Wire;

namespace LogCluster.Protocol;

/// <summary>Converts between <see cref="QueueNotes"/> and the tagged field that carries them.</summary>
public static class QueueNotesCodec
{
    /// <summary>Null for a field that is absent, as from Kafka, or unreadable.</summary>
    public static QueueNotes? Read(ReadOnlyMemory<byte> bytes)
    {
        var reader = new WireReader(bytes);
        var notes = VersionPrefix.Read<QueueNotes>(ref reader, out _);
        return reader.Failed ? null : notes;
    }

    public static byte[] Write(QueueNotes? notes)
    {
        if (notes is null)
            return [];
        using var writer = new WireWriter();
        VersionPrefix.Write(writer, notes, version: 0);
        return writer.WrittenSpan.ToArray();
    }
}
