using System.Text.Json;
using LogCluster.Core;
using LogCluster.SchemaFormats.Common;

namespace LogCluster.SchemaFormats.Json;

/// <summary>
/// Checks JSON Schema compatibility by proving that the reader accepts every value that the writer does. Without a proof, it reports a
/// conflict. The writer is a conjunction of rules, so ignoring one of its keywords is always safe. Single use.
/// </summary>
internal sealed class JsonInclusion(WorkBudget workBudget)
{
    private const string Loosen = "A reader may only allow more than the writer";
    private const int ComparisonSteps = 200;

    private static readonly JsonKinds[] SingleKinds = [.. Enum.GetValues<JsonKinds>().Where(kind => int.IsPow2((int)kind))];

    /// <summary>The keyword groups that are compared only for equality, each group as a whole.</summary>
    private static readonly string[][] OpaqueKeywords =
    [
        ["not"],
        ["if", "then", "else"],
        ["contains"],
    ];

    private readonly JsonValidator _validator = new(workBudget);
    private readonly Dictionary<JsonRule, int> _numbers = [];

    /// <summary>
    /// The inclusions that are proven or in progress. A failed proof also removes the later entries, which may depend on it.
    /// </summary>
    private readonly OrderedDictionary<string, bool> _assumed = new(StringComparer.Ordinal);

    public Conflict? Compare(JsonRule reader, List<JsonRule> writer, string place)
    {
        using var level = workBudget.Descend();
        workBudget.Spend(ComparisonSteps + place.Length);
        if (reader.IsAnything || writer.Exists(rule => AreSame(reader, rule, [])))
            return null;
        var count = _assumed.Count;
        if (!_assumed.TryAdd(string.Join(',', writer.Distinct().Prepend(reader).Select(NumberOf)), true))
            return null;
        var conflict = First(CasesOf(writer), one => CompareCase(reader, one, place));
        while (conflict is not null && _assumed.Count > count)
            _assumed.RemoveAt(_assumed.Count - 1);
        return conflict;
    }

    private static Conflict? First<T>(IEnumerable<T> items, Func<T, Conflict?> compare) =>
        items.Select(compare).FirstOrDefault(conflict => conflict is not null);

    private static JsonKinds KindsOf(List<JsonRule> rules) => rules.Aggregate(JsonKinds.All, (kinds, rule) => kinds & rule.Kinds);

    private int NumberOf(JsonRule rule) => _numbers.TryGetValue(rule, out var number) ? number : _numbers[rule] = _numbers.Count;

    /// <summary>Expands rules to disjunctive normal form: each valid value satisfies all rules of at least one case.</summary>
    private List<List<JsonRule>> CasesOf(IEnumerable<JsonRule> rules)
    {
        using var level = workBudget.Descend();
        List<List<JsonRule>> cases =
        [
            [],
        ];
        foreach (var rule in rules)
        {
            Multiply([
                [rule],
            ]);
            Multiply(CasesOf(rule.Conjuncts));
            foreach (var choices in new[] { rule["anyOf"], rule["oneOf"] }.Where(choices => choices.Count > 0))
                Multiply([.. choices.Values.SelectMany(choice => CasesOf([choice]))]);
        }

        return cases.FindAll(one => KindsOf(one) != JsonKinds.None);

        void Multiply(List<List<JsonRule>> factor)
        {
            workBudget.Spend(WorkBudget.PartSteps * cases.Sum(one => 1L + one.Count) * factor.Sum(one => 1L + one.Count));
            cases = [.. cases.SelectMany(_ => factor, (left, right) => left.Union(right).ToList())];
        }
    }

    /// <summary>Returns whether a value satisfies all rules, or null if an unsupported pattern was skipped.</summary>
    private bool? Allows(List<JsonRule> rules, JsonElement value)
    {
        var skipped = _validator.SkippedPatterns;
        var isValid = rules.TrueForAll(rule => _validator.FaultOf(rule, value) is null);
        return _validator.SkippedPatterns > skipped ? null : isValid;
    }

