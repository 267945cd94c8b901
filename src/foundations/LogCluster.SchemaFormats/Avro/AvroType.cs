using System.Text.Json;
using LogCluster.SchemaFormats.Common;

namespace LogCluster.SchemaFormats.Avro;

/// <summary>An Avro 1.12 type. Named types may form cycles. Only the parser mutates it.</summary>
internal sealed class AvroType(AvroKind kind, JsonElement declaration)
{
    public AvroKind Kind => kind;

    public JsonElement Declaration => declaration;

    /// <summary>The qualified name of a record, enum or fixed type; null for other types.</summary>
    public string? FullName { get; set; }

    public string? ShortName => FullName?[(FullName.LastIndexOf('.') + 1)..];

    public string Namespace => FullName?[..Math.Max(0, FullName.LastIndexOf('.'))] ?? "";

    /// <summary>The name that identifies this type as a union branch.</summary>
    public string Label => FullName ?? WordOf(kind);

    public string[] Aliases { get; set; } = [];

    public AvroField[] Fields { get; set; } = [];

    public string[] Symbols { get; set; } = [];

    public bool HasDefaultSymbol { get; set; }

    public AvroType[] Branches { get; set; } = [];

    /// <summary>Whether several union branches are JSON objects, so that a value must name its branch.</summary>
    public bool HasRivalObjects { get; set; }

    public bool IsObject => kind is AvroKind.Record or AvroKind.Map;

    /// <summary>The item type of an array, or the value type of a map.</summary>
    public AvroType? Element { get; set; }

    public int SizeBytes { get; set; }

    /// <summary>The number of fractional digits of a decimal; null for other types.</summary>
    public int? Scale { get; set; }

    /// <summary>The maximum number of digits of a decimal; null if it is not declared.</summary>
    public int? Precision { get; set; }

    /// <summary>The kind and the unit of a date, time or timestamp; null for other types.</summary>
    public (TimeKind Kind, long UnitNanos)? Time { get; set; }

    public bool IsDuration { get; set; }

    /// <summary>Whether the bytes encode a decimal or big-decimal number, so that a JSON string must not be taken as raw bytes.</summary>
    public bool IsDecimal { get; set; }

    public static string WordOf(AvroKind kind) => kind.ToString().ToLowerInvariant();

    public override string ToString() =>
        kind == AvroKind.Union ? $"[{string.Join(", ", Branches.Take(10).Select(branch => branch.Label))}]" : Label;
}

internal sealed record AvroField(string Name, AvroType Type, JsonElement? Default, string[] Aliases, JsonElement Declaration);

/// <summary>The Avro type kinds. Primitives come first, with the numeric types in promotion order.</summary>
internal enum AvroKind
{
    Null,
    Boolean,
    Int,
    Long,
    Float,
    Double,
    Bytes,
    String,
    Record,
    Enum,
    Fixed,
    Array,
    Map,
    Union,
}
