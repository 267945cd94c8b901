using System.Collections;
using System.Diagnostics.CodeAnalysis;
using System.Reflection;
using System.Text;
using System.Text.Json;
using LogCluster.Admin.Connections;
using LogCluster.Cli.Output;
using LogCluster.Core.Wire;
using LogCluster.Protocol;
using LogCluster.Protocol.ControlRecords;
using LogCluster.Protocol.GroupRecords;
using LogCluster.Protocol.MetadataRecords;
using LogCluster.Records;
using LogCluster.Storage.Directories;

namespace LogCluster.Cli.Offline;

/// <summary>Decodes control records and the records of internal topics.</summary>
internal static class RecordDecoder
{
    public static bool Knows(string topic) =>
        topic is LogDirectory.MetadataTopic or CoordinatorKind.GroupTopic or CoordinatorKind.TransactionTopic;

    /// <summary>Decodes a data record of a topic that <see cref="Knows"/> accepts.</summary>
    public static DecodedRecord Decode(string topic, byte[]? key, byte[]? value)
    {
        Invariant.Check(Knows(topic));
        return topic switch
        {
            CoordinatorKind.GroupTopic => DecodeGroup(key, value),
            CoordinatorKind.TransactionTopic => DecodeTransaction(key, value),
            _ => DecodeMetadata(value),
        };
    }

    private static DecodedRecord DecodeTransaction(byte[]? key, byte[]? value)
    {
        const string Type = "Transaction";
        if (key is null || VersionPrefixed<TransactionLogKey>(key).Message is not { } id)
            return new DecodedRecord("unknown") { Fault = "the key is not a transactional id" };
        return value is null
            ? new DecodedRecord(Type) { Key = id }
            : Read(Type, value, VersionPrefixed<TransactionLogValue>) with
            {
                Key = id,
            };
    }

    private static DecodedRecord DecodeGroup(byte[]? key, byte[]? value)
    {
        if (key is null || GroupRecordFrame.ReadKey(key, out _) is not { } read)
            return new DecodedRecord("unknown") { Fault = "the key is not a known group record" };
        var record = new DecodedRecord(read.RecordType.ToString()) { Key = read };
        if (value is null)
            return record;
        var message = GroupRecordFrame.ReadValue(read.RecordType, value, out var version, out var error);
        return record with { Version = version, Value = message, Fault = message is null ? $"the value cannot be read: {error}" : null };
    }

    private static DecodedRecord DecodeMetadata(byte[]? value)
    {
        if (value is null)
            return new DecodedRecord("unknown") { Fault = "the metadata record has no value" };
        var record = MetadataRecordFrame.Read(value, out var version, out var error);
        return record is null
            ? new DecodedRecord("unknown") { Version = version, Fault = $"not a known metadata record: {error}" }
            : new DecodedRecord(record.RecordType.ToString()) { Version = version, Value = record };
    }

    public static DecodedRecord DecodeControl(byte[]? key, byte[]? value)
    {
        if (!ControlRecordKey.TryRead(key, out var read))
            return new DecodedRecord("unknown") { Fault = "the control record has no type" };
        var type = read.Type.ToString();
        return read.Type switch
        {
            ControlRecordType.Abort or ControlRecordType.Commit => Read(type, value, VersionPrefixed<EndTxnMarker>),
            ControlRecordType.LeaderChange => Read(type, value, SelfVersioned<LeaderChangeMessage>),
            ControlRecordType.SnapshotHeader => Read(type, value, SelfVersioned<SnapshotHeaderRecord>),
            ControlRecordType.SnapshotFooter => Read(type, value, SelfVersioned<SnapshotFooterRecord>),
            ControlRecordType.KRaftVersion => Read(type, value, SelfVersioned<KRaftVersionRecord>),
            ControlRecordType.KRaftVoters => Read(type, value, SelfVersioned<VotersRecord>),
            ControlRecordType.StoreFragment or ControlRecordType.StoreRoot => new DecodedRecord(type),
            _ => new DecodedRecord(type) { Fault = "the type of the control record is unknown" },
        };
    }

    private delegate (object? Message, short Version, WireError Error) Reader(ReadOnlyMemory<byte> value);

    private static DecodedRecord Read(string type, byte[]? value, Reader read)
    {
        if (value is null)
            return new DecodedRecord(type) { Fault = "the value is missing" };
        var (message, version, error) = read(value);
        return new DecodedRecord(type)
        {
            Version = version,
            Value = message,
            Fault = message is null ? $"the value cannot be read: {error}" : null,
        };
    }

