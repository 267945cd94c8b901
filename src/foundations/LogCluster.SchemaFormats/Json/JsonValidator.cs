using System.Globalization;
using System.Text.Json;
using LogCluster.Core;
using LogCluster.SchemaFormats.Common;

namespace LogCluster.SchemaFormats.Json;

/// <summary>Validates JSON values against rules, within a work budget. <c>format</c> is only an annotation. Not thread-safe.</summary>
internal sealed class JsonValidator(WorkBudget workBudget)
{
    /// <summary>The dynamic anchors of the schema resources being evaluated, outermost first.</summary>
    private readonly List<Dictionary<string, JsonRule>> _dynamicScope = [];

    /// <summary>How often validation has skipped an unsupported pattern. Such a pattern never causes a rejection.</summary>
    public int SkippedPatterns { get; private set; }

    public static bool IsMultiple(double value, double factor) =>
        Math.Abs(value) < 1e28 && factor is > 1e-12 and < 1e15 && (Math.Abs(value) < 1e15 || factor < 1)
            ? ToDecimal(value) % ToDecimal(factor) == 0
            : double.IsInteger(value / factor) || value % factor == 0;

    /// <summary>
    /// Rounds to the 15 digits that a double always preserves. A cast would keep the binary error of a number such as 0.0001.
    /// </summary>
    private static decimal ToDecimal(double number) =>
        decimal.Parse(number.ToString("G15", CultureInfo.InvariantCulture), NumberStyles.Float, CultureInfo.InvariantCulture);

    /// <summary>Validates a value. Returns the path and the first error, or null if it is valid.</summary>
    /// <param name="evaluated">Receives the evaluated property names or array indexes, if the value is valid.</param>
    public string? FaultOf(JsonRule rule, JsonElement value, HashSet<string>? evaluated = null)
    {
        using var level = workBudget.Descend();
        var isContainer = value.ValueKind is JsonValueKind.Object or JsonValueKind.Array;
        workBudget.Spend(
            rule.Values is not null || rule.HasUniqueItems ? 8L * value.SizeBytes()
            : isContainer ? 0
            : value.SizeBytes()
        );
        var kind = JsonRule.KindOf(value);
        if (!rule.Kinds.HasFlag(kind))
            return rule.Kinds == JsonKinds.None ? " is not allowed" : $" must be of the type {JsonRule.WordsOf(rule.Kinds)}";
        if (rule.Values?.ContainsKey(value.Identity()) == false)
            return $" is {value.Shown()}, which is none of the allowed values";
        var rest = isContainer ? rule.One(kind == JsonKinds.Object ? "unevaluatedProperties" : "unevaluatedItems") : null;
        var seen = rest is null && evaluated is null ? null : new HashSet<string>(StringComparer.Ordinal);
        var scopeDepth = _dynamicScope.Count;
        if (rule.DynamicAnchors is { Count: > 0 } anchors)
            _dynamicScope.Add(anchors);
        var fault = FaultOfNumbers(rule, value, kind)
            ?? FaultOfCombinations(rule, value, seen)
            ?? kind switch
            {
                JsonKinds.Object => FaultOfObject(rule, value, rest, seen),
                JsonKinds.Array => FaultOfArray(rule, value, rest, seen),
                JsonKinds.String when rule.Pattern is { } pattern && Matches(pattern, value.GetString()!) == false =>
                    $" does not match {Excerpt.Of(pattern)}",
                _ => null,
            };
        _dynamicScope.RemoveRange(scopeDepth, _dynamicScope.Count - scopeDepth);
        workBudget.Spend(WorkBudget.PartSteps * (seen?.Count ?? 0));
        if (fault is null)
            evaluated?.UnionWith(seen!);
        return fault;
    }

    /// <summary>Returns the subschemas of a rule that apply to a property.</summary>
    public List<JsonRule> RulesOf(JsonRule rule, string property)
    {
        workBudget.Spend(WorkBudget.PartSteps + property.Length);
        List<JsonRule> rules = rule["properties"].TryGetValue(property, out var named) ? [named] : [];
        foreach (var (pattern, part) in rule["patternProperties"])
        {
            if (Matches(pattern, property) is not false and var isMatch)
                rules.Add(isMatch is null ? JsonRule.Anything : part);
        }

        return rules is [] && rule.One("additionalProperties") is { } other ? [other] : rules;
    }

    private static string? FaultOfNumbers(JsonRule rule, JsonElement value, JsonKinds kind)
    {
        if (rule.Numbers.Count == 0 || kind is JsonKinds.Null or JsonKinds.Boolean)
            return null;
        var measure = kind switch
        {
            JsonKinds.String => value.GetString()!.Count(letter => !char.IsLowSurrogate(letter)),
            JsonKinds.Array => value.GetArrayLength(),
            JsonKinds.Object => value.GetPropertyCount(),
            _ => value.GetDouble(),
        };
        foreach (var bound in JsonBound.All)
        {
            if (bound.Kinds.HasFlag(kind) && rule.Numbers.TryGetValue(bound.Keyword, out var limit) && !bound.Allows(measure, limit))
                return $" is beyond its {bound.Keyword} of {limit}";
        }

        return JsonKinds.Number.HasFlag(kind) && rule.Numbers.TryGetValue("multipleOf", out var factor) && !IsMultiple(measure, factor)
            ? $" is not a multiple of {factor}"
            : null;
    }

