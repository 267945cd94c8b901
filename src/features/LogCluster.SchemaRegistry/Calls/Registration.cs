using System.Text.Json;
using System.Text.Json.Nodes;
using LogCluster.Core;
using LogCluster.Core.Security;
using LogCluster.Rules;
using LogCluster.SchemaFormats;
using LogCluster.SchemaFormats.Common;
using LogCluster.SchemaRegistry.State;

namespace LogCluster.SchemaRegistry.Calls;

/// <summary>Handles the requests that submit a schema for a subject: lookup, compatibility check and registration.</summary>
internal sealed class Registration
{
    /// <summary>
    /// The maximum record size. Other registries must be able to read and rewrite the record with the default max.message.bytes.
    /// </summary>
    private const int RecordBytesMax = 1_000_000;

    /// <summary>The metadata property that must equal the version number.</summary>
    private const string VersionProperty = "confluent:version";

    private readonly CallContext _call;
    private readonly string _subject;
    private readonly SchemaSource _given;

    public Registration(CallContext call, string subject)
    {
        (_call, _subject) = (call, subject);
        if (StateBuilder.HasRules(call.Body))
            throw CallContext.Unsupported("rules and field-level encryption");
        var source = SchemaSource.From(call.Body);
        _given = source with { References = [.. source.References.Select(Pinned)] };
    }

    private RegistryState State => _call.State;

    /// <summary>
    /// The submitted schema, parsed leniently so that lookups find schemas accepted by another registry. Only new versions are parsed
    /// strictly.
    /// </summary>
    private Schema Lenient => field ??= Parse(isNew: false);

    public SubjectVersion LookUp()
    {
        var versions = _call.VersionsOf(_subject, _call.WithDeleted);
        return Find(versions)
            ?? Find(versions, isLoose: true)
            ?? throw new RejectedCallException(RegistryError.SchemaNotFound, "Schema not found");
    }

    /// <summary>Checks the submitted schema's compatibility without registering it.</summary>
    /// <param name="version">The version to check against; null for the versions that a registration would check.</param>
    public JsonObject Test(string? version)
    {
        var live = State.VersionsOf(_subject);
        var conflicts = (version, live) switch
        {
            (null, _) when Find(live) is not null => [],
            (null, _) or ("latest" or "-1", []) => ConflictsWith(live, Parse(isNew: true)),
            _ => ConflictsWith([_call.VersionOf(_subject, version, withDeleted: false)], Parse(isNew: true)),
        };
        var reply = new JsonObject { ["is_compatible"] = conflicts is [] };
        if (_call.Flag("verbose"))
            reply["messages"] = new JsonArray([.. conflicts.Select(conflict => (JsonNode)conflict)]);
        return reply;
    }

    /// <summary>
    /// Returns the subject version with the submitted schema, registering a new version if necessary. Only a new version requires WRITE,
    /// because serializers re-register shared imports.
    /// </summary>
    /// <param name="requested">The subject in the request, which may be an alias.</param>
    public SubjectVersion Register(string requested)
    {
        var id = _call.Body.Find("id")?.AsInt() is > 0 and int givenId ? givenId : (int?)null;
        var number = _call.Body.Find("version")?.AsInt() is > 0 and int givenNumber ? givenNumber : (int?)null;
        var (live, all) = (State.VersionsOf(_subject), State.VersionsOf(_subject, withDeleted: true));
        if (Find(live.FindAll(one => (id ?? one.Schema.Id) == one.Schema.Id && (number ?? one.Version) == one.Version)) is { } known)
            return known;
        _call.Target(requested, AclOperation.Write);
        _call.RequireWritable(_subject);
        if ((State.ModeOf(_subject) == "IMPORT") != (id is not null))
            throw NotPermitted(
                id is null
                    ? $"Subject {_subject} is in import mode, so a schema requires its id."
                    : $"Subject {_subject} is not in import mode."
            );
        var next = all is [.., var last] ? last.Version + 1 : 1;
        if ((number ?? next) < 1 || (id is null && (number ?? next) != next))
            throw NotPermitted("The version is not one more than the previous version.");
        var schema = id is null ? Admit(live, all) : Import(id.Value, number ?? next);
        // An id never gets a second meaning, and only an import may fill an old id or version.
        Invariant.Check(State.Ids.GetValueOrDefault(schema.Id) is not { } uses || uses.Schema.Source == schema.Source);
        Invariant.Check(id is not null || State.Ids.ContainsKey(schema.Id) || schema.Id > State.HighestId);
        Invariant.Check(id is not null || State.Find(_subject, next) is null);
        var record = RegistryRecords.Register(_subject, number ?? next, schema);
        if (record.SizeBytesMax > RecordBytesMax)
            throw new RejectedCallException(RegistryError.SchemaTooLarge, $"The schema exceeds {RecordBytesMax} bytes.");
        _call.Add($"registered schema {schema.Id} as version {number ?? next} of subject/{_subject}", record);
        return new(_subject, number ?? next, schema, IsDeleted: false, IsForeign: false, Keys: [], ValueBytes: 0, UnknownFields: "");
    }

