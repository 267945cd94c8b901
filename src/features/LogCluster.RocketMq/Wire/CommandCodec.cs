using System.Buffers;
using System.Text;
using System.Text.Json;
using LogCluster.Core.Wire;

namespace LogCluster.RocketMq.Wire;

/// <summary>
/// Reads and writes Remoting frames. All integers are big-endian.
/// <code>
/// frame            size (4)  encoding (1: 0 for JSON, 1 for binary)  header size (3)  header  body
/// binary header    code (2)  language (1)  version (2)  id (4)  flags (4)  remark size (4)  remark  fields size (4)  fields
/// binary field     name size (2)  name  value size (4)  value
/// </code>
/// </summary>
internal static class CommandCodec
{
    /// <summary>The largest frame that RocketMQ clients and brokers accept by default.</summary>
    public const int FrameBytesMax = 16 << 20;

    /// <summary>The header size limit. JSON escapes can enlarge the properties sixfold.</summary>
    private const int HeaderBytesMax = 256 << 10;

    private const int FieldsMax = 100;

    /// <summary>The client languages, indexed by their code in a binary header.</summary>
    private static readonly string[] Languages = "JAVA CPP DOTNET PYTHON DELPHI ERLANG RUBY OTHER HTTP GO PHP OMS RUST NODE_JS".Split(' ');

    public static Framing Framing { get; } = new LimitedFraming();

    /// <summary>Decodes a frame without its size field. The body refers to the frame. Throws <see cref="InvalidFrameException"/>.</summary>
    public static Command Read(ReadOnlyMemory<byte> frame)
    {
        var reader = new WireReader(frame);
        var prefix = reader.ReadUInt32();
        var header = reader.ReadRaw((int)(prefix & 0xFF_FFFF));
        if (reader.Failed || prefix >> 24 > 1 || header.Length > HeaderBytesMax)
            throw Malformed("has an invalid size or encoding");
        var command = prefix >> 24 == 1 ? ReadBinary(header) : ReadJson(header.Span);
        command.Body = frame[reader.Position..];
        return command;
    }

    /// <summary>Encodes a frame, whose size field the connection completes.</summary>
    public static WireWriter Write(Command command)
    {
        var frame = Frame.Begin(command.Body.Length + 512);
        var prefixAt = frame.Position;
        frame.WriteInt32(0);
        if (command.IsBinary)
            WriteBinary(frame, command);
        else
            WriteJson(frame, command);
        frame.PatchInt32(prefixAt, (command.IsBinary ? 1 << 24 : 0) | (frame.Position - prefixAt - sizeof(int)));
        frame.WriteRaw(command.Body.Span);
        return frame;
    }

    /// <summary>Encodes a command for another node, which decodes it with <see cref="Read"/>.</summary>
    public static byte[] ToBytes(Command command)
    {
        using var frame = Write(command);
        return frame.WrittenSpan[Frame.SizeFieldBytes..].ToArray();
    }

    private static Command ReadBinary(ReadOnlyMemory<byte> header)
    {
        var reader = new WireReader(header);
        var command = new Command(reader.ReadInt16())
        {
            IsBinary = true,
            Language = Languages.ElementAtOrDefault(reader.ReadInt8()) ?? "OTHER",
            Version = reader.ReadInt16(),
            Id = reader.ReadInt32(),
            Flags = reader.ReadInt32(),
            Remark = Encoding.UTF8.GetString(reader.ReadBytes().Span),
        };
        var fields = new WireReader(reader.ReadBytes());
        while (fields is { Failed: false, Remaining: > 0 })
            AddField(command, fields.ReadString(), Encoding.UTF8.GetString(fields.ReadBytes().Span));
        return reader.Failed || fields.Failed ? throw Malformed("is truncated") : command;
    }

    private static Command ReadJson(ReadOnlySpan<byte> header)
    {
        try
        {
            var (command, hasCode) = (new Command(code: 0), false);
            var json = new Utf8JsonReader(header);
            json.Read();
            while (json.Read() && json.TokenType == JsonTokenType.PropertyName)
            {
                var name = json.GetString()!.ToLowerInvariant();
                hasCode |= name == "code";
                if (json.Read() && json.TokenType != JsonTokenType.Null)
                    ReadJsonValue(ref json, name, command);
            }

            // Some serializers omit zeros, such as the code of a successful response.
            return hasCode || command.IsResponse ? command : throw Malformed("has no code");
        }
        catch (Exception e) when (e is JsonException or InvalidOperationException or FormatException)
        {
            throw Malformed("is not valid JSON");
        }
    }

