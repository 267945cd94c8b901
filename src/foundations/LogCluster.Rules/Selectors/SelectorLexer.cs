using System.Globalization;
using System.Text;

namespace LogCluster.Rules.Selectors;

/// <summary>Splits a selector into tokens. Numbers have Java's syntax, and an identifier may be enclosed in double quotes.</summary>
internal sealed class SelectorLexer(string text)
{
    private static readonly string[] Keywords = ["AND", "OR", "NOT", "BETWEEN", "IN", "LIKE", "ESCAPE", "IS", "NULL", "TRUE", "FALSE"];

    private int _position;

    private char Current => _position < text.Length ? text[_position] : '\0';

    public static FormatException Error(int index, string problem) => new($"invalid selector at position {index + 1}: {problem}");

    public Token Next()
    {
        Skip(char.IsWhiteSpace);
        var start = _position;
        switch (text.AsSpan(start))
        {
            case []:
                return new(start, Symbol: "");
            case ['\'', ..]:
                return new(start, Literal: ReadQuoted());
            case ['"', ..]:
                return new(start, Identifier: ReadQuoted());
            case [>= '0' and <= '9', ..] or ['.', >= '0' and <= '9', ..]:
                return new(start, Literal: ReadNumber() ?? throw Error(start, "the number is malformed or out of range"));
            case [var first, ..] when IsIdentifierPart(first):
                Skip(IsIdentifierPart);
                var word = text[start.._position];
                var keyword = Array.Find(Keywords, known => Ascii.EqualsIgnoreCase(known, word));
                return new(start, keyword, keyword is null ? word : null);
            case var rest:
                _position += rest is ['<', '>' or '=', ..] or ['>', '=', ..] ? 2 : 1;
                return new(start, Symbol: text[start.._position]);
        }
    }

    private static bool IsIdentifierPart(char letter) => char.IsLetterOrDigit(letter) || letter is '_' or '$';

    private static long? ParseInteger(string digits)
    {
        try
        {
            return digits switch
            {
                ['0', 'X', _, ..] => Convert.ToInt64(digits, fromBase: 16),
                ['0', _, ..] => Convert.ToInt64(digits, fromBase: 8),
                // Its sign is a separate token, and negating it changes nothing.
                "9223372036854775808" => long.MinValue,
                _ => long.Parse(digits, CultureInfo.InvariantCulture),
            };
        }
        catch (Exception e) when (e is FormatException or OverflowException)
        {
            return null;
        }
    }

    private object? ReadNumber()
    {
        var (start, isHex) = (_position, text.AsSpan(_position) is ['0', 'x' or 'X', ..]);
        Skip(next => char.IsAsciiLetterOrDigit(next) || next == '.' || (!isHex && next is '+' or '-' && text[_position - 1] is 'e' or 'E'));
        var number = text[start.._position].ToUpperInvariant();
        if (isHex || !number.AsSpan().ContainsAny(".EFD"))
            return ParseInteger(number[^1] == 'L' ? number[..^1] : number);
        if (!double.TryParse(number[^1] is 'F' or 'D' ? number[..^1] : number, CultureInfo.InvariantCulture, out var real))
            return null;
        return number[^1] == 'F' ? (float)real : real;
    }

    /// <summary>Reads up to the closing quote. Two quotes stand for one.</summary>
    private string ReadQuoted()
    {
        var (start, quote) = (_position, Current);
        while (Current == quote)
            _position = text.IndexOf(quote, _position + 1) is >= 0 and var end ? end + 1 : throw Error(start, "the quote is not closed");
        return text[(start + 1)..(_position - 1)].Replace(new(quote, 2), new(quote, 1), StringComparison.Ordinal);
    }

    private void Skip(Func<char, bool> matches)
    {
        while (matches(Current))
            _position++;
    }
}

/// <summary>A selector token: exactly one of a symbol, an identifier or a literal.</summary>
/// <param name="Symbol">An operator or a keyword in upper case; empty at the end of the selector.</param>
internal readonly record struct Token(int Index, string? Symbol = null, string? Identifier = null, object? Literal = null);
