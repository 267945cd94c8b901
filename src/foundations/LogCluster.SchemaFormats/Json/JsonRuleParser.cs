using System.Globalization;
using System.Text.Json;
using LogCluster.Core;
using LogCluster.SchemaFormats.Common;

namespace LogCluster.SchemaFormats.Json;

/// <summary>
/// Parses JSON Schema drafts 4 to 2020-12; the default without <c>$schema</c> is draft 7. A <c>$ref</c> resolves only within the supplied
/// documents. Single use.
/// </summary>
/// <param name="isStrict">If false, a <c>$ref</c> without a target allows everything: another registry may have fetched it.</param>
internal sealed class JsonRuleParser(WorkBudget workBudget, bool isStrict)
{
    /// <summary>The work charged per rule, which uses much more memory than its text.</summary>
    private const int RuleSteps = 1_500;

    private static readonly Uri Home = new("https://schema.invalid/a/b/c/root");

    private readonly Dictionary<string, Place> _places = new(StringComparer.Ordinal);
    private readonly Queue<(JsonRule Rule, string Keyword, string Target, Uri Base)> _references = [];
    private readonly Dictionary<string, Dictionary<string, JsonRule>> _dynamicAnchors = new(StringComparer.Ordinal);

    public JsonRule Parse(JsonElement root, List<(string Name, string Text)> imports)
    {
        foreach (var (name, text) in imports)
            _places[name] = ReadDocument(JsonForms.ParseSchema(text), new(Home, name));
        var rule = ReadDocument(root, Home).Rule!;
        while (_references.TryDequeue(out var reference))
        {
            if (Find(reference.Target, reference.Base) is { } target)
                Link(reference.Rule, reference.Keyword, reference.Target, Read(target));
            else if (isStrict && !reference.Target.Contains("://json-schema.org/", StringComparison.Ordinal))
                throw new SchemaException(
                    $"The $ref {Excerpt.Of(reference.Target)} has no target. Nothing is fetched: add a reference with that name."
                );
        }

        return rule;
    }

    private static void Link(JsonRule rule, string keyword, string address, JsonRule target)
    {
        rule.Add("$ref", keyword, target);
        if (keyword != "$ref" && address.Split('#', 2) is [_, var anchor] && target.DynamicAnchors?.GetValueOrDefault(anchor) == target)
            rule.DynamicReference = (anchor, target);
    }

    private Place ReadDocument(JsonElement json, Uri address)
    {
        var isModern = json.Find("$schema")?.AsText()?.Contains("/draft/20", StringComparison.Ordinal) == true;
        var place = _places[address.AbsoluteUri] = new(json, address, isModern);
        Read(place);
        return place;
    }

    private Uri Resolve(Uri origin, string address)
    {
        workBudget.Spend(4L * (origin.OriginalString.Length + address.Length));
        return address.Length == 0 ? origin : new(origin, address);
    }

    private Place? Find(string target, Uri origin)
    {
        var parts = target.Split('#', 2);
        var fragment = parts is [_, var escaped] ? Uri.UnescapeDataString(escaped) : "";
        var place = _places.GetValueOrDefault(Resolve(origin, parts[0]).AbsoluteUri) ?? _places.GetValueOrDefault(parts[0]);
        if (fragment is [not '/', ..])
            return _places.GetValueOrDefault($"{place?.Base.AbsoluteUri}#{fragment}");
        foreach (var step in fragment.Split('/').Skip(1))
            place = place?.Children.GetValueOrDefault(
                step.Replace("~1", "/", StringComparison.Ordinal).Replace("~0", "~", StringComparison.Ordinal)
            );
        return place ?? _places.GetValueOrDefault(target);
    }

