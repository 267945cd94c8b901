using System.Text.Json;
using LogCluster.Core;
using LogCluster.SchemaFormats.Common;

namespace LogCluster.SchemaFormats.Avro;

/// <summary>Parses Avro schemas. A schema may use named types from schemas that the same parser has read before.</summary>
internal sealed class AvroParser(WorkBudget workBudget)
{
    private const int NameLengthMax = 500;
    private const int ScaleMax = 1_000;

    private static readonly Dictionary<string, AvroKind> Kinds = Enum.GetValues<AvroKind>()
        .Where(kind => kind != AvroKind.Union)
        .ToDictionary(AvroType.WordOf, StringComparer.Ordinal);

    private readonly Dictionary<string, AvroType> _named = new(StringComparer.Ordinal);
    private bool _isStrict;

    /// <summary>The named types declared by the most recently parsed schema, excluding referenced schemas.</summary>
    public HashSet<AvroType> Declared { get; } = [];

    /// <summary>All named types, including those of previously parsed schemas.</summary>
    public IEnumerable<AvroType> Named => _named.Values;

    /// <summary>Parses one schema and returns its root type.</summary>
    /// <param name="isStrict">Whether to also validate defaults and the characters in names.</param>
    public AvroType Parse(JsonElement json, bool isStrict)
    {
        _isStrict = isStrict;
        Declared.Clear();
        var root = TypeOf(json, space: "");
        foreach (var field in Declared.SelectMany(type => type.Fields))
        {
            if (
                isStrict
                && field.Default is { } value
                && new AvroEncoder(workBudget, isDefault: true) { AcceptsAnyString = true }.TryWrite(field.Type, value, new()) is not null
            )
                throw new SchemaException($"The default {value.Shown()} of the field {field.Name} is not a valid {field.Type}.");
        }

        return root;
    }

    private AvroType TypeOf(JsonElement json, string space)
    {
        using var level = workBudget.Descend();
        if (json.ValueKind == JsonValueKind.Array)
            return UnionOf(json, space);
        var word = json.AsText() ?? json.Find("type")?.AsText() ?? throw new SchemaException($"{json.Shown()} is not a type.");
        var isObject = json.ValueKind == JsonValueKind.Object;
        if (!Kinds.TryGetValue(word == "error" ? "record" : word, out var kind) || (kind > AvroKind.String && !isObject))
            return _named.GetValueOrDefault(Qualified(word, space))
                ?? _named.GetValueOrDefault(word)
                ?? throw new SchemaException($"The type {Excerpt.Of(word)} is not defined. Define it first, or add a reference.");
        var type = new AvroType(kind, json);
        if (kind is AvroKind.Record or AvroKind.Enum or AvroKind.Fixed)
            Declare(type, space);
        switch (kind)
        {
            case AvroKind.Record:
                type.Fields = [.. ListOf(json, "fields").Select(field => FieldOf(field, type.Namespace))];
                RequireDistinct(type.Fields.Select(field => field.Name), $"The record {type}");
                break;
            case AvroKind.Enum:
                type.Symbols = [.. ListOf(json, "symbols").Select(symbol => NameOf(symbol))];
                RequireDistinct(type.Symbols, $"The enum {type}");
                type.HasDefaultSymbol = type.Symbols.Contains(json.Find("default")?.AsText(), StringComparer.Ordinal);
                if (_isStrict && !type.HasDefaultSymbol && json.Find("default")?.AsText() is not null)
                    throw new SchemaException($"The default of the enum {type} is none of its symbols.");
                break;
            case AvroKind.Fixed:
                type.SizeBytes = json.Find("size")?.AsInt() is >= 0 and int size
                    ? size
                    : throw new SchemaException($"The fixed {type} requires a size.");
                break;
            case AvroKind.Array or AvroKind.Map:
                type.Element = TypeOf(Require(json, kind == AvroKind.Map ? "values" : "items"), space);
                break;
        }

        AddLogicalType(type);
        return type;
    }

