using System.Buffers;
using System.Globalization;
using static LogCluster.Rules.Patterns.PatternState;

namespace LogCluster.Rules.Patterns;

/// <summary>
/// Reads the structure of a pattern: alternatives, groups, flags, repetitions and anchors. Throws <see cref="FormatException"/> for a
/// syntax error.
/// </summary>
/// <param name="isPerl">Whether to accept the Perl extensions to the RE2 syntax.</param>
internal sealed class PatternParser(string pattern, bool isPerl)
{
    /// <summary>The maximum pattern length, which is the longest string that a group record can store.</summary>
    private const int LengthMax = short.MaxValue;

    private const int RepetitionsMax = 1_000;

    /// <summary>
    /// The maximum number of states that repetitions may add. Otherwise each pattern character requires at most two states.
    /// </summary>
    private const int RepeatedStatesMax = 10_000;

    private static readonly SearchValues<char> CountCharacters = SearchValues.Create("0123456789,");

    private readonly PatternReader _reader = new(pattern, isPerl);
    private readonly PatternBuilder _builder = new(RepeatedStatesMax + (2 * pattern.Length));

    /// <summary>The names of the capturing groups so far; empty for an unnamed group.</summary>
    private readonly List<string> _groups = [];
    private Flags _flags;

    [Flags]
    private enum Flags
    {
        None = 0,
        IgnoreCase = 1,
        AnchorLines = 2,
        DotMatchesNewline = 4,
        InLookbehind = 8,
    }

    /// <summary>How many positions a search must save for backreferences.</summary>
    public int CaptureSlots { get; private set; }

    public int StateCount => _builder.StateCount;

    private CharacterSetParser Characters => new(_reader, _flags.HasFlag(Flags.IgnoreCase));

    public PatternPart Parse()
    {
        if (pattern.Length > LengthMax)
            throw new FormatException($"The pattern has more than {LengthMax} characters.");
        var whole = Alternatives();
        return _reader.Rest.IsEmpty ? whole : throw _reader.Invalid();
    }

    private PatternPart Alternatives()
    {
        List<PatternPart> alternatives = [Sequence()];
        while (_reader.Skip("|"))
            alternatives.Add(Sequence());
        return _builder.AnyOf(alternatives);
    }

    private PatternPart Sequence()
    {
        var parts = new List<PatternPart>();
        var wasRepetition = false;
        while (_reader.Rest is [not ('|' or ')'), ..])
        {
            var repetition = Repetition();
            if (repetition is var (min, max))
            {
                if (parts.Count == 0 || wasRepetition)
                    throw _reader.Invalid();
                var isPossessive = isPerl && _reader.Skip("+");
                var repeated = _builder.Repeated(parts[^1], min, max, isLazy: !isPossessive && _reader.Skip("?"));
                parts[^1] = isPossessive ? Atomic(repeated) : repeated;
            }
            else if (_reader.Skip(@"\Q"))
            {
                while (!_reader.Rest.IsEmpty && !_reader.Skip(@"\E"))
                    parts.Add(_builder.One(Characters.ParseQuoted()));
            }
            else if (Operand() is { } operand)
            {
                parts.Add(operand);
            }

            wasRepetition = repetition is not null;
        }

        return InReadingOrder(parts);
    }

    private PatternPart InReadingOrder(List<PatternPart> parts)
    {
        if (_flags.HasFlag(Flags.InLookbehind))
            parts.Reverse();
        return _builder.Sequence(parts);
    }

    private PatternPart Atomic(PatternPart part) => _builder.Enclosed(part, start => new PatternAction.Atomic(start));

    private (int Min, int? Max)? Repetition() =>
        _reader.Skip("*") ? (0, null)
        : _reader.Skip("+") ? (1, null)
        : _reader.Skip("?") ? (0, 1)
        : Counts();

    /// <summary>
    /// Parses a repetition count: <c>{2}</c>, <c>{2,}</c> or <c>{2,5}</c>. Returns null for any other brace, which is a literal.
    /// </summary>
    private (int Min, int? Max)? Counts()
    {
        if (_reader.Rest is not ['{', .. var rest] || rest.IndexOfAnyExcept(CountCharacters) is not (> 0 and var end) || rest[end] != '}')
            return null;
        var counts = rest[..end].ToString().Split(',', 2);
        if (!IsCount(counts[0]) || !(counts[^1].Length == 0 || IsCount(counts[^1])))
            return null;
        _reader.ReadUntil("}");
        var (min, max) = (Count(counts[0]), counts[^1].Length == 0 ? (int?)null : Count(counts[^1]));
        return max < min ? throw _reader.Invalid() : (min, max);

        static bool IsCount(string text) => text is "0" or [not '0', ..] && text.All(char.IsAsciiDigit);

        int Count(string text) =>
            int.TryParse(text, CultureInfo.InvariantCulture, out var count) && count <= RepetitionsMax ? count : throw _reader.Invalid();
    }

