using System.Text.RegularExpressions;
using LogCluster.Rules.Patterns;

namespace LogCluster.SchemaFormats.Common;

/// <summary>Compiles and caches the ECMA-262 patterns of JSON Schema. Not thread-safe.</summary>
internal sealed partial class PatternCache
{
    /// <summary>The cost of one automaton state: its size in bytes.</summary>
    private const int StateSteps = 100;

    private const int FailureSteps = 200_000;

    /// <summary>The characters of <c>\s</c> in ECMA-262. Other dialects have only ASCII there.</summary>
    private const string Spaces = @"\t-\r\x{FEFF}\p{Z}";

    private readonly Dictionary<string, (BoundedRegex? Regex, long Steps)> _compiled = new(StringComparer.Ordinal);

    /// <summary>The total compilation cost of the cached patterns, which approximates their memory in bytes.</summary>
    public long CostSteps { get; private set; }

    /// <summary>Returns the compiled pattern, or null if it is unsupported, and the cost of compiling it.</summary>
    public (BoundedRegex? Regex, long Steps) Compile(string pattern)
    {
        if (_compiled.TryGetValue(pattern, out var known))
            return known;
        var steps = BoundedRegex.TryParse(Translate(pattern), out var regex, out _)
            ? (long)StateSteps * (regex.StateCount + pattern.Length)
            : FailureSteps;
        CostSteps += steps;
        return _compiled[pattern] = (regex, steps);
    }

    private static string Translate(string pattern)
    {
        var isInClass = false;
        return Token()
            .Replace(pattern, token =>
            {
                isInClass = token.Value == "[" || (isInClass && token.Value is not ("]" or "[^]"));
                return token.Value switch
                {
                    @"\s" => isInClass ? Spaces : $"[{Spaces}]",
                    "[^]" => "(?s:.)",
                    @"\p{Letter}" => @"\p{L}",
                    @"\p{Number}" => @"\p{N}",
                    var other => other,
                };
            });
    }

    [GeneratedRegex(@"\\p\{[A-Za-z]{1,9}\}|\\.|\[\^\]|\[|\]")]
    private static partial Regex Token();
}
