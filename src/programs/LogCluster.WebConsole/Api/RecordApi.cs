using System.Buffers;
using System.Text;
using System.Text.Encodings.Web;
using System.Text.Json;
using LogCluster.Admin;
using LogCluster.Admin.DeadLetters;
using LogCluster.Admin.Logs;
using LogCluster.Admin.Search;
using LogCluster.Admin.Topics;
using LogCluster.Records;
using LogCluster.SchemaFormats.Common;
using LogCluster.WebConsole.Sessions;

namespace LogCluster.WebConsole.Api;

/// <summary>Reads, searches, traces and produces records. Bytes travel as Base64.</summary>
internal static class RecordApi
{
    private const int ListedBytesMax = 256;
    private const int ShownBytesMax = 1 << 20;
    private const int HeadersMax = 200;
    private const int HeaderBytesMax = 16 << 10;
    private static int ExportChunkBytes => Knob.Of(64 << 10);

    public static void Map(RouteGroupBuilder api)
    {
        api.MapPost("/topics/{topic}/search", SearchAsync)
            .WithMetadata(Exemption.ChangesNothing)
            .WithSummary("Reads for about a second. Pass the cursor back to continue.");
        api.MapGet("/topics/{topic}/records/{partition}/{offset}", ReadAsync).WithSummary("One record, up to a megabyte of it.");
        api.MapGet("/topics/{topic}/records/{partition}/{offset}/trace", TraceAsync).WithSummary("The steps of logctl trace.");
        api.MapPost("/topics/{topic}/records/{partition}/{offset}/copies", CopyAsync)
            .WithSummary("Sends the same bytes again, to any topic.");
        api.MapGet("/topics/{topic}/export", ExportAsync).WithSummary("The committed records of a search, as logctl's JSON lines.");
        api.MapPost("/topics/{topic}/records", ProduceAsync).WithSummary("Produces one record with acks=all.");
    }

    private static Task<View<RecordList>> SearchAsync(Session session, string topic, RecordQuery body, CancellationToken aborted) =>
        session.CallAsync(client => View.OfAsync(client, async admin =>
            {
                var info = await admin.Cluster.RequireTopicAsync(topic);
                var wanted = body.Partition is { } only ? [info.RequirePartition(only)] : info.Ids.ToHashSet();
                var places = info.Places.Where(place => wanted.Contains(place.Id));
                var reachable = (await admin.Offsets.FindKnownAsync(places, OffsetClient.Latest)).Keys.ToList();
                var cursor = body.Cursor ?? [];
                var start = body.From is { Length: > 0 } text
                    ? Input.Position(text)
                    : new OffsetPosition.FromEnd(RecordPage.ShareOf(reachable.Count));
                var from = await admin.Records.ResolveAsync(start, reachable.FindAll(id => !cursor.ContainsKey(id.Partition)));
                foreach (var id in reachable.Where(id => cursor.ContainsKey(id.Partition)))
                    from[id] = cursor[id.Partition];
                var (rows, next, readCount, leftCount) = body.GoesBack
                    ? await EarlierPage.ReadAsync(admin, from, body.Text is "" ? null : FilterOf(body), ListedRowOf, aborted)
                    : Listed(await RecordPage.ReadAsync(admin, from, FilterOf(body), body.StaysAtEnd, aborted));
                foreach (var (id, offset) in next)
                    cursor[id.Partition] = offset;
                return new RecordList([.. rows], cursor, readCount, leftCount);
            }));

    private static (List<RecordRow>, SortedDictionary<TopicPartition, long>, long, long) Listed(RecordPage page) =>
        (page.Records.ConvertAll(ListedRowOf), page.Next, page.ReadCount, page.LeftCount);

    internal static RecordRow ListedRowOf(ConsumedRecord record) => RowOf(record, ListedBytesMax, headersMax: 0);

