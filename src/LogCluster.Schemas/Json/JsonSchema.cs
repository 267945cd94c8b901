using System.Buffers;
using System.Text.Json;
using LogCluster.Schemas.Common;

namespace LogCluster.Schemas.Json;

/// <summary>A schema of JSON Schema. Its payload is JSON already, so a record that breaks the schema can still be read.</summary>
internal sealed class JsonSchema : Schema
{
    private readonly JsonRule _root;

    public JsonSchema(string text, List<(string Name, string Text)> imports, Effort effort, bool isNew)
    {
        var document = JsonForms.ParseSchema(text);
        _root = new JsonRuleParser(effort, isNew).Parse(document, imports);
        Text = JsonForms.TextOf(document.WriteTo);
        NormalText = JsonForms.TextOf(json => JsonForms.WriteSorted(json, document));
    }

    public override string Text { get; }

    public override string NormalText { get; }

    public override void Validate(ReadOnlyMemory<byte> payload, Effort effort) =>
        Guard(() => Checked(JsonForms.Parse(ByteCursor.AsUtf8(payload)), effort));

    private protected override List<Conflict> Compare(Schema writer, Effort effort) =>
        new JsonInclusion(effort).Compare(_root, [((JsonSchema)writer)._root], "$") is { } conflict ? [conflict] : [];

    private protected override void Read(ReadOnlyMemory<byte> payload, Utf8JsonWriter json, Effort effort) =>
        JsonForms.Parse(payload.Span).WriteTo(json);

    private protected override void Write(JsonElement value, string? message, ArrayBufferWriter<byte> output, Effort effort) =>
        output.Write(JsonForms.Write(Checked(value, effort).WriteTo));

    private JsonElement Checked(JsonElement value, Effort effort) =>
        new JsonValidator(effort).FaultOf(_root, value) is { } fault ? throw new SchemaException($"${fault}.") : value;
}