    /// <summary>Applies a logical type. Ignores an unknown or invalid one, as the specification requires.</summary>
    private static void AddLogicalType(AvroType type)
    {
        var logical = (type.Declaration.Find("logicalType")?.AsText(), type.Kind);
        if (
            logical is ("decimal", AvroKind.Bytes or AvroKind.Fixed)
            && (type.Declaration.Find("scale")?.AsInt() ?? 0) is >= 0 and <= ScaleMax and var scale
        )
            type.Scale = scale;
        type.Precision = type.Declaration.Find("precision")?.AsInt();
        type.IsDecimal = logical is ("decimal" or "big-decimal", AvroKind.Bytes or AvroKind.Fixed);
        type.IsDuration = logical is ("duration", AvroKind.Fixed) && type.SizeBytes == AvroBytes.DurationBytes;
        type.Time = logical switch
        {
            ("date", AvroKind.Int) => (TimeKind.Date, IsoTime.NanosPerDay),
            ("time-millis", AvroKind.Int) => (TimeKind.TimeOfDay, 1_000_000),
            ("time-micros", AvroKind.Long) => (TimeKind.TimeOfDay, 1_000),
            ("timestamp-millis", AvroKind.Long) => (TimeKind.Instant, 1_000_000),
            ("timestamp-micros", AvroKind.Long) => (TimeKind.Instant, 1_000),
            ("timestamp-nanos", AvroKind.Long) => (TimeKind.Instant, 1),
            ("local-timestamp-millis", AvroKind.Long) => (TimeKind.Local, 1_000_000),
            ("local-timestamp-micros", AvroKind.Long) => (TimeKind.Local, 1_000),
            ("local-timestamp-nanos", AvroKind.Long) => (TimeKind.Local, 1),
            _ => null,
        };
    }

    private AvroType UnionOf(JsonElement json, string space)
    {
        var union = new AvroType(AvroKind.Union, json) { Branches = [.. json.EnumerateArray().Select(branch => TypeOf(branch, space))] };
        union.HasRivalObjects = union.Branches.Count(branch => branch.IsObject) > 1;
        RequireDistinct(union.Branches.Select(branch => branch.Label), "A union");
        return union.Branches.Any(branch => branch.Kind == AvroKind.Union)
            ? throw new SchemaException("A union is inside a union.")
            : union;
    }

    private void Declare(AvroType type, string space)
    {
        var json = type.Declaration;
        var name = type.FullName = Qualified(NameOf(Require(json, "name"), mayHaveDots: true), json.Find("namespace")?.AsText() ?? space);
        if (name.Length > NameLengthMax || Kinds.GetValueOrDefault(name, AvroKind.Record) <= AvroKind.String)
            throw new SchemaException($"A type cannot have the name {Excerpt.Of(name)}.");
        if (_named.TryGetValue(name, out var former) && Declared.Contains(former))
            throw new SchemaException($"The type {name} is defined twice.");
        type.Aliases = [.. AliasesOf(json).Select(alias => Qualified(alias, type.Namespace))];
        _named[name] = type;
        Declared.Add(type);
    }

    private AvroField FieldOf(JsonElement json, string space) =>
        new(NameOf(Require(json, "name")), TypeOf(Require(json, "type"), space), json.Find("default"), AliasesOf(json), json);

    private string NameOf(JsonElement json, bool mayHaveDots = false)
    {
        var name = json.AsText() ?? "";
        var last = mayHaveDots ? name[(name.LastIndexOf('.') + 1)..] : name;
        var isValid =
            last.Length > 0
            && name.Length <= NameLengthMax
            && (!_isStrict || (!char.IsDigit(last[0]) && last.All(letter => letter == '_' || char.IsLetterOrDigit(letter))));
        return isValid
            ? name
            : throw new SchemaException($"{json.Shown()} is not a valid name: use letters, digits and _, and do not start with a digit.");
    }

    private string Qualified(string name, string space)
    {
        workBudget.Spend(4L * space.Length);
        return name.Contains('.', StringComparison.Ordinal) || space.Length == 0 ? name.TrimStart('.') : $"{space}.{name}";
    }

    private static string[] AliasesOf(JsonElement json) =>
        json.Find("aliases") is { ValueKind: not JsonValueKind.Null } ? [.. ListOf(json, "aliases").Select(alias => alias.ToString())] : [];

    private static JsonElement Require(JsonElement json, string name) =>
        json.Find(name) ?? throw new SchemaException($"\"{name}\" is missing in {json.Shown()}.");

    private static JsonElement.ArrayEnumerator ListOf(JsonElement json, string name) =>
        Require(json, name) is { ValueKind: JsonValueKind.Array } list
            ? list.EnumerateArray()
            : throw new SchemaException($"\"{name}\" must be an array in {json.Shown()}.");

    private static void RequireDistinct(IEnumerable<string> names, string owner)
    {
        if (names.CountBy(name => name, StringComparer.Ordinal).FirstOrDefault(name => name.Value > 1).Key is { } twice)
            throw new SchemaException($"{owner} has {twice} twice.");
    }
}
