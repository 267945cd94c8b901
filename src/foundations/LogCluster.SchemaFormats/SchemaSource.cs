using System.Text.Json;
using System.Text.Json.Nodes;
using LogCluster.Core;
using LogCluster.SchemaFormats.Avro;
using LogCluster.SchemaFormats.Common;
using LogCluster.SchemaFormats.Json;
using LogCluster.SchemaFormats.Protobuf;

namespace LogCluster.SchemaFormats;

/// <summary>A schema as registries exchange and store it, not yet parsed. Immutable, and compared by value.</summary>
/// <param name="Format">AVRO, PROTOBUF or JSON.</param>
public sealed record SchemaSource(string Format, string Text, IReadOnlyList<SchemaReference> References)
{
    public const string AvroFormat = "AVRO";
    public const string ProtobufFormat = "PROTOBUF";
    public const string JsonFormat = "JSON";

    /// <summary>The maximum length of a schema in characters, including its references.</summary>
    public const int LengthMax = 1 << 20;

    /// <summary>The maximum number of direct and transitive references.</summary>
    public const int ImportsMax = 200;

    private const int StepsPerCharacter = 16;

    /// <summary>The user-defined tags and properties as JSON; null if there are none.</summary>
    public string? Metadata { get; init; }

    /// <summary>
    /// Reads a schema from the JSON of a registry request, response or stored record. Throws <see cref="SchemaException"/>.
    /// </summary>
    public static SchemaSource From(JsonElement json) =>
        Schema.Guard(() =>
            new SchemaSource(
                json.Find("schemaType")?.AsText() switch
                {
                    null or "" or AvroFormat => AvroFormat,
                    var other => other,
                },
                json.Find("schema")?.AsText() ?? throw new SchemaException("The field \"schema\" must contain the schema, as a string."),
                json.Find("references") is { ValueKind: not JsonValueKind.Null } list
                    ? list.EnumerateArray().Select(ReferenceOf).ToArray()
                    : []
            )
            {
                Metadata = json.Find("metadata") is { } metadata && HasContent(metadata) ? IdentityOf(metadata) : null,
            }
        );

    /// <summary>Returns whether a value is non-empty. Clients send null, empty objects and empty arrays for unused fields.</summary>
    public static bool HasContent(JsonElement json) =>
        json.ValueKind switch
        {
            JsonValueKind.Object => json.EnumerateObject().Any(member => HasContent(member.Value)),
            JsonValueKind.Array => json.GetArrayLength() > 0,
            var kind => kind is not (JsonValueKind.Null or JsonValueKind.Undefined),
        };

    /// <summary>Adds the schema's fields to a JSON object, and returns the object.</summary>
    public JsonObject AddTo(JsonObject json)
    {
        if (Format != AvroFormat)
            json["schemaType"] = Format;
        if (References.Count > 0)
            json["references"] = new JsonArray([
                .. References.Select(one => new JsonObject
                {
                    ["name"] = one.Name,
                    ["subject"] = one.Subject,
                    ["version"] = one.Version,
                }),
            ]);
        if (Metadata is not null)
            json["metadata"] = JsonNode.Parse(Metadata);
        json["schema"] = Text;
        return json;
    }

    /// <summary>Parses the schema and its references. Nothing is fetched. Throws <see cref="SchemaException"/>.</summary>
    /// <param name="find">Returns the target of a reference, or null.</param>
    /// <param name="isNew">Whether to parse strictly. A previously accepted schema may have errors that do not affect reading.</param>
    public Schema Parse(Func<SchemaReference, SchemaSource?> find, WorkBudget workBudget, bool isNew)
    {
        List<(string Name, string Text)> imports = [];
        AddImports(imports, [], find);
        var length = Text.Length + imports.Sum(import => (long)import.Text.Length);
        if (length > LengthMax)
            throw new SchemaException($"With its references it has {length} characters, more than {LengthMax}.");
        workBudget.Spend(length * StepsPerCharacter);
        return Schema.Guard<Schema>(() =>
            Format switch
            {
                AvroFormat => new AvroSchema(Text, imports, workBudget, isNew),
                ProtobufFormat => new ProtobufSchema(Text, imports, workBudget, isNew),
                JsonFormat => new JsonSchema(Text, imports, workBudget, isNew),
                _ => throw new SchemaException($"The type {Excerpt.Of(Format)} is unknown. Use AVRO, PROTOBUF or JSON."),
            }
        );
    }

    /// <summary>
    /// Returns whether two sources are the same schema apart from formatting, as when another registry has rewritten one of them. It does
    /// not need their references.
    /// </summary>
    public bool IsEquivalentTo(SchemaSource other)
    {
        if ((Format, Metadata) != (other.Format, other.Metadata) || !References.ToHashSet().SetEquals(other.References))
            return false;
        return Text == other.Text
            || Agree(one => Format == ProtobufFormat ? ProtoTokens.Join(one.Text) : JsonForms.ParseSchema(one.Text).Identity())
            || Agree(one => one.Parse(_ => null, new(), isNew: false).NormalText);

        bool Agree(Func<SchemaSource, string> formOf)
        {
            try
            {
                return Schema.Guard(() => formOf(this) == formOf(other));
            }
            catch (SchemaException)
            {
                return false;
            }
        }
    }

    public bool Equals(SchemaSource? other) =>
        other is not null
        && (Format, Text, Metadata) == (other.Format, other.Text, other.Metadata)
        && References.SequenceEqual(other.References);

    public override int GetHashCode() => HashCode.Combine(Format, Text);

    /// <summary>Collects the transitive imports, dependencies first.</summary>
    private void AddImports(List<(string, string)> imports, HashSet<SchemaReference> seen, Func<SchemaReference, SchemaSource?> find)
    {
        foreach (var reference in References)
        {
            if (!seen.Add(reference))
                continue;
            if (seen.Count > ImportsMax)
                throw new SchemaException($"It refers to more than {ImportsMax} schemas.");
            var target = find(reference) ?? throw new SchemaException($"It refers to {reference}, which does not exist.");
            if (target.Format != Format)
                throw new SchemaException($"It refers to {reference}, which is of the type {target.Format}.");
            target.AddImports(imports, seen, find);
            imports.Add((reference.Name, target.Text));
        }
    }

    /// <summary>Returns the canonical form of metadata, without the empty members that clients add.</summary>
    private static string IdentityOf(JsonElement metadata) =>
        metadata.ValueKind == JsonValueKind.Object
            ? JsonForms
                .ParseSchema($"{{{string.Join(',', metadata.EnumerateObject().Where(member => HasContent(member.Value)))}}}")
                .Identity()
            : metadata.Identity();

    private static SchemaReference ReferenceOf(JsonElement json) =>
        (json.Find("name")?.AsText(), json.Find("subject")?.AsText(), json.Find("version")?.AsInt()) is ({ } name, { } subject, { } version)
            ? new(name, subject, version)
            : throw new SchemaException("A reference requires a name, a subject and a version.");
}

/// <summary>Another schema that a schema uses.</summary>
/// <param name="Name">The full name of an Avro type, the path of an import of Protobuf, or the address in a <c>$ref</c>.</param>
public sealed record SchemaReference(string Name, string Subject, int Version)
{
    public override string ToString() => $"version {Version} of {Excerpt.Of(Subject)}";
}
