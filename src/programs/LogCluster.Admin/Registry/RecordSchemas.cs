using System.Globalization;
using LogCluster.Admin.Amqp;
using LogCluster.Admin.Connections;
using LogCluster.Admin.Logs;
using LogCluster.SchemaFormats;
using LogCluster.SchemaFormats.Common;

namespace LogCluster.Admin.Registry;

/// <summary>Converts schema-encoded keys and values to and from JSON, and caches the schemas. Not thread-safe.</summary>
public sealed class RecordSchemas(RegistryClient registry, TimeProvider time)
{
    /// <summary>
    /// The limit for failed schema lookups. Binary integers can also begin with the zero magic byte, so every record may appear to have a
    /// different schema id.
    /// </summary>
    private const int MissesMax = 1_000;

    /// <summary>
    /// The decoding budget per record byte, with an allowance of 1,000 extra bytes. It keeps a hostile topic from stalling a search.
    /// </summary>
    private const int StepsPerByte = 500;

    /// <summary>The schema cache limit in parser steps, each of which retains about one byte.</summary>
    private const int KeptStepsMax = 8_000_000;

    private static readonly TimeSpan MissTime = TimeSpan.FromSeconds(30);

    private readonly Dictionary<SchemaTag, Schema> _known = [];
    private readonly Dictionary<SchemaTag, string> _misses = [];
    private long _keptSteps;
    private long _firstMissAt;
    private string? _outage;
    private bool _hasNoRegistry;

    /// <summary>Returns false if <see cref="DecodeAsync(ConsumedRecord)"/> would certainly return the record unchanged.</summary>
    public bool MayDecode(in BorrowedRecord record)
    {
        for (var i = 0; i < record.Headers.Count; i++)
        {
            if (record.Headers[i].Key is MessageHead.Header or SchemaTag.KeyHeader or SchemaTag.ValueHeader)
                return true;
        }

        return !_hasNoRegistry
            && (SchemaTag.Find(record.Key.Span, header: []) ?? SchemaTag.Find(record.Value.Span, header: [])) is not null;
    }

    /// <summary>
    /// Returns the record with its key and value decoded. Decoding errors are stored in the result instead of thrown. Without a registry,
    /// schema-encoded data remains undecoded.
    /// </summary>
    public async ValueTask<ConsumedRecord> DecodeAsync(ConsumedRecord record)
    {
        if (record.ValueContent is null && MessageHead.DecodeBody(record.Header(MessageHead.Header), record.Value) is var (json, fault))
            return record with { ValueContent = new("AMQP 1.0", json, fault) };
        if (
            _hasNoRegistry
            || (record.KeyContent ?? record.ValueContent) is not null
            || record.Partition.Topic.StartsWith("__", StringComparison.Ordinal)
        )
            return record;
        var key = await DecodeAsync(record.Key, record.Header(SchemaTag.KeyHeader));
        var value = await DecodeAsync(record.Value, record.Header(SchemaTag.ValueHeader));
        return (key ?? value) is null ? record : record with { KeyContent = key, ValueContent = value };
    }

    /// <summary>
    /// Returns an encoder that converts JSON to a key or value prefixed with the schema id. The encoder throws
    /// <see cref="SchemaException"/>.
    /// </summary>
    /// <param name="choice">
    /// A schema id, a subject (its latest version), or "latest" for the topic's subject. Append #NAME to select a Protobuf message.
    /// </param>
    public async Task<Func<byte[], byte[]>> OpenEncoderAsync(string topic, bool isKey, string choice)
    {
        (choice, var message) = choice.Split('#', 2) is [var first, var name] ? (first, name) : (choice, null);
        if (!int.TryParse(choice, NumberStyles.None, CultureInfo.InvariantCulture, out var id))
            id = (await registry.ReadAsync(choice == RegistryClient.Latest ? SubjectNames.Of(topic, isKey) : choice)).Id;
        try
        {
            var schema = await LoadAsync(new(id));
            return json => SchemaTag.Prefix(id, schema.Encode(json, new(), message));
        }
        catch (SchemaException e)
        {
            throw new AdminException($"The schema {id} cannot be used. {e.Message}");
        }
    }

    private async ValueTask<SchemaContent?> DecodeAsync(byte[]? bytes, byte[]? header)
    {
        if (bytes is null || SchemaTag.Find(bytes, header) is not { } tag || tag is { Id: <= 0, Guid: null })
            return null;
        if ((_known.GetValueOrDefault(tag) ?? await TryLoadAsync(tag)) is not { } schema)
            return _hasNoRegistry ? null : new($"{tag}", Json: null, _misses.GetValueOrDefault(tag) ?? _outage);
        try
        {
            return new(
                $"{tag}",
                schema.Decode(tag.PayloadOf(bytes, header), new(Math.Min(WorkBudget.RequestSteps, StepsPerByte * (bytes.Length + 1_000L))))
            );
        }
        catch (SchemaException e)
        {
            return new($"{tag}", Json: null, e.Message);
        }
    }

    private async Task<Schema?> TryLoadAsync(SchemaTag tag)
    {
        if (time.GetElapsedTime(_firstMissAt) > MissTime)
        {
            _misses.Clear();
            _outage = null;
        }

        if (_outage is not null || _misses.ContainsKey(tag))
            return null;
        try
        {
            return await LoadAsync(tag);
        }
        catch (Exception e) when (e is AdminException or IOException or SchemaException)
        {
            _hasNoRegistry = e is RegistryException { Status: 0 };
            _outage =
                e is not (SchemaException or RegistryException { Status: 403 or 404 }) ? e.Message
                : _misses.Count >= MissesMax ? "Too many schema ids were unknown."
                : null;
            _firstMissAt = _misses.Count == 0 || _outage is not null ? time.GetTimestamp() : _firstMissAt;
            _misses[tag] = e.Message;
            return null;
        }
    }

    private async Task<Schema> LoadAsync(SchemaTag tag)
    {
        var workBudget = new WorkBudget();
        var schema = await registry.ParseAsync(await registry.ReadAsync(tag), workBudget);
        // One for keys and one for values always stay.
        if (_keptSteps > KeptStepsMax && _known.Count > 2)
        {
            _known.Clear();
            _keptSteps = 0;
        }

        _keptSteps += workBudget.StepsSpent;
        return _known[tag] = schema;
    }
}
