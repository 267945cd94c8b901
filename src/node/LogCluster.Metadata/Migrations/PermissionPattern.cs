using System.Text.RegularExpressions;

namespace LogCluster.Metadata.Migrations;

/// <summary>
/// Converts between a RabbitMQ permission pattern and the names and prefixes that release 0.10.0 stored for it. RabbitMQ searches for a
/// pattern anywhere in a name, so only a pattern that is anchored at the start has such a form.
/// </summary>
internal sealed class PermissionPattern
{
    private const int LengthMax = 2_000;
    private const int AlternativesMax = 100;

    // These stand for ^, $ and .* in an alternative. A pattern has no control characters of its own.
    private const char Start = '\u0001';
    private const char End = '\u0002';
    private const char Anything = '\u0003';

    private readonly string _text;
    private int _at;

    private PermissionPattern(string text) => _text = text;

    private FormatException Refusal => new($"The pattern '{_text}' is not a list of anchored names and prefixes.");

    /// <summary>Returns whether a pattern matches exactly these names and prefixes.</summary>
    public static bool IsEquivalent(string text, IReadOnlySet<NameRange> ranges)
    {
        try
        {
            return ranges.SetEquals(Parse(text));
        }
        catch (FormatException)
        {
            return false;
        }
    }

    /// <summary>Returns a pattern that matches exactly these names and prefixes.</summary>
    public static string TextOf(IReadOnlySet<NameRange> ranges) =>
        ranges.Contains(NameRange.All) ? ".*"
        : ranges.Count == 0 ? "^$"
        : string.Join(
            '|',
            ranges.Select(range => $"^{Regex.Escape(range.Text)}{(range.IsPrefix ? ".*" : "$")}").Order(StringComparer.Ordinal)
        );

    /// <summary>Throws <see cref="FormatException"/> for a pattern without such a form.</summary>
    private static HashSet<NameRange> Parse(string text)
    {
        if (text.Length > LengthMax || text.Any(char.IsControl))
            throw new FormatException($"A pattern has at most {LengthMax} characters, and no control characters.");
        // No queue or exchange has an empty name.
        var pattern = new PermissionPattern(
            text switch
            {
                "" => "^$",
                ".+" or "^.+" or "^.+$" => ".*",
                _ => text,
            }
        );
        var alternatives = pattern.ReadAlternatives();
        return pattern._at == pattern._text.Length
            ? [.. alternatives.Select(pattern.RangeOf).Where(range => range is not { Text: "", IsPrefix: false })]
            : throw pattern.Refusal;
    }

    private NameRange RangeOf(string alternative)
    {
        var rest = alternative.TrimStart(Start).TrimEnd(End);
        var name = rest.TrimEnd(Anything);
        var beginsAtStart = alternative.StartsWith(Start) || (name.Length == 0 && rest.Length > 0);
        return beginsAtStart && !name.Any(char.IsControl) ? new(name, IsPrefix: rest != name || !alternative.EndsWith(End)) : throw Refusal;
    }

    private List<string> ReadAlternatives()
    {
        var all = ReadSequence();
        while (all.Count <= AlternativesMax && Take("|"))
            all.AddRange(ReadSequence());
        return all.Count <= AlternativesMax ? all : throw Refusal;
    }

    private List<string> ReadSequence()
    {
        List<string> heads = [""];
        while (_at < _text.Length && _text[_at] is not ('|' or ')'))
        {
            var tails = Take("(") ? ReadGroup() : [$"{ReadSymbol()}"];
            heads = heads.Count * tails.Count <= AlternativesMax ? [.. heads.SelectMany(_ => tails, string.Concat)] : throw Refusal;
        }

        return heads;
    }

    private List<string> ReadGroup()
    {
        _ = Take("?:");
        var inner = ReadAlternatives();
        if (!Take(")"))
            throw Refusal;
        return Take("?") ? [.. inner, ""] : inner;
    }

    private char ReadSymbol()
    {
        if (Take(".*"))
            return Anything;
        return _text[_at++] switch
        {
            '^' => Start,
            '$' => End,
            '\\' when _at < _text.Length && char.IsAscii(_text[_at]) && !char.IsLetterOrDigit(_text[_at]) => _text[_at++],
            '\\' or '.' or '*' or '+' or '?' or '[' or '{' => throw Refusal,
            var letter => letter,
        };
    }

    private bool Take(string expected)
    {
        var isNext = _text.AsSpan(_at).StartsWith(expected, StringComparison.Ordinal);
        _at += isNext ? expected.Length : 0;
        return isNext;
    }
}

/// <summary>One name, or all names that begin with a text.</summary>
internal readonly record struct NameRange(string Text, bool IsPrefix)
{
    public static NameRange All => new("", IsPrefix: true);
}
