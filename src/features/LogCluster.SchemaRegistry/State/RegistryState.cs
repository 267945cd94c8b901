using System.Buffers.Binary;
using System.Collections.Immutable;
using System.Text;
using System.Text.Json;
using LogCluster.SchemaFormats;
using LogCluster.SchemaFormats.Common;
using Org.BouncyCastle.Crypto.Digests;

namespace LogCluster.SchemaRegistry.State;

/// <summary>A snapshot of <c>_schemas</c> below an offset. Immutable, so requests read it without a lock.</summary>
/// <param name="Guids">The ids by their GUIDs, and by the digests of their content.</param>
/// <param name="Settings">The CONFIG and MODE records, keyed by record type and subject. An empty subject means the whole registry.</param>
/// <param name="Retired">The digests of the ids that were deleted permanently.</param>
/// <param name="HasForeignFeatures">Whether another registry has stored contexts or rules.</param>
internal sealed record RegistryState(
    ImmutableSortedDictionary<string, ImmutableSortedDictionary<int, SubjectVersion>> Subjects,
    ImmutableDictionary<int, SchemaUses> Ids,
    ImmutableDictionary<Guid, int[]> Guids,
    ImmutableDictionary<(string Type, string Subject), StoredSetting> Settings,
    ImmutableDictionary<int, Guid> Retired,
    int HighestId,
    bool HasForeignFeatures,
    long SizeBytes,
    long NextOffset
)
{
    /// <summary>
    /// The schema with the highest id, if another registry deleted it permanently. Compaction erases that id unless it is retired.
    /// </summary>
    public StoredSchema? Unretired { get; init; }

    public IEnumerable<SubjectVersion> AllVersions => Subjects.Values.SelectMany(versions => versions.Values);

    /// <summary>Returns the versions of a subject, oldest first.</summary>
    public List<SubjectVersion> VersionsOf(string subject, bool withDeleted = false) =>
        [.. Subjects.GetValueOrDefault(subject)?.Values.Where(version => withDeleted || !version.IsDeleted) ?? []];

    public SubjectVersion? Find(string subject, int version) => Subjects.GetValueOrDefault(subject)?.GetValueOrDefault(version);

    /// <summary>Returns the versions that use this schema, including soft-deleted versions.</summary>
    public IEnumerable<SubjectVersion> UsersOf(SchemaTag tag) =>
        (tag.Guid is { } guid ? Guids.GetValueOrDefault(guid, []).Where(id => Ids[id].Schema.Guid == guid) : [tag.Id])
            .SelectMany(id => Ids.GetValueOrDefault(id)?.Users ?? [])
            .Select(user => Find(user.Subject, user.Version)!);

    public IEnumerable<SubjectVersion> ReferrersOf(string subject, int? version) =>
        AllVersions.Where(other =>
            other.Schema.Source.References.Any(one => one.Subject == subject && (version ?? one.Version) == one.Version)
        );

    /// <summary>Returns a field of a subject's own CONFIG or MODE record as text, or null if it is unset.</summary>
    public string? SettingOf(string type, string subject, string name) =>
        Settings.GetValueOrDefault((type, subject))?.Value.Find(name)?.ToString() is { Length: > 0 } text ? text : null;

    /// <summary>Returns the subject for which this subject is an alias, or null.</summary>
    public string? AliasOf(string subject) => SettingOf(RegistryRecords.Config, subject, "alias");

    public string LevelOf(string subject) => InForce(RegistryRecords.Config, subject, "compatibilityLevel") ?? "BACKWARD";

    public bool Normalizes(string subject) => InForce(RegistryRecords.Config, subject, "normalize") == bool.TrueString;

    public bool ValidatesNew(string subject) => InForce(RegistryRecords.Config, subject, "validateNewSchemas") != bool.FalseString;

    public string ModeOf(string subject) =>
        SettingOf(RegistryRecords.Mode, "", "mode") is "READONLY_OVERRIDE" and var all
            ? all
            : InForce(RegistryRecords.Mode, subject, "mode") ?? "READWRITE";

    private string? InForce(string type, string subject, string name) => SettingOf(type, subject, name) ?? SettingOf(type, "", name);
}

/// <summary>A registered schema and its id, shared by all subject versions that use the schema. Thread-safe.</summary>
internal sealed class StoredSchema(int id, SchemaSource source, Guid? storedGuid)
{
    public int Id => id;

    public SchemaSource Source => source;

    public Guid Digest { get; } = DigestOf(source);

    public Guid Guid => storedGuid ?? Digest;

    public bool HasStoredGuid => storedGuid is not null;

    /// <summary>A lazily computed hash of the canonical form, so that later lookups parse only the matching version.</summary>
    public string? MeaningHash { get; set; }

    /// <summary>
    /// Returns a schema's MD5 digest, used to find duplicates, derive its GUID, and prevent reuse of a retired id by another schema.
    /// </summary>
    public static Guid DigestOf(SchemaSource source)
    {
        var md5 = new MD5Digest();
        Span<byte> bytes = stackalloc byte[16];
        md5.BlockUpdate(Encoding.UTF8.GetBytes(source.Text));
        foreach (var reference in source.References)
        {
            BinaryPrimitives.WriteInt32BigEndian(bytes, reference.Version);
            md5.BlockUpdate([.. Encoding.UTF8.GetBytes(reference.Name + reference.Subject), .. bytes[..4]]);
        }

        md5.BlockUpdate(Encoding.UTF8.GetBytes(source.Metadata ?? ""));
        md5.DoFinal(bytes);
        return new(bytes, bigEndian: true);
    }
}

internal sealed record SchemaUses(StoredSchema Schema, ImmutableList<(string Subject, int Version)> Users);

/// <summary>One version of a subject, with its schema.</summary>
/// <param name="Keys">
/// Every encoding of this version's record key in the log. Compaction compares bytes, so each encoding needs its own tombstone.
/// </param>
/// <param name="UnknownFields">The record fields that only other registries understand, as JSON object members.</param>
internal sealed record SubjectVersion(
    string Subject,
    int Version,
    StoredSchema Schema,
    bool IsDeleted,
    bool IsForeign,
    byte[][] Keys,
    int ValueBytes,
    string UnknownFields
)
{
    /// <summary>
    /// Whether another registry wrote the record. LogCluster records always have a GUID, and never Confluent's timestamp.
    /// </summary>
    public bool IsTakenOver => !Schema.HasStoredGuid || UnknownFields.Contains("\"ts\":", StringComparison.Ordinal);
}

internal sealed record StoredSetting(JsonElement Value, bool IsForeign, byte[][] Keys);
