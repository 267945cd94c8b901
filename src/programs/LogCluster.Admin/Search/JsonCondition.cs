using System.Globalization;
using System.Text.Json;
using System.Text.RegularExpressions;

namespace LogCluster.Admin.Search;

/// <summary>
/// A search condition that requires a JSON field to equal a value. The path has names and indexes as in JSONPath (RFC 9535). Where it meets
/// an array without an index, any element may match. Values are compared, not their spelling: <c>1.50</c> is <c>1.5</c>. Immutable.
/// </summary>
public sealed partial class JsonCondition
{
    public const string Help =
        "use a path such as customer.id, items[0].sku, items[*].sku or ['a name.with dots'], then one = and the value.";

    /// <summary>The path segments. Each has a name, an index, or neither to match any element.</summary>
    private readonly (string? Name, int? Index)[] _path;
    private readonly string _text;

    /// <summary>The expected value parsed as JSON; null if it is not valid JSON.</summary>
    private readonly JsonElement? _value;

    private JsonCondition((string?, int?)[] path, string text)
    {
        (_path, _text) = (path, text);
        try
        {
            _value = JsonElement.Parse(text);
        }
        catch (JsonException)
        {
            // It can only match a string.
        }
    }

    /// <summary>
    /// Parses a condition. Returns null for == or a path that <see cref="Help"/> does not describe, such as a filter, because neither would
    /// ever match.
    /// </summary>
    public static JsonCondition? TryParse(string path, string value)
    {
        var steps = path switch
        {
            ['$', '.' or '[', ..] => path[1..],
            ['.' or '[', ..] => path,
            _ => $".{path}",
        };
        var found = Step().Matches(steps);
        return found.Sum(step => step.Length) == steps.Length && !value.StartsWith('=') ? new([.. found.Select(StepOf)], value) : null;
    }

    public bool Matches(JsonElement document) => Matches(document, depth: 0);

    private bool Matches(JsonElement element, int depth)
    {
        var isArray = element.ValueKind == JsonValueKind.Array;
        if (depth == _path.Length && IsWanted(element))
            return true;
        if (depth < _path.Length && _path[depth] is (null, var index))
            return isArray && element.EnumerateArray().Where((_, at) => at == (index ?? at)).Any(item => Matches(item, depth + 1));
        if (isArray)
            return element.EnumerateArray().Where((item, at) => Matches(item, depth) || IsNamedByNumber(item, at)).Any();
        return depth < _path.Length
            && element.ValueKind == JsonValueKind.Object
            && element.TryGetProperty(_path[depth].Name!, out var inner)
            && Matches(inner, depth + 1);

        // Many write items.0.sku.
        bool IsNamedByNumber(JsonElement item, int at) => depth < _path.Length && _path[depth].Name == $"{at}" && Matches(item, depth + 1);
    }

    private bool IsWanted(JsonElement element) =>
        (element.ValueKind == JsonValueKind.String && element.ValueEquals(_text))
        || (_value is { } value && JsonElement.DeepEquals(element, value));

    private static (string?, int?) StepOf(Match step) =>
        (
            step.Groups["name"] is { Success: true } name ? name.Value : null,
            step.Groups["index"] is { Success: true } index ? int.Parse(index.Value, CultureInfo.InvariantCulture) : null
        );

    [GeneratedRegex(
        """\G(\.(?<name>[^.\[\]*?()/|<>!'"]+)(?<! )|\[(\*|(?<index>[0-9]{1,9})|'(?<name>[^']*)'|"(?<name>[^"]*)")?\])""",
        RegexOptions.ExplicitCapture,
        matchTimeoutMilliseconds: 1_000
    )]
    private static partial Regex Step();
}