    private string? FaultOfCombinations(JsonRule rule, JsonElement value, HashSet<string>? seen)
    {
        if (rule.Parts.Count == 0)
            return null;
        if (FaultOfAll(ConjunctsOf(rule), value, seen) is { } fault)
            return fault;
        if (rule["anyOf"].Count > 0 && Evaluate("anyOf").TrueForAll(fits => fits == false))
            return " matches no branch of anyOf";
        if (rule["oneOf"].Count > 0 && Evaluate("oneOf") is var results)
        {
            var count = results.Count(fits => fits == true);
            if (count > 1 || results.TrueForAll(fits => fits == false))
                return $" matches {count} branches of oneOf";
        }

        if (rule.One("not") is { } forbidden && Fits(forbidden, value) == true)
            return " matches the schema under \"not\"";
        if (rule.One("if") is not { } condition)
            return null;
        if (Fits(condition, value, seen) is { } holds)
            return FaultOfAll(rule[holds ? "then" : "else"].Values, value, seen);
        var (ofThen, ofElse) = (FaultOfAll(rule["then"].Values, value, seen), FaultOfAll(rule["else"].Values, value, seen));
        return ofElse is null ? null : ofThen;

        List<bool?> Evaluate(string keyword) => [.. CandidatesOf(rule, keyword, value).Select(choice => Fits(choice, value, seen))];
    }

    /// <summary>Returns the branches of an <c>anyOf</c> or <c>oneOf</c> that a value may match.</summary>
    private IEnumerable<JsonRule> CandidatesOf(JsonRule rule, string keyword, JsonElement value)
    {
        if (rule[keyword].Count < JsonChoices.BranchesMin)
            return rule[keyword].Values;
        var (choices, constant) = (rule.ChoicesOf(keyword), value);
        if (
            choices.Discriminator is { } name
            && (value.ValueKind != JsonValueKind.Object || !value.Members().TryGetValue(name, out constant))
        )
            return rule[keyword].Values;
        workBudget.Spend(value.SizeBytes() + (8L * constant.SizeBytes()));
        return choices.Select(constant);
    }

    private IEnumerable<JsonRule> ConjunctsOf(JsonRule rule)
    {
        if (rule.DynamicReference is not var (anchor, target))
            return rule.Conjuncts;
        workBudget.Spend((1L + anchor.Length) * _dynamicScope.Count);
        var outermost = _dynamicScope.Find(anchors => anchors.ContainsKey(anchor))?[anchor] ?? target;
        return rule.Conjuncts.Select(part => part == target ? outermost : part);
    }

    /// <summary>Returns whether a value is valid, or null if that depends on an unsupported pattern.</summary>
    private bool? Fits(JsonRule rule, JsonElement value, HashSet<string>? seen = null)
    {
        var skipped = SkippedPatterns;
        return FaultOf(rule, value, seen) is not null ? false
            : SkippedPatterns == skipped ? true
            : null;
    }

    private string? FaultOfAll(IEnumerable<JsonRule> rules, JsonElement value, HashSet<string>? seen = null) =>
        rules.Select(rule => FaultOf(rule, value, seen)).FirstOrDefault(fault => fault is not null);

    private string? FaultOfObject(JsonRule rule, JsonElement value, JsonRule? rest, HashSet<string>? seen)
    {
        var members = value.Members();
        workBudget.Spend((WorkBudget.PartSteps * (long)value.GetPropertyCount()) + (value.SizeBytes() / 8));
        foreach (var name in rule.Required)
        {
            workBudget.Spend(1 + name.Length);
            if (!members.ContainsKey(name))
                return $".{Excerpt.Of(name)} is missing";
        }

        foreach (var (name, dependent) in rule["dependentSchemas"].Concat(rule["dependentRequired"]))
        {
            workBudget.Spend(1 + name.Length);
            if (members.ContainsKey(name) && FaultOf(dependent, value, seen) is { } fault)
                return fault;
        }

        foreach (var (name, member) in members)
        {
            if (
                rule.One("propertyNames") is { } names
                && FaultOf(names, JsonForms.Parse(JsonForms.Write(json => json.WriteStringValue(name)))) is not null
            )
                return $".{Excerpt.Of(name)} has a name that is not allowed";
            var rules = RulesOf(rule, name);
            if (rules is [] && rest is not null && !seen!.Contains(name))
                rules = [rest];
            if (FaultOfAll(rules, member) is { } fault)
                return $".{Excerpt.Of(name)}{fault}";
            if (rules.Count > 0)
                seen?.Add(name);
        }

        return null;
    }

    private string? FaultOfArray(JsonRule rule, JsonElement value, JsonRule? rest, HashSet<string>? seen)
    {
        workBudget.Spend(WorkBudget.PartSteps * (long)value.GetArrayLength());
        if (
            rule.HasUniqueItems
            && value.EnumerateArray().DistinctBy(JsonForms.Identity, StringComparer.Ordinal).Count() < value.GetArrayLength()
        )
            return " has an item twice";
        var (wanted, count, certain) = (rule.One("contains"), 0, 0);
        foreach (var (index, item) in value.EnumerateArray().Index())
        {
            var fits = wanted is null ? false : Fits(wanted, item);
            var isWanted = fits != false;
            certain += fits == true ? 1 : 0;
            count += isWanted ? 1 : 0;
            var part = rule.ItemAt(index) ?? (isWanted || seen?.Contains($"{index}") == true ? null : rest);
            if (part is not null && FaultOf(part, item) is { } fault)
                return $"[{index}]{fault}";
            if (isWanted || part is not null)
                seen?.Add($"{index}");
        }

        return
            wanted is not null
            && (count < rule.Numbers.GetValueOrDefault("minContains", 1) || certain > rule.Numbers.GetValueOrDefault("maxContains", count))
            ? $" has {count} items that match \"contains\""
            : null;
    }

    private bool? Matches(string pattern, string text)
    {
        var isMatch = workBudget.Matches(pattern, text);
        SkippedPatterns += isMatch is null ? 1 : 0;
        return isMatch;
    }
}