    /// <summary>A failure after the first chunk aborts the connection, so that no browser takes a part for the whole.</summary>
    private static async Task ExportAsync(
        Session session,
        HttpResponse response,
        string topic,
        int? partition,
        CancellationToken aborted,
        string from = "earliest",
        string text = "",
        string place = "anywhere",
        int count = int.MaxValue
    ) =>
        await session.CallAsync(async admin =>
        {
            var filter = FilterOf(new(Text: text, In: place));
            var partitions = await admin.SelectAsync(topic, partition);
            var fetcher = await admin.Records.OpenAsync(partitions);
            foreach (var (id, offset) in await admin.Records.ResolveAsync(Input.Position(from), partitions, isCommittedOnly: true))
                fetcher.Positions[id] = Math.Max(fetcher.Positions[id], Math.Min(offset, fetcher.Ends[id]));
            (response.ContentType, response.Headers.ContentDisposition) = ("application/jsonl", $"attachment; filename={topic}.jsonl");
            var chunk = new ArrayBufferWriter<byte>();
            var decoded = fetcher
                .ReadAsync(aborted)
                .Select((ConsumedRecord record, CancellationToken _) => admin.Schemas.DecodeAsync(record));
            await foreach (var record in decoded.Where(filter.Matches).Take(count))
            {
                WriteLine(chunk, record);
                if (chunk.WrittenCount < ExportChunkBytes)
                    continue;
                await response.BodyWriter.WriteAsync(chunk.WrittenMemory, aborted);
                chunk.ResetWrittenCount();
            }

            return await response.BodyWriter.WriteAsync(chunk.WrittenMemory, aborted);
        });

    private static void WriteLine(ArrayBufferWriter<byte> chunk, ConsumedRecord record)
    {
        using (var json = new Utf8JsonWriter(chunk, new() { Encoder = JavaScriptEncoder.UnsafeRelaxedJsonEscaping }))
            RecordJson.Write(json, new(record), BytesInJson.TextIfPossible);
        chunk.Write("\n"u8);
    }

    private static RecordFilter FilterOf(RecordQuery query) =>
        (query.In, query.Text.Split('=', 2)) switch
        {
            (_, [""]) => new(),
            ("anywhere", _) => new() { Text = Encoding.UTF8.GetBytes(query.Text) },
            ("key", _) => new() { Key = Encoding.UTF8.GetBytes(query.Text) },
            ("id", _) => new() { Id = query.Text },
            ("header", [var name, var value]) => new() { Headers = [new(name, value)] },
            ("field", [var path, var value]) => new()
            {
                Fields = [JsonCondition.TryParse(path, value) ?? throw Input.BadRequest($"{path}: {JsonCondition.Help}")],
            },
            _ => throw Input.BadRequest("Search anywhere, in the key or the id, or as NAME=VALUE in a header or a field."),
        };

    private static Task<RecordRow> ReadAsync(Session session, string topic, int partition, long offset, CancellationToken aborted) =>
        session.CallAsync(async admin =>
            RowOf(
                await admin.Schemas.DecodeAsync(await FindAsync(admin, new(topic, partition), offset, aborted)),
                ShownBytesMax,
                HeadersMax
            )
        );

    private static Task<TraceRow[]> TraceAsync(Session session, string topic, int partition, long offset, CancellationToken aborted) =>
        session.CallAsync(async admin =>
            (await new RecordTrace(admin, aborted).FollowAsync(new(topic, partition), offset)).Select(RowOf).ToArray()
        );

    private static TraceRow RowOf(TraceStep step)
    {
        var (name, details) = TraceText.Describe(step);
        return new(step.Record.Partition.Topic, step.Record.Partition.Partition, step.Record.Offset, name, details);
    }

    private static Task<Outcome> CopyAsync(
        Session session,
        string topic,
        int partition,
        long offset,
        string target,
        CancellationToken aborted
    ) =>
        session.ChangeAsync(async admin =>
        {
            var record = await FindAsync(admin, new(topic, partition), offset, aborted);
            return await SendAsync(
                admin,
                target,
                new(
                    record.Key,
                    record.Value,
                    [.. record.Headers.Select(header => new Header(header.Key, header.Value))],
                    target == topic ? partition : null
                )
            );
        });

    private static Task<Outcome> ProduceAsync(Session session, string topic, NewRecord body) =>
        session.ChangeAsync(admin => SendAsync(admin, topic, body));

    private static async Task<string> SendAsync(AdminClient admin, string topic, NewRecord record)
    {
        var info = await admin.Cluster.RequireTopicAsync(topic);
        if (record.Partition is { } wanted)
            info.RequirePartition(wanted);
        if (Array.Exists(record.Headers, header => header is null))
            throw Input.BadRequest("A header cannot be null.");
        using var producer = await RecordProducer.CreateAsync(admin.Cluster, info, new());
        await producer.AppendAsync(
            record.Partition,
            admin.WallClockMs(),
            await EncodeAsync(admin, topic, isKey: true, record.KeySchema, record.Key),
            await EncodeAsync(admin, topic, isKey: false, record.ValueSchema, record.Value),
            [.. record.Headers.Select(header => RecordHeader.Of(header.Name, header.Value))]
        );
        await producer.FlushAsync();
        var (partition, range) = producer.Produced.Single(produced => produced.Value.Records > 0);
        return $"Sent to partition {partition} of {topic}, at offset {range.FirstOffset}.";
    }

