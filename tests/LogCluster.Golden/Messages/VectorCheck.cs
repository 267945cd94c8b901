using System.Text.Json;
using LogCluster.Core.Wire;
using LogCluster.Protocol;
using LogCluster.Protocol.GroupRecords;
using LogCluster.Protocol.MetadataRecords;

namespace LogCluster.Golden.Messages;

/// <summary>Compares a vector with its class: bytes to values, values to bytes, and both with the frame.</summary>
public static class VectorCheck
{
    /// <summary>Null if all checks pass.</summary>
    public static string? Run(MessageType type, MessageVector vector)
    {
        var reader = new WireReader(vector.Body);
        var read = type.Read(ref reader, vector.Version);
        reader.ExpectEnd();
        if (reader.Failed)
            return $"does not decode: {reader.Error} at byte {reader.Position}";
        return MessageJson.Difference(read, vector.Json, "")
            ?? TagDifference(read, vector)
            ?? (Encode(read, vector.Version).AsSpan().SequenceEqual(vector.Body) ? null : "the decoded message is encoded differently")
            ?? BuiltDifference(type, vector)
            ?? FrameDifference(type, vector, read);
    }

    private static string? BuiltDifference(MessageType type, MessageVector vector)
    {
        var built = type.Create();
        MessageJson.Fill(built, vector.Json);
        foreach (var (path, tag) in ExpectedTags(vector))
            MessageJson.AddUnknownTag(built, path, tag);
        return Encode(built, vector.Version).AsSpan().SequenceEqual(vector.Body) ? null : "the values are encoded differently";
    }

    private static string? TagDifference(IMessage read, MessageVector vector)
    {
        var actual = MessageJson.UnknownTags(read).Select(found => Text(found.Path, found.Tag)).Order(StringComparer.Ordinal);
        var expected = ExpectedTags(vector).Select(found => Text(found.Path, found.Tag)).Order(StringComparer.Ordinal);
        return actual.SequenceEqual(expected) ? null : "the unknown tags differ";
    }

    private static string? FrameDifference(MessageType type, MessageVector vector, IMessage read)
    {
        if (vector.Framed is not { } framed)
            return null;
        using var writer = new WireWriter();
        IMessage? unframed;
        short version;
        if (read is IMetadataRecord record)
        {
            MetadataRecordFrame.Write(writer, record, vector.Version);
            unframed = MetadataRecordFrame.Read(framed, out version, out _);
        }
        else if (read is IGroupRecordKey key)
        {
            GroupRecordFrame.WriteKey(writer, key);
            unframed = GroupRecordFrame.ReadKey(framed, out _);
            version = vector.Version;
        }
        else if (read is IGroupRecordValue value)
        {
            GroupRecordFrame.WriteValue(writer, value, vector.Version);
            unframed = GroupRecordFrame.ReadValue(value.RecordType, framed, out version, out _);
        }
        else if (vector.Kind == "coordinator-key")
        {
            // A key follows the type of its record, not its version.
            writer.WriteInt16(vector.Line.GetProperty("apiKey").GetInt16());
            read.Write(writer, vector.Version);
            (unframed, version) = (read, vector.Version);
        }
        else if (vector.Kind == "metadata-record")
        {
            // A record of tiered storage has the frame of the controller's records, with types of its own.
            writer.WriteUnsignedVarint(1);
            writer.WriteUnsignedVarint(vector.Line.GetProperty("apiKey").GetUInt32());
            writer.WriteUnsignedVarint((uint)vector.Version);
            read.Write(writer, vector.Version);
            (unframed, version) = (read, vector.Version);
        }
        else
        {
            type.WriteFramed(writer, read, vector.Version);
            var reader = new WireReader(framed);
            unframed = type.ReadFramed(ref reader, out version);
            reader.ExpectEnd();
            if (reader.Failed)
                return $"the frame does not decode: {reader.Error}";
        }

        if (!writer.WrittenSpan.SequenceEqual(framed))
            return "the frame is encoded differently";
        return unframed is null || version != vector.Version
            ? "the frame does not decode"
            : MessageJson.Difference(unframed, vector.Json, "framed");
    }

    public static byte[] Encode(IMessage message, short version)
    {
        using var writer = new WireWriter();
        message.Write(writer, version);
        return writer.WrittenSpan.ToArray();
    }

    private static IEnumerable<(string Path, UnknownTag Tag)> ExpectedTags(MessageVector vector) =>
        vector.Line.TryGetProperty("unknownTags", out var tags) ? tags.EnumerateArray().Select(Tag) : [];

    private static (string Path, UnknownTag Tag) Tag(JsonElement json) =>
        (
            json.GetProperty("path").GetString()!,
            new UnknownTag(json.GetProperty("tag").GetInt32(), Convert.FromHexString(json.GetProperty("hex").GetString()!))
        );

    private static string Text(string path, UnknownTag tag) => $"{path} {tag.Tag} {Convert.ToHexString(tag.Data.Span)}";
}

/// <summary>A line of a golden message file. The README of these files describes the fields.</summary>
public sealed record MessageVector(string Schema, string Kind, short Version, string Case, JsonElement Json, byte[] Body, JsonElement Line)
{
    public static IEnumerable<MessageVector> ReadFile(string file) => File.ReadLines(file).Where(line => line.Length > 0).Select(Parse);

    public byte[]? Framed => Bytes("framedHex");

    public byte[]? Bytes(string name) => Line.TryGetProperty(name, out var hex) ? Convert.FromHexString(hex.GetString()!) : null;

    public override string ToString() => $"{Schema} v{Version} {Case}";

    private static MessageVector Parse(string text)
    {
        var line = JsonElement.Parse(text);
        return new MessageVector(
            line.GetProperty("schema").GetString()!,
            line.GetProperty("kind").GetString()!,
            line.GetProperty("version").GetInt16(),
            line.GetProperty("case").GetString()!,
            line.GetProperty("json"),
            Convert.FromHexString(line.GetProperty("hex").GetString()!),
            line
        );
    }
}