    /// <summary>Decodes a value that consists of an int16 version and a message of that version.</summary>
    private static (object? Message, short Version, WireError Error) VersionPrefixed<T>(ReadOnlyMemory<byte> value)
        where T : IMessage<T>
    {
        var reader = new WireReader(value);
        var version = reader.ReadInt16();
        if (version < T.LowestVersion || version > T.HighestVersion)
            return (null, version, WireError.UnsupportedVersion);
        var message = T.Read(ref reader, version);
        return (reader.Failed ? null : message, version, reader.Error);
    }

    /// <summary>Decodes a message whose first field is its own version.</summary>
    private static (object? Message, short Version, WireError Error) SelfVersioned<T>(ReadOnlyMemory<byte> value)
        where T : IMessage<T>
    {
        var ahead = new WireReader(value);
        var version = Math.Clamp(ahead.ReadInt16(), T.LowestVersion, T.HighestVersion);
        var reader = new WireReader(value);
        var message = T.Read(ref reader, version);
        return (reader.Failed ? null : message, version, reader.Error);
    }
}

/// <summary>
/// A decoded record of an internal topic. If decoding failed, <c>Fault</c> gives the reason, and the other properties contain any partial
/// result.
/// </summary>
internal sealed record DecodedRecord(string Type)
{
    public short? Version { get; init; }

    /// <summary>The decoded key; null if the topic has no structured keys.</summary>
    public object? Key { get; init; }

    /// <summary>The decoded value; null for a tombstone.</summary>
    public object? Value { get; init; }

    public string? Fault { get; init; }

    public void WriteProperty(Utf8JsonWriter json)
    {
        json.WritePropertyName("decoded");
        Write(json);
    }

    public void Write(Utf8JsonWriter json)
    {
        json.WriteStartObject();
        json.WriteString("type", Type);
        if (Version is { } version)
            json.WriteNumber("version", version);
        if (Key is not null)
        {
            json.WritePropertyName("key");
            MessageJson.Write(json, Key);
        }

        json.WritePropertyName("value");
        if (Value is null)
            json.WriteNullValue();
        else
            MessageJson.Write(json, Value);
        if (Fault is not null)
            json.WriteString("fault", Fault);
        json.WriteEndObject();
    }

    public override string ToString()
    {
        using var stream = new MemoryStream();
        using (var json = new Utf8JsonWriter(stream, JsonText.Options))
            Write(json);
        return Encoding.UTF8.GetString(stream.GetBuffer(), 0, (int)stream.Length);
    }
}

/// <summary>
/// Writes a generated message as JSON, in the order of its schema. Fields that its version lacks have their default values.
/// </summary>
internal static class MessageJson
{
    [UnconditionalSuppressMessage(
        "Trimming",
        "IL2075",
        Justification = "DecodedRecords.xml keeps the properties of all messages that come here."
    )]
    public static void Write(Utf8JsonWriter json, object message)
    {
        json.WriteStartObject();
        foreach (var property in message.GetType().GetProperties(BindingFlags.Public | BindingFlags.Instance | BindingFlags.DeclaredOnly))
        {
            if (!property.CanWrite || property.PropertyType == typeof(List<UnknownTag>))
                continue;
            json.WritePropertyName(JsonNamingPolicy.CamelCase.ConvertName(property.Name));
            WriteValue(json, property.GetValue(message));
        }

        json.WriteEndObject();
    }

    private static void WriteValue(Utf8JsonWriter json, object? value)
    {
        switch (value)
        {
            case ReadOnlyMemory<byte> bytes:
                json.WriteBase64StringValue(bytes.Span);
                break;
            case RecordData records:
                json.WriteStringValue($"{records.Length} bytes of records");
                break;
            case string or null:
                JsonText.WriteValue(json, value);
                break;
            case IEnumerable list:
                json.WriteStartArray();
                foreach (var item in list)
                    WriteValue(json, item);
                json.WriteEndArray();
                break;
            default:
                if (
                    value.GetType() is { IsClass: true } type
                    && type.Namespace?.StartsWith("LogCluster.Protocol", StringComparison.Ordinal) == true
                )
                    Write(json, value);
                else
                    JsonText.WriteValue(json, value);
                break;
        }
    }
}