    private static RejectedCallException NotPermitted(string message) => new(RegistryError.NotPermitted, message);

    private SchemaReference Pinned(SchemaReference reference)
    {
        if (_call.SeesOnlyByReference(reference.Subject, reference.Version))
            return reference;
        var subject = _call.Subject(reference.Subject, AclOperation.Describe);
        _call.WorkBudget.Spend(State.Subjects.GetValueOrDefault(subject)?.Count ?? 0);
        return new(
            reference.Name,
            subject,
            reference.Version == -1 && State.VersionsOf(subject) is [.., var latest] ? latest.Version : reference.Version
        );
    }

    private Schema Parse(bool isNew) =>
        _given.Parse(
            reference =>
                State.Find(reference.Subject, reference.Version) is { } target && !(isNew && target.IsDeleted)
                    ? target.Schema.Source
                    : null,
            _call.WorkBudget,
            isNew && State.ValidatesNew(_subject) && Find(State.VersionsOf(_subject, withDeleted: true)) is null
        );

    private SubjectVersion? Find(List<SubjectVersion> versions, bool isLoose = false) =>
        versions is []
            ? null
            : versions.FindLast(one => one.Schema.Source == _given)
                ?? _call.Parsed.FindByMeaning(versions, _given, Lenient, isLoose, State, _call.WorkBudget);

    private StoredSchema Admit(List<SubjectVersion> live, List<SubjectVersion> all)
    {
        var schema = Parse(isNew: true);
        if (ConflictsWith(live, schema) is [_, ..] conflicts)
            throw new RejectedCallException(
                RegistryError.Incompatible,
                $"Schema being registered is incompatible with an earlier schema for subject \"{_subject}\", "
                    + $"whose level is {State.LevelOf(_subject)}. {string.Join(' ', conflicts)}"
            );
        var (source, unformatted) = FormsOf(
            schema,
            _given with
            {
                Metadata = _given.Metadata ?? InheritMetadata(live, all),
            },
            _call.Flag("normalize") || State.Normalizes(_subject)
        );
        if ((Find(all)?.Schema ?? FindShared(source, unformatted)) is { } known)
            return known;
        // An id is given only to a text that every node can read again.
        var created =
            State.HighestId < int.MaxValue
                ? Create(State.HighestId + 1, source, StoredSchema.DigestOf(unformatted))
                : throw NotPermitted("All ids are used.");
        source.Parse(reference => State.Find(reference.Subject, reference.Version)?.Schema.Source, new(), isNew: false);
        return created;
    }

    /// <summary>Returns the latest version's metadata if the request has none, as Confluent's registry does.</summary>
    private string? InheritMetadata(List<SubjectVersion> live, List<SubjectVersion> all)
    {
        if (_call.Body.Find("metadata")?.ValueKind == JsonValueKind.Object || live is not [.., { Schema.Source.Metadata: { } text }])
            return null;
        if (JsonElement.Parse(text).Find("properties")?.Find(VersionProperty) is null)
            return text;
        var metadata = JsonNode.Parse(text)!;
        metadata["properties"]![VersionProperty] = $"{all[^1].Version + 1}";
        return JsonElement.Parse(RegistryCall.BytesOf(metadata)).Identity();
    }

    /// <summary>
    /// Finds an equivalent schema under another subject, ignoring formatting. Searches by GUID, the digest of the unformatted text. A
    /// schema whose comments differ is reused only if the caller may already read it.
    /// </summary>
    private StoredSchema? FindShared(SchemaSource source, SchemaSource unformatted)
    {
        SchemaSource[] forms = [source, unformatted];
        return forms
            .SelectMany(form => GuidsFrom(StoredSchema.DigestOf(form)).TakeWhile(State.Guids.ContainsKey))
            .SelectMany(WithGuid)
            .FirstOrDefault(other =>
                forms.Contains(other.Source)
                || (
                    other.Source.Metadata == source.Metadata
                    && Find([.. State.UsersOf(new(other.Id)).Where(user => _call.Sees(user.Subject)).Take(1)]) is not null
                )
            );
    }

