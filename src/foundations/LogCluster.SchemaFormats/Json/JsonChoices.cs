using System.Text.Json;
using LogCluster.SchemaFormats.Common;

namespace LogCluster.SchemaFormats.Json;

/// <summary>
/// An index of the branches of an <c>anyOf</c> or <c>oneOf</c>, which finds the branches that a value can match. Branches are indexed by
/// their constants: either those of the whole value, or those of a discriminator, which is a required property. Immutable.
/// </summary>
internal sealed class JsonChoices
{
    /// <summary>The number of branches from which an index is faster than trying each branch.</summary>
    public const int BranchesMin = 8;

    private readonly ILookup<string, JsonRule> _byConstant;
    private readonly List<JsonRule> _unindexed;

    public JsonChoices(IReadOnlyList<JsonRule> branches)
    {
        var first = Resolve(branches[0]);
        Discriminator = first.Required.Order(StringComparer.Ordinal).FirstOrDefault(name => ConstantsOf(first, name) is not null);
        _unindexed = [.. branches.Where(branch => ConstantsOf(branch, Discriminator) is null)];
        _byConstant = branches
            .SelectMany(branch => ConstantsOf(branch, Discriminator)?.Keys.AsEnumerable() ?? [], (branch, constant) => (branch, constant))
            .ToLookup(one => one.constant, one => one.branch, StringComparer.Ordinal);
    }

    /// <summary>The property whose value selects a branch; null if the whole value does.</summary>
    public string? Discriminator { get; }

    /// <summary>
    /// Returns the branches that may accept a value with this discriminator, or this whole value. All other branches reject it.
    /// </summary>
    public IEnumerable<JsonRule> Select(JsonElement constant) => _byConstant[constant.Identity()].Concat(_unindexed);

    /// <summary>Follows one static reference, unless the rule has constants of its own.</summary>
    private static JsonRule Resolve(JsonRule rule) =>
        rule is { Values: null, Required.Count: 0, DynamicReference: null } && rule["$ref"].Count == 1 ? rule["$ref"].GetAt(0).Value : rule;

    private static Dictionary<string, JsonElement>? ConstantsOf(JsonRule branch, string? property)
    {
        var rule = Resolve(branch);
        if (property is null)
            return rule.Values;
        return rule.Required.Contains(property) && rule["properties"].TryGetValue(property, out var part) ? part.Values : null;
    }
}
