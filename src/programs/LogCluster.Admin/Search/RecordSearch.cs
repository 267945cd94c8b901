using System.Runtime.CompilerServices;
using System.Text;
using System.Text.Json;
using System.Text.RegularExpressions;
using LogCluster.Admin.Amqp;
using LogCluster.Admin.Logs;
using LogCluster.Admin.Registry;
using LogCluster.Admin.Topics;
using LogCluster.SchemaFormats;

namespace LogCluster.Admin.Search;

/// <summary>Finds records in one topic by reading it. Used by one caller, once.</summary>
public sealed class RecordSearch
{
    private readonly RecordFetcher _fetcher;
    private readonly RecordFilter _filter;
    private readonly RecordSchemas _schemas;

    private RecordSearch(RecordFetcher fetcher, RecordFilter filter, RecordSchemas schemas) =>
        (_fetcher, _filter, _schemas) = (fetcher, filter, schemas);

    public IReadOnlyCollection<TopicPartition> Partitions => _fetcher.Positions.Keys;

    /// <summary>The number of offsets that remain to be searched.</summary>
    public long LeftCount => _fetcher.Positions.Sum(position => Math.Max(0, _fetcher.Ends[position.Key] - position.Value));

    public long ReadCount { get; private set; }

    /// <summary>The number of values that appear to be schema-encoded, but could not be decoded for a text or field search.</summary>
    public long UndecodedCount { get; private set; }

    /// <summary>Why the last undecoded value could not be decoded; null without a registry.</summary>
    public string? DecodingFault { get; private set; }

    /// <summary>Opens a search, which includes open and aborted transactions. Null positions mean the start and the end.</summary>
    public static async Task<RecordSearch> OpenAsync(
        AdminClient admin,
        IReadOnlyCollection<TopicPartition> partitions,
        RecordFilter filter,
        OffsetPosition? from = null,
        OffsetPosition? to = null
    ) => new(await admin.Records.OpenAsync(partitions, from, to, isCommittedOnly: false), filter, admin.Schemas);

    /// <summary>Returns the matching records, in the order of each partition.</summary>
    /// <param name="onRead">Called for each record, also if it does not match.</param>
    public async IAsyncEnumerable<ConsumedRecord> FindAsync(Action onRead, [EnumeratorCancellation] CancellationToken cancellation)
    {
        await foreach (var record in _fetcher.ReadAsync(cancellation))
        {
            ReadCount++;
            onRead();
            var decoded = await _schemas.DecodeAsync(record);
            if (_filter.Matches(decoded))
                yield return record;
            else if ((_filter.Text is not null || _filter.Fields.Count > 0) && IsUndecoded(decoded))
                (UndecodedCount, DecodingFault) = (UndecodedCount + 1, decoded.ValueContent?.Fault);
        }
    }

    private static bool IsUndecoded(ConsumedRecord record) =>
        record is { Value: not null, ValueContent: null or { Json: null } }
        && SchemaTag.Find(record.Value, record.Header(SchemaTag.ValueHeader)) is { Id: > 0 } or { Guid: not null };
}

/// <summary>The search conditions that a record must satisfy. Null or empty conditions match every record. Immutable.</summary>
public sealed partial record RecordFilter
{
    /// <summary>The id headers of our exchanges, Wolverine and Spring, MassTransit and Brighter, CloudEvents, and CAP.</summary>
    private static readonly HashSet<string> IdHeaders = new(StringComparer.OrdinalIgnoreCase)
    {
        QueueHeaders.MessageId,
        "id",
        "MessageId",
        "message-id",
        "message_id",
        "ce_id",
        "cap-msg-id",
    };

    public byte[]? Key { get; init; }

    /// <summary>The message id to match in any of the well-known id headers.</summary>
    public string? Id { get; init; }

    /// <summary>The text to find in the key, the value or a header value, either literally or after JSON unescaping.</summary>
    public byte[]? Text { get; init; }

    public IReadOnlyList<KeyValuePair<string, string>> Headers { get; init; } = [];

    /// <summary>The conditions on the fields of a JSON record value.</summary>
    public IReadOnlyList<JsonCondition> Fields { get; init; } = [];

    public bool Matches(ConsumedRecord record) =>
        (Key is null || (record.Key is not null && Key.AsSpan().SequenceEqual(record.Key)) || IsKey(record.KeyContent?.Json))
        && (Id is null || HasHeader(record, IdHeaders.Contains, Id))
        && (
            Text is null
            || HasText(record.ReadableKey)
            || HasText(record.ReadableValue)
            || record.Headers.Any(header => HasText(header.Value))
        )
        && Headers.All(wanted => HasHeader(record, name => name == wanted.Key, wanted.Value))
        && (Fields.Count == 0 || HasFields(record.ReadableValue));

    /// <summary>Returns whether a decoded key matches the key filter. A decoded string also matches without its quotes.</summary>
    private bool IsKey(byte[]? json) =>
        json is not null && (Key.AsSpan().SequenceEqual(json) || (json is [(byte)'"', ..] && JsonElement.Parse(json).ValueEquals(Key)));

    /// <summary>Searches the record headers, and the properties and typed headers of an AMQP message.</summary>
    private static bool HasHeader(ConsumedRecord record, Func<string, bool> isNamed, string value) =>
        record.Headers.Any(header => isNamed(header.Key) && Encoding.UTF8.GetString(header.Value ?? []) == value)
        || (
            MessageHead.Find(record.Headers) is { } head
            && head.Concat(head["headers"]?.AsObject() ?? [])
                .Any(property => isNamed(property.Key) && $"{property.Value}" is var text && (text == value || text == $"urn:uuid:{value}"))
        );

    private bool HasText(byte[]? bytes)
    {
        // An envelope may carry JSON as a string, whose escapes are then escaped again.
        const int NestingMax = 3;
        for (var nesting = 0; bytes.AsSpan().IndexOf(Text) < 0; nesting++)
        {
            if (nesting == NestingMax || !bytes.AsSpan().Contains((byte)'\\'))
                return false;
            bytes = Encoding.UTF8.GetBytes(
                JsonEscapes().Replace(Encoding.UTF8.GetString(bytes!), escapes => Regex.Unescape(escapes.Value))
            );
        }

        return true;
    }

    /// <summary>Matches JSON escape sequences (RFC 8259, section 7), which mean the same in a regular expression.</summary>
    [GeneratedRegex("""(?:\\(?:u[0-9a-fA-F]{4}|["\\/bfnrt]))+""", RegexOptions.None, matchTimeoutMilliseconds: 10_000)]
    private static partial Regex JsonEscapes();

    private bool HasFields(byte[]? value)
    {
        // As deep as Jackson writes by default. .NET would stop at 64.
        const int DepthMax = 1_000;

        // A schema registry puts a zero and the id of the schema first.
        var json = value is [0, _, _, _, _, ..] ? value.AsMemory(5) : value;
        if (json.Span.StartsWith(Encoding.UTF8.Preamble))
            json = json[Encoding.UTF8.Preamble.Length..];
        if (json.Span.TrimStart(" \t\r\n"u8) is not [(byte)'{' or (byte)'[', ..])
            return false;
        try
        {
            using var document = JsonDocument.Parse(json, new() { MaxDepth = DepthMax });
            return Fields.All(field => field.Matches(document.RootElement));
        }
        catch (Exception e) when (e is JsonException or InvalidOperationException or ArgumentOutOfRangeException)
        {
            return false;
        }
    }
}
