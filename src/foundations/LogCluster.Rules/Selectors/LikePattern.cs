namespace LogCluster.Rules.Selectors;

/// <summary>
/// The pattern of a LIKE condition. Each % separates two segments of fixed length. The first and last are anchored, and each of the others
/// takes its leftmost match, so no choice is ever revisited. Immutable.
/// </summary>
internal sealed class LikePattern
{
    /// <summary>The characters of each segment; null stands for any character.</summary>
    private readonly List<List<char?>> _segments =
    [
        [],
    ];

    public LikePattern(string pattern, char? escape)
    {
        for (var i = 0; i < pattern.Length; i++)
        {
            if (pattern[i] == escape && i + 1 < pattern.Length)
                _segments[^1].Add(pattern[++i]);
            else if (pattern[i] == '%')
                _segments.Add([]);
            else
                _segments[^1].Add(pattern[i] == '_' ? null : pattern[i]);
        }
    }

    public bool Matches(string text, SelectorInput work)
    {
        var (position, lastAt) = (_segments[0].Count, text.Length - _segments[^1].Count);
        if (_segments.Count == 1)
            return lastAt == 0 && IsAt(0, _segments[0]);
        if (lastAt < position || !IsAt(0, _segments[0]) || !IsAt(lastAt, _segments[^1]))
            return false;
        for (var i = 1; i < _segments.Count - 1; position += _segments[i++].Count)
        {
            while (position + _segments[i].Count <= lastAt && !work.IsExceeded && !IsAt(position, _segments[i]))
                position++;
        }

        return position <= lastAt;

        bool IsAt(int start, List<char?> segment)
        {
            var length = 0;
            while (length < segment.Count && (segment[length] is not { } wanted || wanted == text[start + length]))
                length++;
            work.Steps += 1 + (length / 4);
            return length == segment.Count;
        }
    }
}
