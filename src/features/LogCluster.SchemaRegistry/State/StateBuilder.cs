using System.Collections.Immutable;
using System.Text.Json;
using LogCluster.Core;
using LogCluster.SchemaFormats;
using LogCluster.SchemaFormats.Common;

namespace LogCluster.SchemaRegistry.State;

/// <summary>
/// Builds the registry state from <c>_schemas</c> records, including those of other registries, in any order that compaction leaves. It
/// parses a schema only if its id already has another text. Not thread-safe.
/// </summary>
internal sealed class StateBuilder
{
    /// <summary>The estimated object and index overhead of one version or setting.</summary>
    private const int EntryBytes = 700;

    private const int RetiredBytes = 100;

    private readonly ImmutableSortedDictionary<string, ImmutableSortedDictionary<int, SubjectVersion>>.Builder _subjects =
        ImmutableSortedDictionary.CreateBuilder<string, ImmutableSortedDictionary<int, SubjectVersion>>(StringComparer.Ordinal);
    private readonly ImmutableDictionary<int, SchemaUses>.Builder _ids = ImmutableDictionary.CreateBuilder<int, SchemaUses>();
    private readonly ImmutableDictionary<Guid, int[]>.Builder _guids = ImmutableDictionary.CreateBuilder<Guid, int[]>();
    private readonly ImmutableDictionary<(string, string), StoredSetting>.Builder _settings = ImmutableDictionary.CreateBuilder<
        (string, string),
        StoredSetting
    >();
    private readonly ImmutableDictionary<int, Guid>.Builder _retired = ImmutableDictionary.CreateBuilder<int, Guid>();
    private StoredSchema? _highestRemoved;
    private int _highestId;
    private int _foreignCount;
    private long _sizeBytes;

    /// <summary>Estimates the memory in bytes for a record, whose text is stored as UTF-16.</summary>
    public static long MemoryOf(int valueBytes) => EntryBytes + (2L * valueBytes);

    public static bool HasRules(JsonElement value) =>
        SchemaSource.HasContent(value.Find("ruleSet") ?? default)
        || SchemaSource.HasContent(value.Find("defaultRuleSet") ?? default)
        || SchemaSource.HasContent(value.Find("overrideRuleSet") ?? default);

    public RegistryState Build(long nextOffset) =>
        new(
            _subjects.ToImmutable(),
            _ids.ToImmutable(),
            _guids.ToImmutable(),
            _settings.ToImmutable(),
            _retired.ToImmutable(),
            _highestId,
            _foreignCount > 0,
            _sizeBytes + ((long)RetiredBytes * _retired.Count),
            nextOffset
        )
        {
            Unretired =
                _highestRemoved?.Id == _highestId && !_ids.ContainsKey(_highestId) && !_retired.ContainsKey(_highestId)
                    ? _highestRemoved
                    : null,
        };

    /// <summary>Applies a record. Returns false if it is malformed or assigns a different schema to an existing id.</summary>
    public bool TryApply(byte[] keyBytes, byte[]? valueBytes)
    {
        try
        {
            using var keyDocument = JsonDocument.Parse(keyBytes);
            using var valueDocument = valueBytes is [_, ..] ? JsonDocument.Parse(valueBytes) : null;
            var (key, value) = (keyDocument.RootElement, valueDocument?.RootElement);
            var subject = key.Find("subject")?.GetString() ?? "";
            switch (key.GetProperty("keytype").GetString(), value)
            {
                // Redpanda, whose keys have this field, leaves the loser of a race for an id in the log.
                case ("SCHEMA", { } loser)
                    when key.Find("seq") is not null
                        && _ids.GetValueOrDefault(NoteId(loser)) is { } winner
                        && !winner.Schema.Source.IsEquivalentTo(SchemaSource.From(loser)):
                    return false;
                case ("SCHEMA", { } schema):
                    return TryAdd(subject, key.GetProperty("version").GetInt32(), schema, keyBytes, valueBytes!);
                case ("SCHEMA", null):
                    Remove(VersionsOf(subject).GetValueOrDefault(key.GetProperty("version").GetInt32()));
                    break;
                case ((RegistryRecords.Config or RegistryRecords.Mode) and var type, null or { ValueKind: JsonValueKind.Object }):
                    Set((type, subject), value, keyBytes);
                    break;
                case ("DELETE_SUBJECT", { } deletion):
                    foreach (
                        var version in VersionsOf(subject).Values.Where(one => one.Version <= deletion.GetProperty("version").GetInt32())
                    )
                        _subjects[subject] = _subjects[subject].SetItem(version.Version, version with { IsDeleted = true });
                    break;
                case ("CLEAR_SUBJECT", not null):
                    (subject.Length == 0 ? _subjects.Values : [VersionsOf(subject)])
                        .SelectMany(versions => versions.Values)
                        .Where(one => one.IsDeleted)
                        .ToList()
                        .ForEach(Remove);
                    break;
                case ("NOOP", { } retired) when subject.StartsWith(RegistryRecords.RetiredPrefix, StringComparison.Ordinal):
                    _retired[NoteId(retired)] = retired.Find("digest")?.GetGuid() ?? Guid.Empty;
                    break;
            }

            return true;
        }
        catch (Exception e)
            when (e is JsonException or InvalidOperationException or KeyNotFoundException or FormatException or SchemaException)
        {
            return false;
        }
    }

