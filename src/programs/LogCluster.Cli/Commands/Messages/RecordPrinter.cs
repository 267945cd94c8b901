using System.Buffers;
using System.Text;
using System.Text.Json;
using LogCluster.Admin.Amqp;
using LogCluster.Admin.Logs;
using LogCluster.Admin.Registry;
using LogCluster.Cli.Offline;
using LogCluster.Cli.Output;
using LogCluster.Records;

namespace LogCluster.Cli.Commands.Messages;

/// <summary>Prints one command's records in the selected format. Dispose it to finish and flush the output.</summary>
internal sealed class RecordPrinter : IDisposable
{
    private const int CellLengthMax = 32;

    private static readonly string[] Columns = ["topic", "partition", "offset", "time", "key", "value", "headers"];

    private readonly RecordFormat _format;
    private readonly bool _withKeys;
    private readonly BytesInJson _bytes;
    private readonly RecordTemplate? _template;
    private readonly BufferedStream _stream = new(Console.OpenStandardOutput(), 1 << 16);
    private readonly ArrayBufferWriter<byte> _json = new();
    private readonly Utf8JsonWriter _jsonWriter;
    private readonly RowWriter? _rows;
    private bool _any;
    private bool _hasNotedFault;

    /// <summary>Creates a printer for a format or a template.</summary>
    /// <param name="template">Replaces the format, if there is one.</param>
    public RecordPrinter(RecordFormat format, RecordTemplate? template, TextWriter output, bool withKeys, BytesInJson bytes)
    {
        _format = format;
        _template = template;
        _withKeys = withKeys;
        _bytes = bytes;
        _jsonWriter = new(_json, JsonText.Options);
        if (format is RecordFormat.Csv or RecordFormat.Table)
            _rows = RowWriter.Create(format == RecordFormat.Csv ? OutputFormat.Csv : OutputFormat.Table, output, Columns);
    }

    /// <summary>Prints keys, values and the values of headers as hexadecimal digits.</summary>
    public bool IsHex { get; init; }

    /// <summary>Keeps a table narrow by printing long keys, values and headers below their row.</summary>
    public bool FoldsLongCells { get; init; }

    /// <summary>The decoder for records with a schema; null to print their raw bytes.</summary>
    public RecordSchemas? Schemas { get; init; }

    private RecordSchemas? Decoder => IsHex || _format == RecordFormat.Raw ? null : Schemas;

    /// <summary>
    /// Prints up to <paramref name="countMax"/> records of a batch, and returns their count. It formats them straight from the batch, up to
    /// the first record that must be converted or may have to wait for a schema. That record and its successors are copied.
    /// </summary>
    public async ValueTask<long> PrintAsync(FetchedBatch batch, long countMax)
    {
        var count = 0L;
        List<ConsumedRecord>? copies = IsHex || _rows is not null || RecordDecoder.Knows(batch.Partition.Topic) ? [] : null;
        var damage = batch.Visit(PrintOrCopy);
        for (var i = 0; i < copies?.Count; i++)
            await PrintAsync(copies[i]);
        return damage is null ? count : throw damage;

        bool PrintOrCopy(TopicPartition partition, in RecordBatchHeader header, in RecordView record)
        {
            if (copies is null && new BorrowedRecord(partition, header, record) is var borrowed && Decoder?.MayDecode(borrowed) != true)
                Write(borrowed);
            else
                (copies ??= []).Add(ConsumedRecord.From(partition, header, record));
            return ++count < countMax;
        }
    }

    public async ValueTask PrintAsync(ConsumedRecord record)
    {
        if (Decoder is { } decoder)
            record = await decoder.DecodeAsync(record);
        if (_format is not (RecordFormat.Json or RecordFormat.Jsonl) && (record.KeyContent ?? record.ValueContent) is not null)
        {
            NoteFault(record, "value", record.ValueContent);
            NoteFault(record, "key", record.KeyContent);
            record = record with { Key = record.ReadableKey, Value = record.ReadableValue };
        }

        Print(record);
    }

    private void NoteFault(ConsumedRecord record, string part, SchemaContent? content)
    {
        if (_hasNotedFault || content?.Fault is not { } fault)
            return;
        _hasNotedFault = true;
        Console.Error.WriteLine(
            SafeText.Escape(
                $"Note: the {part} of {record.Address} seems to have the schema {content.Schema}, but is shown as bytes. {fault}"
            )
        );
    }