    private IEnumerable<JsonElement>? ValuesOf(List<JsonRule> rules) =>
        rules.Find(rule => rule.Values is not null)?.Values!.Values.Where(value => Allows(rules, value) != false);

    private Conflict? CompareCase(JsonRule reader, List<JsonRule> writer, string place) =>
        ValuesOf(writer) is { } values
            ? First(values, value =>
                Allows([reader], value) == true ? null : new(place, $"the reader rejects the writer's value {value.Shown()}", Loosen)
            )
            : First(SingleKinds.Where(kind => KindsOf(writer).HasFlag(kind)), kind => CompareKind(reader, writer, kind, place));

    private Conflict? CompareKind(JsonRule reader, List<JsonRule> writer, JsonKinds kind, string place)
    {
        using var level = workBudget.Descend();
        workBudget.Spend(ComparisonSteps);
        if (!reader.Kinds.HasFlag(kind))
            return new(
                place,
                $"the writer allows the type {JsonRule.WordsOf(kind)}, and the reader does not",
                "Keep the type, or let the reader allow both"
            );
        if (writer.Exists(rule => AreSame(reader, rule, [])))
            return null;
        if (FindStricter(reader, writer, kind) is { } keyword)
            return new(place, $"the reader's \"{keyword}\" is new, stricter or changed", Loosen);
        return First(reader.Conjuncts, part => CompareKind(part, writer, kind, place))
            ?? CompareChoices(reader, "anyOf", writer, kind, place)
            ?? CompareChoices(reader, "oneOf", writer, kind, place)
            ?? kind switch
            {
                JsonKinds.Object => CompareObjects(reader, writer, place),
                JsonKinds.Array => CompareItems(reader, writer, place),
                _ => null,
            };
    }

    private string? FindStricter(JsonRule reader, List<JsonRule> writer, JsonKinds kind)
    {
        var unevaluated = kind == JsonKinds.Object ? "unevaluatedProperties" : "unevaluatedItems";
        return kind switch
        {
            _ when reader.Values is { } values && !(kind == JsonKinds.Null && values.ContainsKey("null")) => "enum",
            JsonKinds.String when reader.Pattern is { } pattern && !writer.Exists(rule => rule.Pattern == pattern) => "pattern",
            JsonKinds.Array when reader.HasUniqueItems && !writer.Exists(rule => rule.HasUniqueItems) => "uniqueItems",
            JsonKinds.Array or JsonKinds.Object when reader.One(unevaluated) is { IsAnything: false } => unevaluated,
            JsonKinds.Integer
            or JsonKinds.Fraction
                when reader.Numbers.TryGetValue("multipleOf", out var factor)
                    && !NumbersOf("multipleOf").Any(own => JsonValidator.IsMultiple(own, factor)) => "multipleOf",
            _ => Array.Find(JsonBound.All, IsStricter)?.Keyword ?? Array.Find(OpaqueKeywords, IsChanged)?[0],
        };

        IEnumerable<double> NumbersOf(string keyword) =>
            writer.Where(rule => rule.Numbers.ContainsKey(keyword)).Select(rule => rule.Numbers[keyword]);

        bool IsStricter(JsonBound bound) =>
            bound.Kinds.HasFlag(kind)
            && reader.Numbers.TryGetValue(bound.Keyword, out var limit)
            && (bound.IsUpper || bound.Kinds == JsonKinds.Number || limit > 0)
            && !JsonBound.All.Any(own =>
                (own.Kinds, own.IsUpper) == (bound.Kinds, bound.IsUpper)
                && NumbersOf(own.Keyword).Any(edge => bound.Allows(edge, limit) || (edge == limit && own.IsExclusive))
            );

        bool IsChanged(string[] group) =>
            reader.Parts.ContainsKey(group[0])
            && !writer.Exists(rule => group.All(keyword => AreSame(reader, rule, keyword, [])) && CountsOf(rule) == CountsOf(reader));

        static (double, double) CountsOf(JsonRule rule) =>
            (rule.Numbers.GetValueOrDefault("minContains", 1), rule.Numbers.GetValueOrDefault("maxContains", -1));
    }