    /// <summary>Reads the next operand; null for <c>(?i)</c>, which only sets flags.</summary>
    private PatternPart? Operand()
    {
        if (isPerl && PerlOperand() is { } operand)
            return operand;
        if (_reader.Skip("("))
            return Parenthesized();
        if (_reader.Skip("."))
            return _builder.One(_flags.HasFlag(Flags.DotMatchesNewline) ? CharacterSet.Any : CharacterSet.AnyButNewline);
        return Anchor() is { } anchor ? _builder.At(anchor) : _builder.One(Characters.Parse());
    }

    private PatternPart? PerlOperand() =>
        _reader.Skip("(?=") ? Lookaround(isBehind: false, isNegated: false)
        : _reader.Skip("(?!") ? Lookaround(isBehind: false, isNegated: true)
        : _reader.Skip("(?<=") ? Lookaround(isBehind: true, isNegated: false)
        : _reader.Skip("(?<!") ? Lookaround(isBehind: true, isNegated: true)
        : _reader.Skip("(?>") ? Atomic(GroupContent(_flags))
        : _reader.Skip(@"\k<") ? Backreference(_groups.IndexOf(_reader.ReadUntil(">")))
        : _reader.Rest is ['\\', >= '1' and <= '9', ..] ? Backreference(_reader.Read(2)[1] - '1')
        : null;

    private PatternPart Lookaround(bool isBehind, bool isNegated)
    {
        var outerFlags = _flags;
        _flags = isBehind ? _flags | Flags.InLookbehind : _flags & ~Flags.InLookbehind;
        return _builder.Enclosed(GroupContent(outerFlags), start => new PatternAction.Lookaround(start, isBehind, isNegated));
    }

    private PatternPart Backreference(int group)
    {
        if (group < 0 || group >= _groups.Count || _flags.HasFlag(Flags.InLookbehind))
            throw _reader.Invalid();
        CaptureSlots = Math.Max(CaptureSlots, 2 * (group + 1));
        var comparison = _flags.HasFlag(Flags.IgnoreCase) ? StringComparison.OrdinalIgnoreCase : StringComparison.Ordinal;
        return _builder.Doing(new PatternAction.Backreference(2 * group, comparison));
    }

    private PatternAnchor? Anchor()
    {
        var lineBreak = _flags.HasFlag(Flags.AnchorLines) ? '\n' : NoCharacter;
        return _reader.Skip("^") ? (before, _) => before == NoCharacter || before == lineBreak
            : _reader.Skip("$") ? (_, after) => after == NoCharacter || after == lineBreak
            : _reader.Skip(@"\A") ? (before, _) => before == NoCharacter
            : _reader.Skip(@"\z") || (isPerl && _reader.Skip(@"\Z")) ? (_, after) => after == NoCharacter
            : _reader.Skip(@"\b") ? IsWordBoundary
            : _reader.Skip(@"\B") ? (before, after) => !IsWordBoundary(before, after)
            : null;

        static bool IsWordBoundary(int before, int after) => CharacterSet.IsWordCharacter(before) != CharacterSet.IsWordCharacter(after);
    }

    private PatternPart? Parenthesized()
    {
        var (outerFlags, name) = (_flags, "");
        if (_reader.Skip("?P<") || _reader.Skip("?<"))
        {
            name = _reader.ReadUntil(">");
            if (name.Length == 0 || !name.All(character => CharacterSet.IsWordCharacter(character)))
                throw _reader.Invalid();
        }
        else if (_reader.Skip("?"))
        {
            _flags |= ReadFlags(mayBeEmpty: true);
            if (_reader.Skip("-"))
                _flags &= ~ReadFlags(mayBeEmpty: false);
            if (_reader.Skip(")"))
                return null;
            return _reader.Skip(":") ? GroupContent(outerFlags) : throw _reader.Invalid();
        }
        if (!isPerl)
            return GroupContent(outerFlags);
        var slot = 2 * _groups.Count;
        _groups.Add(name);
        return InReadingOrder([Capture(slot), GroupContent(outerFlags), Capture(slot + 1)]);

        PatternPart Capture(int position) => _builder.Doing(new PatternAction.Capture(position));
    }

    private PatternPart GroupContent(Flags outerFlags)
    {
        var content = _builder.Nested(Alternatives);
        _flags = outerFlags;
        return _reader.Skip(")") ? content : throw _reader.Invalid();
    }

    /// <summary>
    /// Parses inline flags. Accepts and ignores the flag U: it makes repetitions lazy, which does not change whether a whole text matches.
    /// </summary>
    private Flags ReadFlags(bool mayBeEmpty)
    {
        var letters = _reader.Read(_reader.Rest.IndexOfAnyExcept("imsU"));
        if (letters.Length == 0 && !mayBeEmpty)
            throw _reader.Invalid();
        return letters.Aggregate(Flags.None, (flags, letter) => flags
            | letter switch
            {
                'i' => Flags.IgnoreCase,
                'm' => Flags.AnchorLines,
                's' => Flags.DotMatchesNewline,
                _ => Flags.None,
            });
    }
}
