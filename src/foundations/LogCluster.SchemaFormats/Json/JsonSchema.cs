using System.Buffers;
using System.Text.Json;
using LogCluster.SchemaFormats.Common;

namespace LogCluster.SchemaFormats.Json;

/// <summary>A parsed JSON Schema. The payload is already JSON, so a record that violates the schema can still be decoded.</summary>
internal sealed class JsonSchema : Schema
{
    /// <summary>The work charged per payload byte: the most index memory that a parsed document needs for each input byte.</summary>
    private const long StepsPerByte = 12;

    private readonly JsonRule _root;

    public JsonSchema(string text, List<(string Name, string Text)> imports, WorkBudget workBudget, bool isNew)
    {
        var document = JsonForms.ParseSchema(text);
        _root = new JsonRuleParser(workBudget, isNew).Parse(document, imports);
        Text = JsonForms.TextOf(document.WriteTo);
        NormalText = JsonForms.TextOf(json => JsonForms.WriteSorted(json, document));
    }

    public override string Text { get; }

    public override string NormalText { get; }

    public override void Validate(ReadOnlyMemory<byte> payload, WorkBudget workBudget) =>
        Guard(() => Checked(ParsePaid(ByteCursor.AsUtf8(payload), workBudget), workBudget));

    private protected override List<Conflict> Compare(Schema writer, WorkBudget workBudget) =>
        new JsonInclusion(workBudget).Compare(_root, [((JsonSchema)writer)._root], "$") is { } conflict ? [conflict] : [];

    private protected override void Read(ReadOnlyMemory<byte> payload, Utf8JsonWriter json, WorkBudget workBudget) =>
        ParsePaid(payload.Span, workBudget).WriteTo(json);

    private protected override void Write(JsonElement value, string? message, ArrayBufferWriter<byte> output, WorkBudget workBudget) =>
        output.Write(JsonForms.Write(Checked(value, workBudget).WriteTo));

    private static JsonElement ParsePaid(ReadOnlySpan<byte> payload, WorkBudget workBudget)
    {
        workBudget.Spend(StepsPerByte * payload.Length);
        return JsonForms.Parse(payload);
    }

    private JsonElement Checked(JsonElement value, WorkBudget workBudget) =>
        new JsonValidator(workBudget).FaultOf(_root, value) is { } fault ? throw new SchemaException($"${fault}.") : value;
}