    private static byte[][] With(byte[][]? keys, byte[] key) =>
        keys is null ? [key] : [.. keys.Where(other => !other.AsSpan().SequenceEqual(key)), key];

    private static Guid[] GuidsOf(StoredSchema schema) => schema.Guid == schema.Digest ? [schema.Guid] : [schema.Guid, schema.Digest];

    private ImmutableSortedDictionary<int, SubjectVersion> VersionsOf(string subject) =>
        _subjects.GetValueOrDefault(subject) ?? ImmutableSortedDictionary<int, SubjectVersion>.Empty;

    private int NoteId(JsonElement value)
    {
        var id = value.GetProperty("id").GetInt32();
        _highestId = Math.Max(_highestId, id);
        return id;
    }

    private bool TryAdd(string subject, int number, JsonElement value, byte[] keyBytes, byte[] valueBytes)
    {
        var (id, source) = (NoteId(value), SchemaSource.From(value));
        var schema = new StoredSchema(id, source, Guid.TryParse(value.Find("guid")?.AsText(), out var guid) ? guid : null);
        var former = VersionsOf(subject).GetValueOrDefault(number);
        // Each context counts its own ids.
        var hasId = !subject.StartsWith(":.", StringComparison.Ordinal);
        if (hasId && _ids.GetValueOrDefault(id) is { } known)
        {
            var isSame = known.Schema.Source.IsEquivalentTo(source);
            if (!isSame && !known.Users.SequenceEqual([(subject, number)]))
                return false;
            schema = isSame ? known.Schema : schema;
        }

        Remove(former);
        var version = new SubjectVersion(
            subject,
            number,
            schema,
            value.Find("deleted")?.ValueKind == JsonValueKind.True,
            !hasId || HasRules(value),
            With(former?.Keys, keyBytes),
            valueBytes.Length,
            RegistryRecords.UnknownFieldsOf(value)
        );
        _subjects[subject] = VersionsOf(subject).Add(number, version);
        Count(+1, version.IsForeign, valueBytes.Length);
        if (!hasId)
            return true;
        var users = _ids.GetValueOrDefault(id)?.Users ?? [];
        _ids[id] = new(schema, users.Add((subject, number)));
        foreach (var name in users.IsEmpty ? GuidsOf(schema) : [])
            _guids[name] = [.. _guids.GetValueOrDefault(name, []), id];
        return true;
    }

    private void Remove(SubjectVersion? version)
    {
        if (version is null)
            return;
        Count(-1, version.IsForeign, version.ValueBytes);
        var (subject, id) = (version.Subject, version.Schema.Id);
        if (_subjects[subject].Remove(version.Version) is { IsEmpty: false } rest)
            _subjects[subject] = rest;
        else
            _subjects.Remove(subject);
        if (!_ids.TryGetValue(id, out var uses))
            return;
        _ids[id] = uses with { Users = uses.Users.Remove((subject, version.Version)) };
        if (!_ids[id].Users.IsEmpty)
            return;
        _ids.Remove(id);
        if (id == _highestId)
            _highestRemoved = uses.Schema;
        foreach (var guid in GuidsOf(uses.Schema))
        {
            if (Array.FindAll(_guids[guid], other => other != id) is [_, ..] others)
                _guids[guid] = others;
            else
                _guids.Remove(guid);
        }
    }

    private void Set((string, string) name, JsonElement? value, byte[] keyBytes)
    {
        if (_settings.Remove(name, out var former))
            Count(-1, former.IsForeign, former.Value.SizeBytes());
        if (value is not { } json)
            return;
        _settings[name] = new(json.Clone(), HasRules(json), With(former?.Keys, keyBytes));
        Count(+1, HasRules(json), json.SizeBytes());
    }

    private void Count(int sign, bool isForeign, int valueBytes)
    {
        _foreignCount += isForeign ? sign : 0;
        _sizeBytes += sign * MemoryOf(valueBytes);
        Invariant.Check(_foreignCount >= 0 && _sizeBytes >= 0);
    }
}
