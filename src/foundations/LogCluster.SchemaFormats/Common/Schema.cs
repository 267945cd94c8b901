using System.Buffers;
using System.Text.Json;
using LogCluster.Core;

namespace LogCluster.SchemaFormats.Common;

/// <summary>A parsed schema with its resolved references. Immutable. Each method throws only <see cref="SchemaException"/>.</summary>
public abstract class Schema
{
    /// <summary>The schema text without its original formatting.</summary>
    public abstract string Text { get; }

    /// <summary>The schema text that the registry stores when normalization is not requested.</summary>
    public virtual string StoredText => Text;

    /// <summary>The text with referenced types inline, for <c>format=resolved</c>; null if the format has no such form.</summary>
    public virtual string? ResolvedText => null;

    /// <summary>The normalized text, with qualified names and a fixed order wherever order is insignificant.</summary>
    public abstract string NormalText { get; }

    /// <summary>The canonical form for lookups. It ignores what code generators add or rewrite.</summary>
    public virtual string Meaning => NormalText;

    /// <summary>Returns the reasons why this schema cannot read all data of the writer schema; empty if it is compatible.</summary>
    public IReadOnlyList<Conflict> ConflictsReading(Schema writer, WorkBudget workBudget) =>
        writer.GetType() == GetType()
            ? Guard(() => Compare(writer, workBudget))
            : [new("the schema", "the two have different formats", "Keep the format, or use another subject")];

    /// <summary>Decodes the payload that follows the schema id to UTF-8 JSON.</summary>
    public virtual byte[] Decode(ReadOnlyMemory<byte> payload, WorkBudget workBudget) =>
        Guard(() => JsonForms.Write(json => Read(payload, json, workBudget)));

    /// <summary>Validates the payload that follows the schema id. Throws if it does not match this schema.</summary>
    public virtual void Validate(ReadOnlyMemory<byte> payload, WorkBudget workBudget) => Decode(payload, workBudget);

    /// <summary>Encodes JSON as the payload that follows the schema id.</summary>
    /// <param name="message">The Protobuf message name; null for the first one.</param>
    public byte[] Encode(ReadOnlyMemory<byte> json, WorkBudget workBudget, string? message = null) =>
        Guard(() =>
        {
            var output = new ArrayBufferWriter<byte>();
            Write(JsonForms.Parse(json.Span), message, output, workBudget);
            return output.WrittenSpan.ToArray();
        });

    /// <summary>
    /// Runs a function, and converts System.Text.Json errors (wrong value kind, overflow, invalid Unicode) to
    /// <see cref="SchemaException"/>.
    /// </summary>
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

    private protected abstract List<Conflict> Compare(Schema writer, WorkBudget workBudget);

    private protected abstract void Read(ReadOnlyMemory<byte> payload, Utf8JsonWriter json, WorkBudget workBudget);

    private protected abstract void Write(JsonElement value, string? message, ArrayBufferWriter<byte> output, WorkBudget workBudget);
}

/// <summary>One reason why a reader's schema cannot read the data of a writer's.</summary>
/// <param name="Place">The incompatible field or type.</param>
/// <param name="Remedy">A change that would be compatible.</param>
public sealed record Conflict(string Place, string Problem, string Remedy)
{
    /// <summary>The maximum number of conflicts that a compatibility check reports.</summary>
    public const int CountMax = 20;

    public override string ToString() => $"at {Excerpt.Of(Place)}, {Problem}. {Remedy}.";
}
