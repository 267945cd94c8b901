using System.Buffers;
using System.Text.Json;
using LogCluster.Core;

namespace LogCluster.SchemaFormats.Common;

/// <summary>A parsed schema with all that it refers to. Immutable. Each method throws only <see cref="SchemaException"/>.</summary>
public abstract class Schema
{
    /// <summary>The text without its layout, as a registry stores it.</summary>
    public abstract string Text { get; }

    /// <summary>The text with full names, and with a fixed order wherever the order means nothing.</summary>
    public abstract string NormalText { get; }

    /// <summary>The same for two schemas that differ only in what generators of code add or rewrite.</summary>
    public virtual string Meaning => NormalText;

    /// <summary>Says why this schema cannot read all data of another one; empty if it can.</summary>
    public IReadOnlyList<Conflict> ConflictsReading(Schema writer, WorkBudget effort) =>
        writer.GetType() == GetType()
            ? Guard(() => Compare(writer, effort))
            : [new("the schema", "the two have different formats", "Keep the format, or use another subject")];

    /// <summary>Turns the bytes after the id into JSON, in UTF-8.</summary>
    public virtual byte[] Decode(ReadOnlyMemory<byte> payload, WorkBudget effort) =>
        Guard(() => JsonForms.Write(json => Read(payload, json, effort)));

    /// <summary>Throws unless the bytes after the id are a value of this schema.</summary>
    public virtual void Validate(ReadOnlyMemory<byte> payload, WorkBudget effort) => Decode(payload, effort);

    /// <summary>Turns JSON into the bytes after the id.</summary>
    /// <param name="message">The name of a message of Protobuf; null for the first one.</param>
    public byte[] Encode(ReadOnlyMemory<byte> json, WorkBudget effort, string? message = null) =>
        Guard(() =>
        {
            var output = new ArrayBufferWriter<byte>();
            Write(JsonForms.Parse(json.Span), message, output, effort);
            return output.WrittenSpan.ToArray();
        });

    /// <summary>System.Text.Json reports a wrong kind of value, a number out of range and broken Unicode in these ways.</summary>
    internal static T Guard<T>(Func<T> work)
    {
        try
        {
            return work();
        }
        catch (Exception e)
            when (e is JsonException or InvalidOperationException or FormatException or OverflowException or ArgumentException)
        {
            throw new SchemaException(e is JsonException ? $"It is not valid JSON: {e.Message}" : e.Message, e);
        }
    }

    private protected abstract List<Conflict> Compare(Schema writer, WorkBudget effort);

    private protected abstract void Read(ReadOnlyMemory<byte> payload, Utf8JsonWriter json, WorkBudget effort);

    private protected abstract void Write(JsonElement value, string? message, ArrayBufferWriter<byte> output, WorkBudget effort);
}

/// <summary>One reason why a reader's schema cannot read the data of a writer's.</summary>
/// <param name="Place">The field or the type.</param>
/// <param name="Remedy">A change that would be compatible.</param>
public sealed record Conflict(string Place, string Problem, string Remedy)
{
    /// <summary>A comparison reports no more than so many.</summary>
    public const int CountMax = 20;

    public override string ToString() => $"at {Excerpt.Of(Place)}, {Problem}. {Remedy}.";
}
