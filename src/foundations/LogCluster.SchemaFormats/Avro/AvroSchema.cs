using System.Buffers;
using System.Text.Json;
using LogCluster.SchemaFormats.Common;

namespace LogCluster.SchemaFormats.Avro;

/// <summary>A parsed Apache Avro schema.</summary>
internal sealed class AvroSchema : Schema
{
    private readonly AvroType _root;

    public AvroSchema(string text, List<(string Name, string Text)> imports, WorkBudget workBudget, bool isNew)
    {
        var parser = new AvroParser(workBudget);
        foreach (var import in imports)
            parser.Parse(JsonForms.ParseSchema(import.Text), isStrict: false);
        _root = parser.Parse(JsonForms.ParseSchema(text), isNew);
        Text = Print(parser.Declared, isSorted: false, omitted: null);
        NormalText = Print(parser.Declared, isSorted: true, omitted: null);
        ResolvedText = imports is [] ? null : Print(parser.Named, isSorted: false, omitted: null);
        // Generated classes have the targets of their references inline.
        Meaning = Print(parser.Named, isSorted: true, omitted: "avro.java.string");

        string Print(IEnumerable<AvroType> defined, bool isSorted, string? omitted) =>
            JsonForms.TextOf(json => new AvroPrinter(json, [.. defined], isSorted, omitted).Write(_root, space: ""));
    }

    public override string Text { get; }

    public override string NormalText { get; }

    public override string Meaning { get; }

    public override string? ResolvedText { get; }

    /// <summary>Whether the schema is plain "bytes", which Confluent's serializers write without a length prefix.</summary>
    private bool IsRaw => _root.Kind == AvroKind.Bytes;

    private protected override List<Conflict> Compare(Schema writer, WorkBudget workBudget) =>
        new AvroResolution(workBudget).ConflictsOf(_root, ((AvroSchema)writer)._root);

    public override void Validate(ReadOnlyMemory<byte> payload, WorkBudget workBudget) =>
        Guard(() =>
        {
            using var discarded = new Utf8JsonWriter(Stream.Null);
            Read(payload, discarded, workBudget, onlyChecks: true);
            return true;
        });

    private protected override void Read(ReadOnlyMemory<byte> payload, Utf8JsonWriter json, WorkBudget workBudget) =>
        Read(payload, json, workBudget, onlyChecks: false);

    private void Read(ReadOnlyMemory<byte> payload, Utf8JsonWriter json, WorkBudget workBudget, bool onlyChecks)
    {
        var input = new ByteCursor(payload);
        new AvroDecoder(input, json, workBudget) { OnlyChecks = onlyChecks }.Read(
            IsRaw
                ? new(AvroKind.Fixed, default)
                {
                    SizeBytes = payload.Length,
                    Scale = _root.Scale,
                    IsDecimal = _root.IsDecimal,
                }
                : _root
        );
        if (!input.Rest.IsEmpty)
            throw new SchemaException("More bytes follow the value.");
    }

    private protected override void Write(JsonElement value, string? message, ArrayBufferWriter<byte> output, WorkBudget workBudget)
    {
        var encoded = new ArrayBufferWriter<byte>();
        if (new AvroEncoder(workBudget, isDefault: false).TryWrite(_root, value, encoded) is { } fault)
            throw new SchemaException($"${fault}.");
        var bytes = new ByteCursor(encoded.WrittenMemory);
        if (IsRaw)
            bytes.ReadZigzag();
        output.Write(bytes.Rest.Span);
    }
}

/// <summary>Prints a schema with its attributes in the order of Avro for Java.</summary>
/// <param name="unprinted">The named types to define at their first use. Others are only named.</param>
/// <param name="omitted">An attribute to leave out.</param>
internal sealed class AvroPrinter(Utf8JsonWriter json, HashSet<AvroType> unprinted, bool isSorted, string? omitted)
{
    public void Write(AvroType type, string space)
    {
        var isDefinition = unprinted.Remove(type);
        if (type.Kind == AvroKind.Union)
        {
            json.WriteStartArray();
            foreach (var branch in type.Branches)
                Write(branch, space);
            json.WriteEndArray();
        }
        else if (type.FullName is not null && !isDefinition)
            json.WriteStringValue(type.Namespace == space ? type.ShortName : type.FullName);
        else if (type.Kind <= AvroKind.String && !AttributesOf(type.Declaration, ["type"]).Any())
            json.WriteStringValue(type.Label);
        else
            WriteObject(type, space);
    }

    private void WriteObject(AvroType type, string space)
    {
        List<string> written = ["type", "doc"];
        json.WriteStartObject();
        Copy(type.Declaration, "type");
        if (type.FullName is not null)
        {
            written.AddRange("name", "namespace");
            json.WriteString("name", type.ShortName);
            if (type.Namespace != space)
                json.WriteString("namespace", type.Namespace);
        }

        Copy(type.Declaration, "doc");
        if (type.Element is { } element)
        {
            written.Add(type.Kind == AvroKind.Map ? "values" : "items");
            json.WritePropertyName(written[^1]);
            Write(element, space);
        }
        else if (type.Kind == AvroKind.Record)
        {
            written.Add("fields");
            json.WriteStartArray("fields");
            foreach (var field in type.Fields)
            {
                json.WriteStartObject();
                json.WriteString("name", field.Name);
                json.WritePropertyName("type");
                Write(field.Type, type.Namespace);
                Copy(field.Declaration, "doc");
                EndObject(field.Declaration, ["name", "type", "doc"]);
            }

            json.WriteEndArray();
        }

        EndObject(type.Declaration, written);
    }

    private void Copy(JsonElement declaration, string name)
    {
        if (declaration.Find(name)?.AsText() is { } text)
            json.WriteString(name, text);
    }

    private void EndObject(JsonElement declaration, List<string> written)
    {
        foreach (var (name, value) in AttributesOf(declaration, written).OrderBy(one => isSorted ? one.Key : "", StringComparer.Ordinal))
        {
            json.WritePropertyName(name);
            if (isSorted)
                JsonForms.WriteSorted(json, value);
            else
                value.WriteTo(json);
        }

        json.WriteEndObject();
    }

    private IEnumerable<KeyValuePair<string, JsonElement>> AttributesOf(JsonElement declaration, List<string> written) =>
        declaration.ValueKind == JsonValueKind.Object
            ? declaration.Members().Where(one => one.Key != omitted && !written.Contains(one.Key))
            : [];
}