    private void Print(ConsumedRecord record)
    {
        var decoded = RecordDecoder.Knows(record.Partition.Topic)
            ? RecordDecoder.Decode(record.Partition.Topic, record.Key, record.Value)
            : null;
        if (IsHex)
            record = record with
            {
                Key = Hex(record.Key),
                Value = Hex(record.Value),
                Headers = [.. record.Headers.Select(header => KeyValuePair.Create(header.Key, Hex(header.Value)))],
            };
        else if (decoded is not null && _template is null && _format is RecordFormat.Text or RecordFormat.Table or RecordFormat.Csv)
            record = record with { Key = Encoding.UTF8.GetBytes(decoded.Type), Value = Encoding.UTF8.GetBytes($"{decoded}") };

        if (_rows is null)
            Write(new(record), decoded is null ? null : decoded.WriteProperty);
        else
            PrintRow(record);
    }

    /// <summary>Prints a record in any format other than rows.</summary>
    /// <param name="more">Adds properties to a JSON object.</param>
    private void Write(in BorrowedRecord record, Action<Utf8JsonWriter>? more = null)
    {
        switch (_format)
        {
            case var _ when _template is not null:
                _template.Write(_stream, record);
                break;
            case RecordFormat.Text:
                if (_withKeys)
                {
                    _stream.Write(Terminal.ForStdout(record.Key.Span));
                    _stream.WriteByte((byte)'\t');
                }

                _stream.Write(JsonColours.Paint(Terminal.ForStdout(record.Value.Span)));
                _stream.WriteByte((byte)'\n');
                break;
            case RecordFormat.Raw:
                _stream.Write(Terminal.ForStdout(record.Value.Span));
                break;
            default:
                WriteJson(record, more);
                break;
        }

        _any = true;
    }

    private void PrintRow(ConsumedRecord record)
    {
        var table = FoldsLongCells ? _rows as TableRowWriter : null;
        var (key, value, headers) = (Text(record.Key), Text(record.Value), ShowHeaders(record.Headers));
        var details = new List<string>();
        _rows!.Write(
            record.Partition.Topic,
            record.Partition.Partition,
            record.Offset,
            TimeText.ToIso(record.TimestampMs),
            Fold("key", new(key, key)),
            Fold("value", new(value, value)),
            Fold("header", headers)
        );
        table?.WriteBelow(details);

        Shown Fold(string title, Shown cell)
        {
            if (table is null || cell.Text is not { Length: > CellLengthMax } text)
                return cell;
            details.AddRange((cell.Value as List<string> ?? [text]).Select(item => $"{title}: {item}"));
            return new("(below)");
        }
    }

    private static byte[]? Hex(byte[]? bytes) => bytes is null ? null : Encoding.ASCII.GetBytes(Convert.ToHexStringLower(bytes));

    private void WriteJson(in BorrowedRecord record, Action<Utf8JsonWriter>? more)
    {
        if (_format == RecordFormat.Json)
            _stream.Write(_any ? ",\n "u8 : "["u8);
        _json.ResetWrittenCount();
        _jsonWriter.Reset();
        RecordJson.Write(_jsonWriter, record, _bytes, more);
        _jsonWriter.Flush();
        _stream.Write(JsonColours.Paint(_json.WrittenSpan));
        if (_format == RecordFormat.Jsonl)
            _stream.WriteByte((byte)'\n');
    }

    /// <summary>Formats record headers for display, decoding the binary header that stores AMQP message properties.</summary>
    public static Shown ShowHeaders(IEnumerable<KeyValuePair<string, byte[]?>> headers)
    {
        var all = headers.ToList();
        var properties = QueueText.PropertiesOf(all).ConvertAll(one => $"{one.Name}={one.Text}");
        List<string> readable = [.. all.Where(header => header.Key != MessageHead.Header).Select(Pair), .. properties];
        return new(properties.Count > 0 ? readable : all.ConvertAll(Pair), string.Join(',', readable));

        static string Pair(KeyValuePair<string, byte[]?> header) => $"{header.Key}={Text(header.Value)}";
    }

    public static string? Text(byte[]? bytes) => bytes is null ? null : Encoding.UTF8.GetString(bytes);

    /// <summary>Flushes the output. A table only appears at the end.</summary>
    public void Flush() => _stream.Flush();

    public void Dispose()
    {
        if (_format == RecordFormat.Json)
            _stream.Write(_any ? "]\n"u8 : "[]\n"u8);
        _jsonWriter.Dispose();
        _stream.Dispose();
        _rows?.Dispose();
    }
}

/// <summary>The format of printed records.</summary>
internal enum RecordFormat
{
    /// <summary>The value on a line of its own; with keys, after the key and a tab.</summary>
    Text,

    /// <summary>Only the bytes of the values.</summary>
    Raw,

    Json,
    Jsonl,
    Csv,
    Table,
}
