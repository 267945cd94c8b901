using System.Text;
using LogCluster.Core.Security;
using LogCluster.Node.Authorization;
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
/// <param name="state">The registry state, or null if the node has not loaded any schemas.</param>
/// <param name="producer">The producer's permissions; null for the cluster itself.</param>
internal sealed class SchemaCheck(string topic, SchemaDemand demand, Access? producer, RegistryState? state, ParsedSchemas parsed)
    : ISchemaCheck
{
    /// <summary>The extra work budget per payload byte. A large record gets at most twice the budget of a small one.</summary>
    private const long StepsPerByte = 50;

    /// <summary>
    /// The validation steps per turn, after which the check yields. Each turn decompresses the batch again, so much shorter turns would be
    /// wasteful.
    /// </summary>
    private const long TurnSteps = WorkBudget.RequestSteps / 2;

    private static readonly byte[] KeyHeader = Encoding.UTF8.GetBytes(SchemaTag.KeyHeader);
    private static readonly byte[] ValueHeader = Encoding.UTF8.GetBytes(SchemaTag.ValueHeader);

    private WorkBudget? _workBudget;
    private long _turnSteps;
    private int _validCount;
    private (StoredSchema? Stored, Schema? Schema) _parsedOfKeys;
    private (StoredSchema? Stored, Schema? Schema) _parsedOfValues;
    private Dictionary<(SchemaTag, bool), StoredSchema>? _found;
    private (SchemaTag Tag, StoredSchema? Schema) _lastOfKeys;
    private (SchemaTag Tag, StoredSchema? Schema) _lastOfValues;

    public bool HasMissed { get; private set; }

    public bool IsPaused { get; private set; }

    public RecordError? Check(in RecordBatchView batch, (bool Keys, bool Values) startsAlike)
    {
        (IsPaused, _turnSteps) = (false, 0);
        var isFirstEnough = IsFirstEnough(demand.Key, startsAlike.Keys) && IsFirstEnough(demand.Value, startsAlike.Values);
        using var records = new RecordReader(batch);
        for (var index = 0; records.MoveNext(); index++)
        {
            if (index < _validCount)
                continue;
            if (_turnSteps > TurnSteps)
            {
                (IsPaused, _validCount) = (true, index);
                return new(index, "Schema validation is paused.");
            }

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
            return $"has no schema id, which the topic {topic} requires.";
        ref var last = ref isKey ? ref _lastOfKeys : ref _lastOfValues;
        if (last.Schema is null || last.Tag.Id != tag.Id || last.Tag.Guid != tag.Guid)
            last = (tag, Find(tag, isKey));
        HasMissed = last.Schema is null;
        if (last.Schema is null)
            return $"has the schema {tag}, which is not registered for {SubjectNames.Of(topic, isKey)}"
                + (demand.FurtherSubjects.Length == 0 ? "." : ", or for an allowed subject that the producer may describe.");
        return (isKey ? demand.Key : demand.Value) == SchemaValidation.Full
            ? FaultOfContent(last.Schema, tag.PayloadOf(bytes.Span, header), isKey)
            : null;
    }

    private string? FaultOfContent(StoredSchema schema, byte[] payload, bool isKey)
    {
        // Each key and value has its own budget, so the result depends on neither the batch nor the caches.
        var (steps, ofParsing) = (
            WorkBudget.RequestSteps + Math.Min(WorkBudget.RequestSteps, StepsPerByte * payload.Length),
            new WorkBudget()
        );
        _workBudget = _workBudget?.Next(steps) ?? new(steps);
        try
        {
            // The shared cache does not keep a very large schema.
            ref var last = ref isKey ? ref _parsedOfKeys : ref _parsedOfValues;
            if (last.Stored != schema)
                last = (schema, parsed.Of(schema, state!, ofParsing));
            last.Schema!.Validate(payload, _workBudget);
            return null;
        }
        catch (WorkLimitException e)
        {
            return $"cannot be checked against the schema {schema.Id}. {e.Message}";
        }
        catch (SchemaException e)
        {
            return $"does not match its schema {schema.Id}. {e.Message}";
        }
        finally
        {
            _turnSteps += _workBudget.StepsSpent + (ParsedSchemas.Discount * ofParsing.StepsSpent);
        }
    }

    private StoredSchema? Find(SchemaTag tag, bool isKey)
    {
        if (_found?.GetValueOrDefault((tag, isKey)) is { } known)
            return known;
        var subject = SubjectNames.Of(topic, isKey);
        var own = state
            ?.Subjects.GetValueOrDefault(subject)
            ?.Values.FirstOrDefault(one => !one.IsDeleted && (tag.Guid is { } guid ? one.Schema.Guid == guid : one.Schema.Id == tag.Id));
        var version = own ?? state?.UsersOf(tag).FirstOrDefault(one => !one.IsDeleted && IsAllowed(one.Subject));
        return version is null ? null : (_found ??= [])[(tag, isKey)] = version.Schema;

        // A subject that the producer may not describe counts as missing, so the response reveals nothing about it.
        bool IsAllowed(string other) =>
            (other == state?.AliasOf(subject) || SubjectNames.IsAmong(other, demand.FurtherSubjects))
            && producer?.Allows(AclOperation.Describe, Resource.Topic(SubjectNames.TopicOf(other))) != false;
    }
}
