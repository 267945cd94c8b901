using System.Text;

namespace LogCluster.Rules.Patterns;

/// <summary>A cursor for reading a pattern's text. Throws <see cref="FormatException"/> if the pattern ends unexpectedly.</summary>
internal sealed class PatternReader(string pattern, bool isPerl)
{
    private int _position;

    public ReadOnlySpan<char> Rest => pattern.AsSpan(_position);

    /// <summary>Whether the pattern has Perl syntax, which extends that of RE2.</summary>
    public bool IsPerl => isPerl;

    public FormatException Invalid() =>
        new($"The pattern has a syntax error near character {_position}.{(isPerl ? "" : " RE2 has no lookaround and no backreferences.")}");

    /// <summary>Consumes the given text if it is at the current position, and returns whether it was.</summary>
    public bool Skip(string text)
    {
        var isNext = Rest.StartsWith(text, StringComparison.Ordinal);
        if (isNext)
            _position += text.Length;
        return isNext;
    }

    public string Read(int length) => length >= 0 && length <= Rest.Length ? pattern[_position..(_position += length)] : throw Invalid();

    /// <summary>Reads the text before the delimiter <paramref name="end"/>, and advances past the delimiter.</summary>
    public string ReadUntil(string end)
    {
        var text = Read(Rest.IndexOf(end, StringComparison.Ordinal));
        _position += end.Length;
        return text;
    }

    public int ReadCodePoint()
    {
        if (Rest.IsEmpty)
            throw Invalid();
        Rune.DecodeFromUtf16(Rest, out var rune, out var length);
        _position += length;
        return rune.Value;
    }
}
