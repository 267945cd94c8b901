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

    public JsonSchema(string text, List<(string Name, string Text)> imports, WorkBudget effort, bool isNew)
    {
        var document = JsonForms.ParseSchema(text);
        _root = new JsonRuleParser(effort, isNew).Parse(document, imports);
        Text = JsonForms.TextOf(document.WriteTo);
        NormalText = JsonForms.TextOf(json => JsonForms.WriteSorted(json, document));
    }

    public override string Text { get; }

    public override string NormalText { get; }

    public override void Validate(ReadOnlyMemory<byte> payload, WorkBudget effort) =>
        Guard(() => Checked(ParsePaid(ByteCursor.AsUtf8(payload), effort), effort));

    private protected override List<Conflict> Compare(Schema writer, WorkBudget effort) =>
        new JsonInclusion(effort).Compare(_root, [((JsonSchema)writer)._root], "$") is { } conflict ? [conflict] : [];

    private protected override void Read(ReadOnlyMemory<byte> payload, Utf8JsonWriter json, WorkBudget effort) =>
        ParsePaid(payload.Span, effort).WriteTo(json);

    private protected override void Write(JsonElement value, string? message, ArrayBufferWriter<byte> output, WorkBudget effort) =>
        output.Write(JsonForms.Write(Checked(value, effort).WriteTo));

    private static JsonElement ParsePaid(ReadOnlySpan<byte> payload, WorkBudget effort)
    {
        effort.Spend(StepsPerByte * payload.Length);
        return JsonForms.Parse(payload);
    }

    private JsonElement Checked(JsonElement value, WorkBudget effort) =>
        new JsonValidator(effort).FaultOf(_root, value) is { } fault ? throw new SchemaException($"${fault}.") : value;
}
