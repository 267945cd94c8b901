using System.Runtime.CompilerServices;
using System.Text;
using System.Text.Json;
using LogCluster.Admin.Connections;
using LogCluster.Admin.Logs;
using LogCluster.Admin.Topics;

namespace LogCluster.Admin.Search;

/// <summary>Finds records in one topic by reading it. Used by one caller, once.</summary>
public sealed class RecordSearch
{
    private readonly RecordFetcher _fetcher;
    private readonly RecordFilter _filter;

    private RecordSearch(RecordFetcher fetcher, RecordFilter filter) => (_fetcher, _filter) = (fetcher, filter);

    public IReadOnlyCollection<TopicPartition> Partitions => _fetcher.Positions.Keys;

    /// <summary>The offsets that it has not read yet.</summary>
    public long LeftCount => _fetcher.Positions.Sum(position => Math.Max(0, _fetcher.Ends[position.Key] - position.Value));

    public long ReadCount { get; private set; }

    /// <summary>Where the default partitioners of Java (murmur2) and of librdkafka (CRC-32) put a key.</summary>
    public static List<TopicPartition> PartitionsOf(TopicInfo topic, byte[] key) =>
        [.. UsualPartitions.Of(key, topic.Partitions.Count).Order().Select(partition => new TopicPartition(topic.Name, partition))];

    /// <summary>Opens a search, which includes open and aborted transactions. Null positions mean the start and the end.</summary>
    public static async Task<RecordSearch> OpenAsync(
        AdminClient admin,
        IReadOnlyCollection<TopicPartition> partitions,
        RecordFilter filter,
        OffsetPosition? from = null,
        OffsetPosition? to = null
    ) => new(await admin.Records.OpenAsync(partitions, from, to, isCommittedOnly: false), filter);

    /// <summary>Returns the matching records, in the order of each partition.</summary>
    /// <param name="onRead">Called for each record, also if it does not match.</param>
    public async IAsyncEnumerable<ConsumedRecord> FindAsync(Action onRead, [EnumeratorCancellation] CancellationToken cancellation)
    {
        await foreach (var record in _fetcher.ReadAsync(cancellation))
        {
            ReadCount++;
            onRead();
            if (_filter.Matches(record))
                yield return record;
        }
    }
}

/// <summary>Conditions that a record must all meet. Null and empty ones match every record. Immutable.</summary>
public sealed record RecordFilter
{
    /// <summary>The id headers of our exchanges, Wolverine and Spring, MassTransit and Brighter, CloudEvents, and CAP.</summary>
    private static readonly HashSet<string> IdHeaders = new(StringComparer.OrdinalIgnoreCase)
    {
        QueueHeaders.MessageId,
        "id",
        "MessageId",
        "message-id",
        "ce_id",
        "cap-msg-id",
    };

    public byte[]? Key { get; init; }

    /// <summary>The value of one of the usual headers for a message id.</summary>
    public string? Id { get; init; }

    /// <summary>A part of the key, the value or a header's value.</summary>
    public byte[]? Text { get; init; }

    public IReadOnlyList<KeyValuePair<string, string>> Headers { get; init; } = [];

    /// <summary>Paths into a value in JSON, such as <c>items.sku</c>, with their values. In an array any element may match.</summary>
    public IReadOnlyList<KeyValuePair<string, string>> Fields { get; init; } = [];

    public bool Matches(ConsumedRecord record) =>
        (Key is null || (record.Key is not null && Key.AsSpan().SequenceEqual(record.Key)))
        && (Id is null || HasHeader(record, IdHeaders.Contains, Id))
        && (Text is null || HasText(record.Key) || HasText(record.Value) || record.Headers.Any(header => HasText(header.Value)))
        && Headers.All(wanted => HasHeader(record, name => name == wanted.Key, wanted.Value))
        && (Fields.Count == 0 || HasFields(record.Value));

    private static bool HasHeader(ConsumedRecord record, Func<string, bool> isNamed, string value) =>
        record.Headers.Any(header => isNamed(header.Key) && Encoding.UTF8.GetString(header.Value ?? []) == value);

    private static bool HasField(JsonElement element, string[] path, string value) =>
        element.ValueKind switch
        {
            JsonValueKind.Array => element.EnumerateArray().Any(item => HasField(item, path, value)),
            JsonValueKind.Object => path is [var name, .. var rest]
                && element.TryGetProperty(name, out var inner)
                && HasField(inner, rest, value),
            JsonValueKind.String => path is [] && element.ValueEquals(value),
            _ => path is [] && element.GetRawText() == value,
        };

    private bool HasText(byte[]? bytes) => bytes.AsSpan().IndexOf(Text) >= 0;

    private bool HasFields(byte[]? value)
    {
        // A schema registry puts a zero and the id of the schema first.
        var json = value is [0, _, _, _, _, ..] ? value.AsMemory(5) : value;
        if (json.Span.TrimStart(" \t\r\n"u8) is not [(byte)'{' or (byte)'[', ..])
            return false;
        try
        {
            using var document = JsonDocument.Parse(json);
            return Fields.All(field => HasField(document.RootElement, field.Key.TrimStart('$', '.').Split('.'), field.Value));
        }
        catch (Exception e) when (e is JsonException or InvalidOperationException)
        {
            return false;
        }
    }
}
