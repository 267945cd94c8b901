using System.Text;
using LogCluster.Node.Records;
using LogCluster.Records;
using LogCluster.Replication.InSync;
using LogCluster.SchemaFormats;
using LogCluster.SchemaFormats.Common;
using LogCluster.SchemaRegistry.State;

namespace LogCluster.SchemaRegistry;

/// <summary>
/// Validates a batch for a topic that requires schemas. Most records repeat the previous schema id, which costs one comparison.
/// </summary>
/// <param name="state">Null while the node has read no schemas.</param>
internal sealed class SchemaCheck(string topic, SchemaDemand demand, RegistryState? state, ParsedSchemas parsed) : ISchemaCheck
{
    /// <summary>The extra work budget per batch byte. A large batch gets at most twice the budget of a small one.</summary>
    private const long StepsPerByte = 50;

    private static readonly byte[] KeyHeader = Encoding.UTF8.GetBytes(SchemaTag.KeyHeader);
    private static readonly byte[] ValueHeader = Encoding.UTF8.GetBytes(SchemaTag.ValueHeader);

    private WorkBudget _workBudget = null!;
    private (StoredSchema? Stored, Schema? Schema) _parsedOfKeys;
    private (StoredSchema? Stored, Schema? Schema) _parsedOfValues;
    private Dictionary<(SchemaTag, bool), StoredSchema>? _found;
    private (SchemaTag Tag, StoredSchema? Schema) _lastOfKeys;
    private (SchemaTag Tag, StoredSchema? Schema) _lastOfValues;

    public bool HasMissed { get; private set; }

    public RecordError? Check(in RecordBatchView batch, (bool Keys, bool Values) startsAlike)
    {
        _workBudget = new(WorkBudget.RequestSteps + Math.Min(WorkBudget.RequestSteps, StepsPerByte * batch.SizeBytes));
        var isFirstEnough = IsFirstEnough(demand.Key, startsAlike.Keys) && IsFirstEnough(demand.Value, startsAlike.Values);
        using var records = new RecordReader(batch);
        for (var index = 0; records.MoveNext(); index++)
        {
            var record = records.Current;
            if (demand.Key != SchemaValidation.None && FaultOf(record, isKey: true) is { } ofKey)
                return new(index, $"The key of record {index} {ofKey}");
            if (demand.Value != SchemaValidation.None && FaultOf(record, isKey: false) is { } ofValue)
                return new(index, $"The value of record {index} {ofValue}");
            if (isFirstEnough)
                return null;
        }

        return records.Fault == RecordFault.None ? null : new(0, records.Fault.Describe());
    }

    private static bool IsFirstEnough(SchemaValidation validation, bool startsAlike) =>
        validation == SchemaValidation.None || (validation == SchemaValidation.Id && startsAlike);

    private string? FaultOf(in RecordView record, bool isKey)
    {
        var bytes = isKey ? record.Key : record.Value;
        if (bytes.IsNull)
            return null;
        scoped ReadOnlySpan<byte> header = default;
        foreach (var one in record.Headers)
        {
            if (one.KeyUtf8.SequenceEqual(isKey ? KeyHeader : ValueHeader))
                header = one.Value.Span;
        }

        if (SchemaTag.Find(bytes.Span, header) is not { } tag)
            return $"has no id of a schema, which the topic {topic} demands.";
        ref var last = ref isKey ? ref _lastOfKeys : ref _lastOfValues;
        if (last.Schema is null || last.Tag.Id != tag.Id || last.Tag.Guid != tag.Guid)
            last = (tag, Find(tag, isKey));
        HasMissed = last.Schema is null;
        if (last.Schema is null)
            return $"has the schema {tag}, which is not registered for {SubjectNames.Of(topic, isKey)}.";
        return (isKey ? demand.Key : demand.Value) == SchemaValidation.Full
            ? FaultOfContent(last.Schema, tag.PayloadOf(bytes.Span, header), isKey)
            : null;
    }

    private string? FaultOfContent(StoredSchema schema, byte[] payload, bool isKey)
    {
        try
        {
            // The shared cache does not keep a very large schema.
            ref var last = ref isKey ? ref _parsedOfKeys : ref _parsedOfValues;
            if (last.Stored != schema)
                last = (schema, parsed.Of(schema, state!, _workBudget));
            last.Schema!.Validate(payload, _workBudget);
            return null;
        }
        catch (WorkLimitException e)
        {
            return $"cannot be checked against the schema {schema.Id}. {e.Message} A smaller batch may pass.";
        }
        catch (SchemaException e)
        {
            return $"does not fit its schema {schema.Id}. {e.Message}";
        }
    }

    private StoredSchema? Find(SchemaTag tag, bool isKey)
    {
        if (_found?.GetValueOrDefault((tag, isKey)) is { } known)
            return known;
        var own = state
            ?.Subjects.GetValueOrDefault(SubjectNames.Of(topic, isKey))
            ?.Values.FirstOrDefault(one => !one.IsDeleted && (tag.Guid is { } guid ? one.Schema.Guid == guid : one.Schema.Id == tag.Id));
        var version = own
            ?? state?.UsersOf(tag).FirstOrDefault(one => !one.IsDeleted && SubjectNames.IsAmong(one.Subject, demand.FurtherSubjects));
        return version is null ? null : (_found ??= [])[(tag, isKey)] = version.Schema;
    }
}