    private JsonRule Read(Place place)
    {
        if (place.Rule is { } known)
            return known;
        using var level = workBudget.Descend();
        workBudget.Spend(RuleSteps);
        var rule = place.Rule = new() { Kinds = place.Json.ValueKind == JsonValueKind.False ? JsonKinds.None : JsonKinds.All };
        if (place.Json.ValueKind is JsonValueKind.True or JsonValueKind.False)
            return rule;
        if (place.Json.ValueKind != JsonValueKind.Object)
            throw new SchemaException($"Expected a schema, but found {place.Json.Shown()}.");
        // The older drafts ignore all that stands beside a reference.
        var isOnlyReference = !place.IsModern && place.Json.Find("$ref") is not null;
        Name(place);
        if (place.IsModern)
            AddDynamicAnchors(place, rule);
        foreach (var (keyword, child) in place.Children)
        {
            if (!isOnlyReference || keyword is "$ref" or "definitions" or "$defs")
                ReadKeyword(rule, keyword, child, place);
        }

        // Without subschemas for the same value, these two mean the same.
        if (
            rule.One("unevaluatedProperties") is { } rest
            && (place.Json.Find("$ref") ?? place.Json.Find("$dynamicRef") ?? place.Json.Find("$recursiveRef")) is null
            && rule.Parts.Keys.All(keyword => keyword.EndsWith("roperties", StringComparison.Ordinal))
        )
        {
            rule.Add("additionalProperties", "", rule.One("additionalProperties") ?? rest);
            rule.Parts.Remove("unevaluatedProperties");
        }

        return rule;
    }

    private void Name(Place place)
    {
        var id = (place.Json.Find("$id") ?? place.Json.Find("id"))?.AsText()?.Split('#', 2);
        if (id is [{ Length: > 0 } address, ..])
        {
            place.Base = Resolve(place.Base, address);
            _places[place.Base.AbsoluteUri] = place;
        }

        if ((place.Json.Find("$anchor")?.AsText() ?? id?.ElementAtOrDefault(1)) is { } anchor)
            _places[$"{Resolve(place.Base, "").AbsoluteUri}#{anchor}"] = place;
    }

    private void AddDynamicAnchors(Place place, JsonRule rule)
    {
        var resource = Resolve(place.Base, "").AbsoluteUri;
        if (!_dynamicAnchors.TryGetValue(resource, out var anchors))
            _dynamicAnchors[resource] = anchors = new(StringComparer.Ordinal);
        rule.DynamicAnchors = anchors;
        if (place.Json.Find("$recursiveAnchor")?.ValueKind == JsonValueKind.True)
            anchors.TryAdd("", rule);
        if (place.Json.Find("$dynamicAnchor")?.AsText() is { } anchor)
            (anchors[anchor], _places[$"{resource}#{anchor}"]) = (rule, place);
    }