    private Conflict? CompareChoices(JsonRule reader, string keyword, List<JsonRule> writer, JsonKinds kind, string place)
    {
        if (reader[keyword].Count == 0 || writer.Exists(rule => AreSame(reader, rule, keyword, [])))
            return null;
        var near = CandidatesOf(reader, keyword, writer, kind)
            .Where(choice => !AreDisjoint(writer, [choice], kind, looksInside: true))
            .ToList();
        if (near.Count > 1 && keyword == "oneOf")
            return new(
                place,
                "a value of the writer may match several branches of the reader's oneOf",
                "Use anyOf, or give each choice a required property with a const"
            );
        var conflicts = near.ConvertAll(choice => CompareKind(choice, writer, kind, place));
        return conflicts.Contains(null)
            ? null
            : conflicts.FirstOrDefault()
                ?? new(place, $"the reader's {keyword} has no choice for the writer's {JsonRule.WordsOf(kind)}", Loosen);
    }

    /// <summary>Returns the reader's branches, without those that reject every value of the writer's discriminator.</summary>
    private IEnumerable<JsonRule> CandidatesOf(JsonRule reader, string keyword, List<JsonRule> writer, JsonKinds kind)
    {
        if (kind != JsonKinds.Object || reader.ChoicesOf(keyword) is not { Discriminator: { } name } choices)
            return reader[keyword].Values;
        return ValuesOf(RulesOf(writer, name))?.Take(2).ToList() is [var constant] ? choices.Select(constant) : reader[keyword].Values;
    }

    /// <summary>Returns true only if no value of the given JSON kinds can satisfy both sets of rules.</summary>
    private bool AreDisjoint(List<JsonRule> one, List<JsonRule> others, JsonKinds kinds, bool looksInside) =>
        CasesOf(others)
            .TrueForAll(other =>
            {
                List<JsonRule> both = [.. one, .. other];
                return (KindsOf(both) & kinds) == JsonKinds.None
                    || ValuesOf(both)?.Any(value => kinds.HasFlag(JsonRule.KindOf(value))) == false
                    || (
                        looksInside
                        && kinds == JsonKinds.Object
                        && both.SelectMany(rule => rule.Required)
                            .Any(name => AreDisjoint([], RulesOf(both, name), JsonKinds.All, looksInside: false))
                    );
            });

    private List<JsonRule> RulesOf(List<JsonRule> rules, string property) =>
        [.. rules.SelectMany(rule => _validator.RulesOf(rule, property))];

    private Conflict? CompareObjects(JsonRule reader, List<JsonRule> writer, string place)
    {
        workBudget.Spend(WorkBudget.PartSteps * (long)reader.Required.Count * writer.Count);
        if (reader.Required.FirstOrDefault(name => !writer.Exists(rule => rule.Required.Contains(name))) is { } missing)
            return new(
                $"{place}.{missing}",
                "the reader requires this property, and the writer may omit it",
                "Add or remove only optional properties"
            );
        var names = writer.Append(reader).SelectMany(rule => rule["properties"].Keys).Distinct(StringComparer.Ordinal);
        return First(names, name => CompareProperty(reader, writer, name, $"{place}.{name}"))
            ?? First(reader["patternProperties"], pattern => CompareUnnamed(reader, pattern.Key, pattern.Value, writer, place))
            ?? First(reader["additionalProperties"].Values, rest => CompareUnnamed(reader, pattern: null, rest, writer, place))
            ?? CompareParts("propertyNames")
            ?? CompareParts("dependentSchemas")
            ?? CompareParts("dependentRequired");

        Conflict? CompareParts(string keyword) =>
            First(reader[keyword], part =>
                Compare(
                    part.Value,
                    [.. writer.Where(rule => rule[keyword].ContainsKey(part.Key)).Select(rule => rule[keyword][part.Key])],
                    $"{place}({keyword})"
                )
            );
    }

