using System.Text.Json;

namespace LogCluster.SchemaFormats.Avro;

/// <summary>A type of Avro 1.12. Named types may form circles. Only the parser changes it.</summary>
internal sealed class AvroType(AvroKind kind, JsonElement declaration)
{
    public AvroKind Kind => kind;

    public JsonElement Declaration => declaration;

    /// <summary>Null unless it is a record, an enum or a fixed.</summary>
    public string? FullName { get; set; }

    public string? ShortName => FullName?[(FullName.LastIndexOf('.') + 1)..];

    public string Namespace => FullName?[..Math.Max(0, FullName.LastIndexOf('.'))] ?? "";

    /// <summary>Tells the branches of a union apart.</summary>
    public string Label => FullName ?? WordOf(kind);

    public string[] Aliases { get; set; } = [];

    public AvroField[] Fields { get; set; } = [];

    public string[] Symbols { get; set; } = [];

    public bool HasDefaultSymbol { get; set; }

    public AvroType[] Branches { get; set; } = [];

    /// <summary>Several of its branches are objects in JSON, so a value must name its own.</summary>
    public bool HasRivalObjects { get; set; }

    public bool IsObject => kind is AvroKind.Record or AvroKind.Map;

    /// <summary>The items of an array, or the values of a map.</summary>
    public AvroType? Element { get; set; }

    public int SizeBytes { get; set; }

    /// <summary>The digits after the point; null unless it is a decimal.</summary>
    public int? Scale { get; set; }

    /// <summary>The ticks in the unit of a date or a timestamp; 0 for other types.</summary>
    public long UnitTicks { get; set; }

    public static string WordOf(AvroKind kind) => kind.ToString().ToLowerInvariant();

    public override string ToString() =>
        kind == AvroKind.Union ? $"[{string.Join(", ", Branches.Take(10).Select(branch => branch.Label))}]" : Label;
}

internal sealed record AvroField(string Name, AvroType Type, JsonElement? Default, string[] Aliases, JsonElement Declaration);

/// <summary>The primitives come first, and the numbers in the order of their promotion.</summary>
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