    private static void ReadJsonValue(ref Utf8JsonReader json, string name, Command command)
    {
        switch (name)
        {
            case "code":
                command.Code = json.GetInt32();
                break;
            case "opaque":
                command.Id = json.GetInt32();
                break;
            case "flag":
                command.Flags = json.GetInt32();
                break;
            case "version":
                command.Version = json.GetInt32();
                break;
            case "language":
                command.Language =
                    ScalarOf(ref json).ToUpperInvariant() is var language && Languages.Contains(language) ? language : "OTHER";
                break;
            case "remark":
                command.Remark = json.GetString();
                break;
            case "extfields" when json.TokenType == JsonTokenType.StartObject:
                while (json.Read() && json.TokenType == JsonTokenType.PropertyName)
                {
                    var field = json.GetString()!;
                    if (json.Read() && json.TokenType != JsonTokenType.Null)
                        AddField(command, field, ScalarOf(ref json));
                }

                break;
            default:
                json.Skip();
                break;
        }
    }

    /// <summary>Reads a value as text. The C++ and Node.js clients send numbers and booleans without quotes.</summary>
    private static string ScalarOf(ref Utf8JsonReader json) =>
        json.TokenType is JsonTokenType.Number or JsonTokenType.True or JsonTokenType.False
            ? Encoding.UTF8.GetString(json.ValueSpan)
            : json.GetString()!;

    private static void AddField(Command command, string name, string value) =>
        command[name] = command.Fields.Count < FieldsMax ? value : throw Malformed($"has more than {FieldsMax} fields");

    private static void WriteBinary(WireWriter frame, Command command)
    {
        frame.WriteInt16(short.CreateTruncating(command.Code));
        frame.WriteInt8((sbyte)Array.IndexOf(Languages, command.Language));
        frame.WriteInt16(short.CreateTruncating(command.Version));
        frame.WriteInt32(command.Id);
        frame.WriteInt32(command.Flags);
        frame.WriteBytes(Encoding.UTF8.GetBytes(command.Remark ?? ""));
        var sizeAt = frame.Position;
        frame.WriteInt32(0);
        foreach (var (name, value) in command.Fields)
        {
            frame.WriteString(name);
            frame.WriteBytes(Encoding.UTF8.GetBytes(value));
        }

        frame.PatchInt32(sizeAt, frame.Position - sizeAt - sizeof(int));
    }

    private static void WriteJson(WireWriter frame, Command command)
    {
        var buffer = new ArrayBufferWriter<byte>(512);
        using var json = new Utf8JsonWriter(buffer);
        json.WriteStartObject();
        json.WriteNumber("code"u8, command.Code);
        json.WriteString("language"u8, command.Language);
        json.WriteNumber("version"u8, command.Version);
        json.WriteNumber("opaque"u8, command.Id);
        json.WriteNumber("flag"u8, command.Flags);
        if (command.Remark is { } remark)
            json.WriteString("remark"u8, Encoding.UTF8.GetBytes(remark));
        json.WriteStartObject("extFields"u8);
        foreach (var (name, value) in command.Fields)
            json.WriteString(name, value);
        json.WriteEndObject();
        json.WriteEndObject();
        json.Flush();
        frame.WriteRaw(buffer.WrittenSpan);
    }

    private static InvalidFrameException Malformed(string problem) => new($"The header of a RocketMQ frame {problem}.");

    private sealed class LimitedFraming : Framing
    {
        public override int HeaderBytes => Frame.SizeFieldBytes;

        public override bool KeepsHeader => false;

        public override int BodyBytesOf(ReadOnlySpan<byte> header) =>
            Kafka.BodyBytesOf(header) switch
            {
                <= FrameBytesMax and var bytes => bytes,
                _ when header.SequenceEqual("PRI "u8) => throw new InvalidFrameException("The RocketMQ gRPC clients are not supported."),
                _ when header is [0x16, 3, ..] => throw new InvalidFrameException("The client uses TLS, but this listener does not."),
                _ => throw new InvalidFrameException($"A RocketMQ frame exceeds {FrameBytesMax} bytes."),
            };

        public override void Complete(WireWriter frame) => Kafka.Complete(frame);
    }
}