    private Conflict? CompareProperty(JsonRule reader, List<JsonRule> writer, string name, string place)
    {
        var written = RulesOf(writer, name);
        var skipped = _validator.SkippedPatterns;
        var read = _validator.RulesOf(reader, name);
        if (_validator.SkippedPatterns > skipped)
            read.AddRange([.. reader["patternProperties"].Values, .. reader["additionalProperties"].Values]);
        return First(read, rule => Compare(rule, written, place)) switch
        {
            null => null,
            _ when KindsOf(read) == JsonKinds.None => new(
                place,
                "the writer has this property, and the reader forbids it",
                "Keep it in both, or let the reader allow additional properties"
            ),
            _ when written.TrueForAll(rule => rule.IsAnything) => new(
                place,
                "the writer allows any value under this name, and the reader does not",
                "Even an optional property can be added only if the writer has \"additionalProperties\": false"
            ),
            var conflict => conflict,
        };
    }

    /// <summary>
    /// Checks compatibility for properties that neither schema declares by name. It covers the properties that match one reader pattern, or
    /// no pattern.
    /// </summary>
    private Conflict? CompareUnnamed(JsonRule reader, string? pattern, JsonRule read, List<JsonRule> writer, string place)
    {
        var which = pattern is null ? "additional properties" : $"the properties that match {Excerpt.Of(pattern)}";
        return writer.Append(JsonRule.Anything).Any(rule => Candidates(rule).All(written => Compare(read, [written], place) is null))
            ? null
            : new(place, $"the reader allows less than the writer for {which}", Loosen);

        IEnumerable<JsonRule> Candidates(JsonRule rule) =>
            pattern is not null && rule["patternProperties"].TryGetValue(pattern, out var same)
                ? [same]
                : rule["patternProperties"]
                    .Where(own => pattern is not null || !reader["patternProperties"].ContainsKey(own.Key))
                    .Select(own => own.Value)
                    .Append(rule.One("additionalProperties") ?? JsonRule.Anything);
    }

    private Conflict? CompareItems(JsonRule reader, List<JsonRule> writer, string place) =>
        First(Enumerable.Range(0, 1 + writer.Append(reader).Max(rule => rule["prefixItems"].Count)), index =>
            Compare(
                reader.ItemAt(index) ?? JsonRule.Anything,
                [.. writer.Select(rule => rule.ItemAt(index)).OfType<JsonRule>()],
                $"{place}[]"
            )
        );

    private bool AreSame(JsonRule left, JsonRule right, HashSet<(JsonRule, JsonRule)> visited)
    {
        using var level = workBudget.Descend();
        if (!visited.Add((left, right)))
            return true;
        workBudget.Spend(right.Required.Sum(name => 4L + name.Length) + (left.Values?.Keys.Sum(value => 4L + value.Length) ?? 0));
        return OutlineOf(left) == OutlineOf(right)
            && left.Required.SetEquals(right.Required)
            && left.Values?.Keys.All(right.Values!.ContainsKey) != false
            && left.Numbers.All(right.Numbers.Contains)
            && left.Parts.Keys.All(keyword => AreSame(left, right, keyword, visited));

        static (JsonKinds, string?, bool, int?, int, int) OutlineOf(JsonRule rule) =>
            (rule.Kinds, rule.Pattern, rule.HasUniqueItems, rule.Values?.Count, rule.Numbers.Count, rule.Parts.Count);
    }

    private bool AreSame(JsonRule left, JsonRule right, string keyword, HashSet<(JsonRule, JsonRule)> visited) =>
        left[keyword].Count == right[keyword].Count
        && left[keyword].All(part => right[keyword].TryGetValue(part.Key, out var other) && AreSame(part.Value, other, visited));
}