    private static async Task<byte[]?> EncodeAsync(AdminClient admin, string topic, bool isKey, string schema, byte[]? json)
    {
        try
        {
            return json is null || schema.Length == 0 ? json : (await admin.Schemas.OpenEncoderAsync(topic, isKey, schema))(json);
        }
        catch (SchemaException e)
        {
            throw Input.BadRequest($"The {(isKey ? "key" : "value")} does not match its schema. {e.Message}");
        }
    }

    private static async Task<ConsumedRecord> FindAsync(
        AdminClient admin,
        TopicPartition partition,
        long offset,
        CancellationToken aborted
    ) =>
        await admin.Records.ReadAtAsync(partition, [offset], aborted).FirstOrDefaultAsync(aborted)
        ?? throw new RefusedException(StatusCodes.Status404NotFound, $"{partition} has no record at offset {offset}.");

    private static RecordRow RowOf(ConsumedRecord record, int bytesMax, int headersMax)
    {
        var shown = record with
        {
            Key = Cut(record.Key, bytesMax),
            Value = Cut(record.Value, bytesMax),
            Headers =
            [
                .. record
                    .Headers.Take(headersMax)
                    .Select(header =>
                        KeyValuePair.Create(header.Key[..Math.Min(header.Key.Length, HeaderBytesMax)], Cut(header.Value, HeaderBytesMax))
                    ),
            ],
        };
        return new(
            record.Partition.Partition,
            record.Offset,
            record.TimestampMs,
            shown.Key,
            shown.Value,
            [.. shown.Headers.Select(header => new Header(header.Key, header.Value))],
            record.SizeBytes,
            shown.SizeBytes == record.SizeBytes && Math.Max(record.ReadableKey?.Length ?? 0, record.ReadableValue?.Length ?? 0) <= bytesMax,
            record.Producer is { IsTransactional: true },
            DeadLetter.Of(shown).Topic,
            headersMax == 0
                ? []
                : [.. QueueText.PropertiesOf(record.Headers).Take(headersMax).Select(one => new Property(one.Name, one.Text))],
            Cut(record.KeyContent, bytesMax),
            Cut(record.ValueContent, bytesMax)
        );
    }

    private static SchemaContent? Cut(SchemaContent? content, int max) =>
        content is null ? null : content with { Json = Cut(content.Json, max) };

    private static byte[]? Cut(byte[]? bytes, int max) => bytes?.Length > max ? bytes[..max] : bytes;
}

/// <summary>A search. From is a position as in logctl, by default the newest records. In is anywhere, key, id, header or field.</summary>
public sealed record RecordQuery(
    string? From = null,
    int? Partition = null,
    string Text = "",
    string In = "anywhere",
    bool StaysAtEnd = false,
    Dictionary<int, long>? Cursor = null,
    bool GoesBack = false
);

/// <summary>One step of a search. Its records have only their first bytes, and no headers.</summary>
public sealed record RecordList(RecordRow[] Records, Dictionary<int, long> Cursor, long ReadCount, long LeftCount);

/// <summary>One record. A dead letter has the topic that its headers name as its origin.</summary>
public sealed record RecordRow(
    int Partition,
    long Offset,
    long TimestampMs,
    byte[]? Key,
    byte[]? Value,
    Header[] Headers,
    int SizeBytes,
    bool IsWhole,
    bool IsTransactional,
    string? Origin,
    Property[] Properties,
    SchemaContent? KeyContent,
    SchemaContent? ValueContent
);

/// <summary>A property or a typed header of an AMQP message. Tables and arrays are JSON.</summary>
public sealed record Property(string Name, string Text);

public sealed record Header(string Name, byte[]? Value);

/// <summary>A record to produce. Without a partition the key chooses one, as in Java's producer.</summary>
public sealed record NewRecord(
    byte[]? Key,
    byte[]? Value,
    Header[] Headers,
    int? Partition = null,
    string KeySchema = "",
    string ValueSchema = ""
);

public sealed record TraceRow(string Topic, int Partition, long Offset, string Event, string Details);