    private void ReadKeyword(JsonRule rule, string keyword, Place value, Place parent)
    {
        var json = value.Json;
        switch (keyword)
        {
            case "unevaluatedProperties"
            or "unevaluatedItems"
            or "prefixItems"
            or "dependentSchemas"
            or "dependentRequired"
            or "minContains"
            or "maxContains" when !parent.IsModern:
            case "exclusiveMinimum" or "exclusiveMaximum" or "required" when json.ValueKind is JsonValueKind.True or JsonValueKind.False:
                break;
            case "$ref" or "$dynamicRef" or "$recursiveRef":
                _references.Enqueue((rule, keyword, Expect(JsonValueKind.String).GetString()!, parent.Base));
                break;
            case "type":
                rule.Kinds =
                    json.ValueKind == JsonValueKind.Array
                        ? json.EnumerateArray().Aggregate(JsonKinds.None, (all, one) => all | KindsOf(one))
                        : KindsOf(json);
                break;
            case "enum" or "const":
                JsonElement[] values = keyword == "const" ? [json] : [.. Expect(JsonValueKind.Array).EnumerateArray()];
                rule.Values = values
                    .Select(one => (Key: one.Identity(), one))
                    .DistinctBy(one => one.Key, StringComparer.Ordinal)
                    .Where(one => rule.Values?.ContainsKey(one.Key) != false)
                    .ToDictionary(StringComparer.Ordinal);
                break;
            case "required":
                rule.Required.UnionWith(Expect(JsonValueKind.Array).EnumerateArray().Select(name => name.ToString()));
                break;
            case "pattern":
                rule.Pattern = Expect(JsonValueKind.String).GetString();
                break;
            case "uniqueItems":
                rule.HasUniqueItems = json.ValueKind == JsonValueKind.True;
                break;
            case "minimum" or "maximum" when parent.Json.Find($"exclusiveM{keyword[1..]}")?.ValueKind == JsonValueKind.True:
                rule.Numbers[$"exclusiveM{keyword[1..]}"] = Expect(JsonValueKind.Number).GetDouble();
                break;
            case "multipleOf" or "minContains" or "maxContains":
            case var _ when Array.Exists(JsonBound.All, bound => bound.Keyword == keyword):
                rule.Numbers[keyword] = Expect(JsonValueKind.Number).GetDouble();
                break;
            case "items" when json.ValueKind == JsonValueKind.Array:
                AddAll("prefixItems", JsonValueKind.Array);
                break;
            case "additionalItems" when parent.Json.Find("items")?.ValueKind == JsonValueKind.Array:
                rule.Add("items", "", Read(value));
                break;
            case "items"
            or "additionalProperties"
            or "propertyNames"
            or "contains"
            or "not"
            or "if"
            or "then"
            or "else"
            or "unevaluatedProperties"
            or "unevaluatedItems":
                rule.Add(keyword, "", Read(value));
                break;
            case "allOf" or "anyOf" or "oneOf" or "prefixItems":
                AddAll(keyword, JsonValueKind.Array);
                break;
            case "properties" or "patternProperties":
                AddAll(keyword, JsonValueKind.Object);
                break;
            case "dependencies" or "dependentSchemas" or "dependentRequired":
                foreach (var (name, child) in value.Children)
                    rule.Add(keyword == "dependentRequired" ? keyword : "dependentSchemas", name, DependencyOf(child));
                break;
            case "definitions" or "$defs":
                foreach (var child in value.Children.Values)
                    Read(child);
                break;
        }

        JsonElement Expect(JsonValueKind kind) =>
            json.ValueKind == kind ? json : throw new SchemaException($"\"{keyword}\" cannot be {json.Shown()}.");

        void AddAll(string under, JsonValueKind kind)
        {
            Expect(kind);
            foreach (var (name, child) in value.Children)
                rule.Add(under, name, Read(child));
        }
    }

    private JsonRule DependencyOf(Place place)
    {
        if (place.Json.ValueKind != JsonValueKind.Array)
            return Read(place);
        workBudget.Spend(RuleSteps);
        var rule = new JsonRule();
        rule.Required.UnionWith(place.Json.EnumerateArray().Select(name => name.ToString()));
        return rule;
    }

    private static JsonKinds KindsOf(JsonElement type) =>
        type.AsText() is ("null" or "boolean" or "integer" or "number" or "string" or "array" or "object") and var word
            ? Enum.Parse<JsonKinds>(word, ignoreCase: true)
            : throw new SchemaException($"{type.Shown()} is not a JSON Schema type.");

    /// <summary>A value in a document that a JSON pointer can address.</summary>
    private sealed class Place(JsonElement json, Uri origin, bool isModern)
    {
        public JsonElement Json => json;

        public bool IsModern => isModern;

        public Uri Base { get; set; } = origin;

        public JsonRule? Rule { get; set; }

        public Dictionary<string, Place> Children =>
            field ??= Members.ToDictionary(one => one.Key, one => new Place(one.Value, Base, isModern), StringComparer.Ordinal);

        private IEnumerable<KeyValuePair<string, JsonElement>> Members =>
            json.ValueKind switch
            {
                JsonValueKind.Object => json.Members(),
                JsonValueKind.Array => json.EnumerateArray()
                    .Select((item, at) => KeyValuePair.Create(at.ToString(CultureInfo.InvariantCulture), item)),
                _ => [],
            };
    }
}
