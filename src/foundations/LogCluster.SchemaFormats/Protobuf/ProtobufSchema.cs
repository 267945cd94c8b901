using System.Buffers;
using System.Buffers.Text;
using System.Text.Json;
using Google.Protobuf;
using Google.Protobuf.Reflection;
using LogCluster.Core;
using LogCluster.SchemaFormats.Common;

namespace LogCluster.SchemaFormats.Protobuf;

/// <summary>
/// A .proto file, given as text or as a descriptor in Base64. Both forms have the same <see cref="Text"/>. A payload begins with the index
/// of its message type in the file.
/// </summary>
public sealed class ProtobufSchema : Schema
{
    /// <summary>The smallest valid first byte of a Protobuf field tag.</summary>
    private const byte FirstTag = 8;

    private readonly FileDescriptorProto _file;
    private readonly List<ProtoMessage> _outermost;
    private readonly Dictionary<string, ProtoMessage> _messages;

    internal ProtobufSchema(string text, List<(string Name, string Text)> imports, WorkBudget workBudget, bool isNew)
    {
        try
        {
            var loader = new ProtoLoader(imports, workBudget);
            (_file, var declared) = loader.Load(text, isNew);
            Text = new ProtoPrinter(_file, loader.Types, isSorted: false, workBudget).Print(declared);
            NormalText = new ProtoPrinter(_file, loader.Types, isSorted: true, workBudget).Print(declared);
            StoredText = Base64.IsValid(text) && !loader.HasDroppedOption ? Text : text;
            _outermost = declared is [] ? loader.FindExportedMessages(_file) : declared;
            _messages = loader.Types.Messages;
            _file.Name = "default";
        }
        catch (InvalidProtocolBufferException e)
        {
            throw new SchemaException("It is neither a valid .proto file nor a descriptor in Base64.", e);
        }
    }

    public override string Text { get; }

    public override string NormalText { get; }

    /// <summary>The file as it was submitted. A descriptor is stored as a .proto file, unless that would lose an option.</summary>
    public override string StoredText { get; }

    /// <summary>The descriptor in Base64, for <c>format=serialized</c>.</summary>
    public string Serialized => _file.ToByteString().ToBase64();

    /// <summary>
    /// Decodes a payload to JSON. Without a message index, as written by the kafkajs registry client, it uses the first message type.
    /// </summary>
    public override byte[] Decode(ReadOnlyMemory<byte> payload, WorkBudget workBudget)
    {
        try
        {
            return base.Decode(payload, workBudget);
        }
        catch (SchemaException) when (payload.Span is [] or [>= FirstTag, ..])
        {
            return base.Decode((byte[])[0, .. payload.Span], workBudget);
        }
    }

    /// <summary>Validates a payload. Requires the message index, as Confluent's deserializers do.</summary>
    public override void Validate(ReadOnlyMemory<byte> payload, WorkBudget workBudget)
    {
        var (message, body) = Locate(payload, workBudget);
        ProtoWire.Validate(message, body, workBudget);
    }

    private protected override List<Conflict> Compare(Schema writer, WorkBudget workBudget) =>
        new ProtoEvolution(workBudget).ConflictsOf(
            _messages,
            ((ProtobufSchema)writer)._outermost.SelectMany(message => message.WithNested)
        );

    private protected override void Read(ReadOnlyMemory<byte> payload, Utf8JsonWriter json, WorkBudget workBudget)
    {
        var (message, body) = Locate(payload, workBudget);
        new ProtoJson(_messages, workBudget).Decode(message, body, json);
    }

    private (ProtoMessage Message, ReadOnlyMemory<byte> Body) Locate(ReadOnlyMemory<byte> payload, WorkBudget workBudget)
    {
        var (message, body) = Locate(payload, countsMapEntries: true, workBudget);
        var other = Locate(payload, countsMapEntries: false, workBudget);
        if (other.Message is not null && other.Message != message && !(message is { IsMapEntry: false } && Fits(message, body, workBudget)))
            (message, body) = other;
        return (message ?? throw new SchemaException("The schema has no message at that position."), body);
    }

    /// <summary>
    /// Resolves a payload's message index. Serializers disagree on implicit map entry messages: Python counts them, and JavaScript does
    /// not.
    /// </summary>
    private (ProtoMessage? Message, ReadOnlyMemory<byte> Body) Locate(
        ReadOnlyMemory<byte> payload,
        bool countsMapEntries,
        WorkBudget workBudget
    )
    {
        var input = new ByteCursor(payload);
        var count = input.ReadZigzag();
        ProtoMessage? message = At(_outermost, count > 0 ? input.ReadZigzag() : count);
        for (; count > 1 && message is not null; count--)
        {
            workBudget.Spend(message.Nested.Count);
            message = message
                .Nested.Where(one => countsMapEntries || !one.IsMapEntry)
                .ElementAtOrDefault(int.CreateSaturating(input.ReadZigzag()));
        }

        return (message, input.Rest);
    }

    private static bool Fits(ProtoMessage message, ReadOnlyMemory<byte> body, WorkBudget workBudget)
    {
        try
        {
            ProtoWire.Read(message, body, workBudget);
            return true;
        }
        catch (SchemaException e) when (e is not WorkLimitException)
        {
            return false;
        }
    }

    private protected override void Write(JsonElement value, string? message, ArrayBufferWriter<byte> output, WorkBudget workBudget)
    {
        var wanted = message is null
            ? At(_outermost, 0)
            : _outermost
                .SelectMany(one => one.WithNested)
                .Where(one => one.Name.EndsWith($".{message}", StringComparison.Ordinal))
                .MinBy(one => one.Name.Length)
                ?? throw new SchemaException($"The schema has no message {Excerpt.Of(message)}.");
        List<int> path = [];
        for (var level = _outermost; level != wanted.Nested; level = level[path[^1]].Nested)
            path.Add(level.FindIndex(one => one.WithNested.Contains(wanted)));
        // A single zero stands for the first message.
        foreach (var number in path is [0] ? path : path.Prepend(path.Count))
            output.WriteZigzag(number);
        output.Write(new ProtoJson(_messages, workBudget).Encode(wanted, value).Span);
    }

    private static ProtoMessage At(List<ProtoMessage> messages, long index) =>
        (ulong)index < (ulong)messages.Count
            ? messages[(int)index]
            : throw new SchemaException($"The schema has no message at position {index}.");
}
