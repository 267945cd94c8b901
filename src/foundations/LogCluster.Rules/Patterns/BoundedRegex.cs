using System.Diagnostics.CodeAnalysis;

namespace LogCluster.Rules.Patterns;

/// <summary>
/// Searches a text for a Perl-style regular expression, as used in RabbitMQ permissions and policies and in JSON Schema. It adds
/// lookarounds, backreferences, atomic groups and possessive quantifiers to the syntax of <see cref="PatternMatcher"/>. The cost is limited
/// in steps rather than time, so every node gets the same result (docs/internals/protocol.md#regular-expressions). Immutable.
/// </summary>
public sealed class BoundedRegex
{
    private readonly PatternState _start;
    private readonly int _captureSlots;

    private BoundedRegex(string pattern)
    {
        var parser = new PatternParser(pattern, isPerl: true);
        _start = parser.Parse()(new());
        (_captureSlots, StateCount) = (parser.CaptureSlots, parser.StateCount);
    }

    /// <summary>The size of the compiled pattern. A state uses about 100 bytes.</summary>
    public int StateCount { get; }

    /// <summary>Compiles a pattern.</summary>
    /// <param name="error">A sentence that says why the pattern is invalid or too large.</param>
    public static bool TryParse(string pattern, [NotNullWhen(true)] out BoundedRegex? regex, [NotNullWhen(false)] out string? error)
    {
        try
        {
            (regex, error) = (new(pattern), null);
            return true;
        }
        catch (FormatException e)
        {
            (regex, error) = (null, e.Message);
            return false;
        }
    }

    /// <summary>Searches for the pattern anywhere in the text.</summary>
    public RegexResult Match(string text, long maxSteps) => Match(text, ref maxSteps);

    /// <summary>Searches for the pattern anywhere in the text, and subtracts the cost from a limit that several searches share.</summary>
    public RegexResult Match(string text, ref long stepsLeft)
    {
        var search = new PatternSearch(text, stepsLeft);
        var isFound = search.Find(_start, _captureSlots);
        stepsLeft = search.StepsLeft;
        return stepsLeft < 0 ? RegexResult.LimitExceeded
            : isFound ? RegexResult.Match
            : RegexResult.NoMatch;
    }
}

/// <summary>The result of a <see cref="BoundedRegex"/> search.</summary>
public enum RegexResult
{
    NoMatch,
    Match,
    LimitExceeded,
}