    /// <summary>
    /// Imports a schema verbatim under a given id, even if our parsers reject it. Ids are cluster-wide, so this requires cluster
    /// permission.
    /// </summary>
    private StoredSchema Import(int id, int number)
    {
        _call.Require(AclOperation.AlterConfigs, Resource.Cluster);
        if (State.Find(_subject, number) is { } taken && taken.Schema.Id != id)
            throw NotPermitted($"Version {number} of {_subject} has the id {taken.Schema.Id} already.");
        if (_given.References.FirstOrDefault(one => State.Find(one.Subject, one.Version) is null) is { } missing)
            throw new SchemaException($"It refers to {missing}, which does not exist.");
        var overwrite = $"Overwrite new schema with id {id} is not permitted: that id was assigned to another schema.";
        if (State.UsersOf(new(id)).FirstOrDefault() is { } user)
            return user.Schema.Source.IsEquivalentTo(_given) ? user.Schema : Find([user])?.Schema ?? throw NotPermitted(overwrite);
        var (source, identity) = (_given, _given);
        if (State.Retired.TryGetValue(id, out var digest) && StoredSchema.DigestOf(_given) != digest)
            (source, identity) = FindStoredForm(digest) ?? throw NotPermitted(overwrite);
        return Create(id, source, Guid.TryParse(_call.Body.Find("guid")?.AsText(), out var guid) ? guid : StoredSchema.DigestOf(identity));
    }

    /// <summary>Returns the form with this digest in which a registration would have stored the submitted schema, or null.</summary>
    private (SchemaSource Stored, SchemaSource Unformatted)? FindStoredForm(Guid digest)
    {
        try
        {
            var forms = new[] { FormsOf(Lenient, _given, normalizes: false), FormsOf(Lenient, _given, normalizes: true) };
            return Array.FindAll(forms, form => StoredSchema.DigestOf(form.Stored) == digest) is [var found, ..] ? found : null;
        }
        catch (SchemaException e) when (e is not WorkLimitException)
        {
            return null;
        }
    }

    /// <summary>Returns the source that a registration stores, and the unformatted source whose digest becomes its GUID.</summary>
    private static (SchemaSource Stored, SchemaSource Unformatted) FormsOf(Schema schema, SchemaSource given, bool normalizes)
    {
        if (!normalizes)
            return (given with { Text = schema.StoredText }, given with { Text = schema.Text });
        var normal = given with
        {
            Text = schema.NormalText,
            References = [.. given.References.OrderBy(one => one.Name, StringComparer.Ordinal)],
        };
        return (normal, normal);
    }

    private IEnumerable<StoredSchema> WithGuid(Guid guid) => State.Guids.GetValueOrDefault(guid, []).Select(id => State.Ids[id].Schema);

    /// <summary>
    /// Creates a stored schema with a unique GUID. Schemas with identical text but different formats receive different GUIDs.
    /// </summary>
    private StoredSchema Create(int id, SchemaSource source, Guid guid) =>
        new(id, source, GuidsFrom(guid).First(one => WithGuid(one).All(other => other.Source == source)));

    /// <summary>Generates an infinite sequence of candidate GUIDs, for resolving GUID collisions.</summary>
    private static IEnumerable<Guid> GuidsFrom(Guid first)
    {
        for (var guid = first; ; guid = StoredSchema.DigestOf(new("", $"{guid}", [])))
            yield return guid;
    }

    /// <summary>Checks compatibility at the subject's level, and returns the conflicts with the newest incompatible version.</summary>
    private List<string> ConflictsWith(List<SubjectVersion> versions, Schema schema)
    {
        var level = State.LevelOf(_subject).Split('_');
        List<string> found = [];
        foreach (
            var version in Enumerable
                .Reverse(versions)
                .Take(
                    level switch
                    {
                        ["NONE"] => 0,
                        [_] => 1,
                        _ => versions.Count,
                    }
                )
                .TakeWhile(_ => found is [])
        )
        {
            try
            {
                var old = _call.Parse(version.Schema);
                if (level[0] != "FORWARD")
                    found.AddRange(
                        schema
                            .ConflictsReading(old, _call.WorkBudget)
                            .Select(one => $"The new schema (reader) cannot read data of version {version.Version} (writer): {one}")
                    );
                if (level[0] != "BACKWARD")
                    found.AddRange(
                        old.ConflictsReading(schema, _call.WorkBudget)
                            .Select(one => $"Version {version.Version} (reader) cannot read data of the new schema (writer): {one}")
                    );
            }
            catch (SchemaException e)
            {
                found.Add($"It cannot be compared with version {version.Version}. {e.Message} The level NONE skips this check.");
            }
        }

        return found;
    }
}
