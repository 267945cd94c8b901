using System.Text.Json;
using System.Text.RegularExpressions;
using LogCluster.Core;
using LogCluster.Rules.Patterns;
using LogCluster.SchemaFormats.Common;

namespace LogCluster.SchemaFormats.Json;

/// <summary>Validates JSON values against rules, within a work budget. <c>format</c> is only an annotation. Not thread-safe.</summary>
internal sealed partial class JsonValidator(WorkBudget workBudget)
{
    /// <summary>The minimum work charged for compiling a pattern. Repetition can expand a short pattern into a large automaton.</summary>
    private const int CompilationSteps = 200_000;

    /// <summary>Whether validation skipped a pattern that RE2 does not support, such as a lookahead.</summary>
    public bool HasSkippedPattern { get; set; }

    public static bool IsMultiple(double value, double factor) =>
        Math.Abs(value) < 1e15 && factor is > 1e-12 and < 1e15 ? (decimal)value % (decimal)factor == 0 : double.IsInteger(value / factor);

    /// <summary>Validates a value. Returns the path and the first error, or null if it is valid.</summary>
    /// <param name="evaluated">Gets the properties or positions that the rule has looked at, if the value is valid.</param>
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
            ? $" is no multiple of {factor}"
            : null;
    }

    private string? FaultOfCombinations(JsonRule rule, JsonElement value, HashSet<string>? seen)
    {
        if (rule.Parts.Count == 0)
            return null;
        if (FaultOfAll(rule.Conjuncts, value, seen) is { } fault)
            return fault;
        if (rule["anyOf"].Count > 0 && CountValid("anyOf") == 0)
            return " fits no choice of anyOf";
        if (rule["oneOf"].Count > 0 && CountValid("oneOf") is not 1 and var count)
            return $" fits {count} choices of oneOf";
        if (rule.One("not") is { } forbidden && FaultOf(forbidden, value) is null)
            return " fits the schema under \"not\"";
        return rule.One("if") is { } condition
            ? FaultOfAll(rule[FaultOf(condition, value, seen) is null ? "then" : "else"].Values, value, seen)
            : null;

        int CountValid(string keyword) => rule[keyword].Values.Count(choice => FaultOf(choice, value, seen) is null);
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
        var (wanted, count) = (rule.One("contains"), 0);
        foreach (var (index, item) in value.EnumerateArray().Index())
        {
            var isWanted = wanted is not null && FaultOf(wanted, item) is null;
            count += isWanted ? 1 : 0;
            var part = rule.ItemAt(index) ?? (isWanted || seen?.Contains($"{index}") == true ? null : rest);
            if (part is not null && FaultOf(part, item) is { } fault)
                return $"[{index}]{fault}";
            if (isWanted || part is not null)
                seen?.Add($"{index}");
        }

        return
            wanted is not null
            && (count < rule.Numbers.GetValueOrDefault("minContains", 1) || count > rule.Numbers.GetValueOrDefault("maxContains", count))
            ? $" has {count} items that fit \"contains\""
            : null;
    }

    private bool? Matches(string pattern, string text)
    {
        workBudget.Spend(1 + pattern.Length);
        if (!workBudget.Patterns.TryGetValue(pattern, out var matcher))
        {
            // The effort keeps each automaton, so it pays for that memory.
            var allocatedBytes = GC.GetAllocatedBytesForCurrentThread();
            workBudget.Patterns[pattern] = matcher = Compile(pattern);
            workBudget.Spend(Math.Max(0, GC.GetAllocatedBytesForCurrentThread() - allocatedBytes - CompilationSteps));
        }

        if (matcher is null)
        {
            HasSkippedPattern = true;
            return null;
        }

        // A matcher that runs out has then spent more than the effort has.
        var steps = matcher.StepsLeft = workBudget.StepsLeft + 1;
        var isMatch = matcher.Matches(text);
        workBudget.Spend(steps - matcher.StepsLeft);
        return isMatch;
    }

    private PatternMatcher? Compile(string pattern)
    {
        workBudget.Spend(CompilationSteps);
        try
        {
            var translated = Escape().Replace(pattern, escape => escape.Length == 2 ? escape.Value : $"\\x{{{escape.Value[2..]}}}");
            return new($"(?s:.*)(?:{translated})(?s:.*)", stepsMax: 0);
        }
        catch (FormatException)
        {
            return null;
        }
    }

    [GeneratedRegex(@"\\u[0-9a-fA-F]{4}|\\\\")]
    private static partial Regex Escape();
}
