using System.Text.Json;

namespace LogCluster.SchemaFormats.Json;

/// <summary>
/// A JSON Schema or subschema, normalized to draft 2020-12 keywords and without annotations. References may form cycles. Only the parser
/// mutates it.
/// </summary>
internal sealed class JsonRule
{
    private static readonly OrderedDictionary<string, JsonRule> NoParts = new(StringComparer.Ordinal);

    private JsonChoices? _anyOf;
    private JsonChoices? _oneOf;

    public static JsonRule Anything { get; } = new();

    public JsonKinds Kinds { get; set; } = JsonKinds.All;

    /// <summary>The <c>enum</c> or <c>const</c> values, keyed by canonical string; null if neither keyword is present.</summary>
    public Dictionary<string, JsonElement>? Values { get; set; }

    /// <summary>The keywords whose value is a number.</summary>
    public Dictionary<string, double> Numbers { get; } = new(StringComparer.Ordinal);

    public HashSet<string> Required { get; } = new(StringComparer.Ordinal);

    public string? Pattern { get; set; }

    public bool HasUniqueItems { get; set; }

    /// <summary>The dynamic anchors of the schema resource that contains this rule. A recursive anchor has an empty name.</summary>
    public Dictionary<string, JsonRule>? DynamicAnchors { get; set; }

    /// <summary>The anchor of a <c>$dynamicRef</c> or <c>$recursiveRef</c>, and the target that an outer resource may override.</summary>
    public (string Anchor, JsonRule Target)? DynamicReference { get; set; }

    /// <summary>
    /// The subschemas by keyword. The inner key is empty for a single subschema, an index for a list, and a name for a map.
    /// </summary>
    public Dictionary<string, OrderedDictionary<string, JsonRule>> Parts { get; } = new(StringComparer.Ordinal);

    /// <summary>The subschemas that must all hold for the same value.</summary>
    public IEnumerable<JsonRule> Conjuncts => this["$ref"].Values.Concat(this["allOf"].Values);

    public bool IsAnything =>
        this
            is {
                Kinds: JsonKinds.All,
                Values: null,
                Numbers.Count: 0,
                Required.Count: 0,
                Pattern: null,
                HasUniqueItems: false,
                Parts.Count: 0
            };

    public OrderedDictionary<string, JsonRule> this[string keyword] => Parts.GetValueOrDefault(keyword, NoParts);

    public static JsonKinds KindOf(JsonElement value) =>
        value.ValueKind switch
        {
            JsonValueKind.Null => JsonKinds.Null,
            JsonValueKind.String => JsonKinds.String,
            JsonValueKind.Array => JsonKinds.Array,
            JsonValueKind.Object => JsonKinds.Object,
            JsonValueKind.Number => double.IsInteger(value.GetDouble()) ? JsonKinds.Integer : JsonKinds.Fraction,
            _ => JsonKinds.Boolean,
        };

    public static string WordsOf(JsonKinds kinds) => kinds.ToString().ToLowerInvariant().Replace(",", " or", StringComparison.Ordinal);

    public JsonRule? One(string keyword) => this[keyword].TryGetValue("", out var part) ? part : null;

    /// <summary>Returns the index of a non-empty <c>anyOf</c> or <c>oneOf</c>. Call it only after parsing.</summary>
    public JsonChoices ChoicesOf(string keyword) =>
        keyword == "oneOf" ? _oneOf ??= new(this[keyword].Values) : _anyOf ??= new(this[keyword].Values);

    public JsonRule? ItemAt(int index) => index < this["prefixItems"].Count ? this["prefixItems"].GetAt(index).Value : One("items");

    public void Add(string keyword, string name, JsonRule part)
    {
        if (!Parts.TryGetValue(keyword, out var parts))
            Parts[keyword] = parts = new(StringComparer.Ordinal);
        parts[name] = part;
    }
}

[Flags]
internal enum JsonKinds
{
    None = 0,
    Null = 1,
    Boolean = 2,
    Integer = 4,
    Fraction = 8,
    Number = Integer | Fraction,
    String = 16,
    Array = 32,
    Object = 64,
    All = Null | Boolean | Number | String | Array | Object,
}

/// <summary>A keyword that limits a number, or the size of a value.</summary>
internal sealed record JsonBound(string Keyword, JsonKinds Kinds, bool IsUpper, bool IsExclusive = false)
{
    public static JsonBound[] All { get; } =
    [
        new("minimum", JsonKinds.Number, IsUpper: false),
        new("maximum", JsonKinds.Number, IsUpper: true),
        new("exclusiveMinimum", JsonKinds.Number, IsUpper: false, IsExclusive: true),
        new("exclusiveMaximum", JsonKinds.Number, IsUpper: true, IsExclusive: true),
        new("minLength", JsonKinds.String, IsUpper: false),
        new("maxLength", JsonKinds.String, IsUpper: true),
        new("minItems", JsonKinds.Array, IsUpper: false),
        new("maxItems", JsonKinds.Array, IsUpper: true),
        new("minProperties", JsonKinds.Object, IsUpper: false),
        new("maxProperties", JsonKinds.Object, IsUpper: true),
    ];

    public bool Allows(double measure, double limit) => measure == limit ? !IsExclusive : (measure < limit) == IsUpper;
}
