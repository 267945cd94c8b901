using System.Globalization;

namespace LogCluster.Rules.Patterns;

/// <summary>
/// Reads the parts of a pattern that stand for one character: <c>a</c>, <c>\x41</c>, <c>\d</c>, <c>\p{Lu}</c> or <c>[^a-z]</c>.
/// </summary>
internal readonly struct CharacterSetParser(PatternReader reader, bool ignoresCase)
{
    private const int CodePointMax = 0x10FFFF;

    private bool IsLiteralHyphen => reader.Rest is ['-', ']', ..] || (reader.IsPerl && reader.Rest is ['-', '\\', 'd' or 's' or 'w', ..]);

    public CharacterSet Parse() => reader.Skip("[") ? Brackets() : ClassEscape() ?? Folded(CharacterSet.Of(Character()));

    /// <summary>Parses the next character as a literal, as between <c>\Q</c> and <c>\E</c>.</summary>
    public CharacterSet ParseQuoted() => Folded(CharacterSet.Of(reader.ReadCodePoint()));

    private CharacterSet Brackets()
    {
        var isNegated = reader.Skip("^");
        var sets = new List<CharacterSet>();
        do sets.Add(Posix() ?? ClassEscape() ?? Range());
        while (!reader.Skip("]"));
        var union = CharacterSet.Union([.. sets]);
        return isNegated ? union.Negated() : union;
    }

    private CharacterSet Range()
    {
        var first = Character();
        var last = !IsLiteralHyphen && reader.Skip("-") ? Character() : first;
        return first <= last ? Folded(CharacterSet.Range(first, last)) : throw reader.Invalid();
    }

    private CharacterSet? Posix()
    {
        if (reader.Rest is not ['[', ':', ..] || !reader.Rest.Contains(":]", StringComparison.Ordinal) || !reader.Skip("[:"))
            return null;
        var isNegated = reader.Skip("^");
        return Folded(CharacterSet.Posix(reader.ReadUntil(":]")) ?? throw reader.Invalid(), isNegated);
    }

    private CharacterSet? ClassEscape()
    {
        if (reader.Rest is not ['\\', 'd' or 'D' or 's' or 'S' or 'w' or 'W' or 'p' or 'P', ..])
            return null;
        var letter = reader.Read(2)[1];
        var isNegated = char.IsAsciiLetterUpper(letter);
        if (letter is not ('p' or 'P'))
            return Folded(
                letter is 'd' or 'D' ? CharacterSet.Digit
                    : letter is 's' or 'S' ? CharacterSet.Space
                    : CharacterSet.Word,
                isNegated
            );
        var hasCaret = reader.Skip("{^");
        var name = hasCaret || reader.Skip("{") ? reader.ReadUntil("}") : reader.Read(1);
        return Folded(CharacterSet.Unicode(name) ?? throw reader.Invalid(), isNegated != hasCaret);
    }

    /// <summary>
    /// Applies case folding and optional negation to a class. Negates after case folding, so that <c>(?i)[[:^lower:]]</c> rejects both
    /// <c>a</c> and <c>A</c>.
    /// </summary>
    private CharacterSet Folded(CharacterSet set, bool isNegated = false)
    {
        var folded = ignoresCase ? set.IgnoringCase() : set;
        return isNegated ? folded.Negated() : folded;
    }

    private int Character()
    {
        if (!reader.Skip("\\"))
            return reader.ReadCodePoint();

        // One digit from 1 to 9 would be a backreference, which RE2 does not have.
        if (reader.Rest is ['0', ..] or [>= '1' and <= '7', >= '0' and <= '7', ..])
            return Octal();
        var letter = reader.ReadCodePoint();
        return letter switch
        {
            'a' => '\a',
            'f' => '\f',
            'n' => '\n',
            'r' => '\r',
            't' => '\t',
            'v' => '\v',
            'e' when reader.IsPerl => '\e',
            'u' when reader.IsPerl => Hexadecimal(reader.Skip("{") ? reader.ReadUntil("}") : reader.Read(4)),
            'x' => Hexadecimal(reader.Skip("{") ? reader.ReadUntil("}") : reader.Read(2)),
            _ => letter != '_' && CharacterSet.IsWordCharacter(letter) ? throw reader.Invalid() : letter,
        };
    }

    private int Octal()
    {
        var value = 0;
        for (var digits = 0; digits < 3 && reader.Rest is [>= '0' and <= '7', ..]; digits++)
            value = (8 * value) + reader.ReadCodePoint() - '0';
        return value;
    }

    private int Hexadecimal(string digits) =>
        digits.All(char.IsAsciiHexDigit)
        && uint.TryParse(digits, NumberStyles.AllowHexSpecifier, CultureInfo.InvariantCulture, out var value)
        && value <= CodePointMax
            ? (int)value
            : throw reader.Invalid();
}
