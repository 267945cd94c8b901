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

    /// <summary>The Knuth-Morris-Pratt table of each segment; null if it contains a _, and so is compared at every position.</summary>
    private readonly List<int[]?> _fallbacks;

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

        _fallbacks = _segments.ConvertAll(FallbacksOf);
    }

    /// <summary>Returns the worst-case number of steps to find the unanchored segments in a text of this length.</summary>
    public long SearchStepsOf(int length) =>
        _segments
            .Skip(1)
            .SkipLast(1)
            .Select(segment => segment.Contains(null) ? length * (1L + (segment.Count / 4)) : length / 4)
            .DefaultIfEmpty()
            .Max();

    public bool Matches(string text, SelectorInput work)
    {
        var (position, lastAt) = (_segments[0].Count, text.Length - _segments[^1].Count);
        if (_segments.Count == 1)
            return lastAt == 0 && IsAt(0, _segments[0]);
        if (lastAt < position || !IsAt(0, _segments[0]) || !IsAt(lastAt, _segments[^1]))
            return false;
        for (var i = 1; i < _segments.Count - 1; i++)
        {
            if (!(_fallbacks[i] is { } fallbacks ? TrySkipLiteral(_segments[i], fallbacks) : TrySkip(_segments[i])))
                return false;
        }

        return true;

        bool TrySkip(List<char?> segment)
        {
            while (position + segment.Count <= lastAt && !work.IsExceeded && !IsAt(position, segment))
                position++;
            position += segment.Count;
            return position <= lastAt;
        }

        bool TrySkipLiteral(List<char?> segment, int[] fallbacks)
        {
            var (start, length) = (position, 0);
            while (length < segment.Count && position < lastAt)
                length = Extend(segment, fallbacks, length, text[position++]);
            work.Steps += (position - start) / 4;
            return length == segment.Count;
        }

        bool IsAt(int start, List<char?> segment)
        {
            var length = 0;
            while (length < segment.Count && (segment[length] is not { } wanted || wanted == text[start + length]))
                length++;
            work.Steps += 1 + (length / 4);
            return length == segment.Count;
        }
    }

    /// <summary>Returns, for each prefix of a segment, the length of the longest shorter prefix that is also its suffix.</summary>
    private static int[]? FallbacksOf(List<char?> segment)
    {
        if (segment.Contains(null))
            return null;
        var fallbacks = new int[segment.Count];
        for (var i = 1; i < segment.Count; i++)
            fallbacks[i] = Extend(segment, fallbacks, fallbacks[i - 1], segment[i]);
        return fallbacks;
    }

    /// <summary>Returns the length of the longest prefix that matches after one more character.</summary>
    private static int Extend(List<char?> segment, int[] fallbacks, int length, char? next)
    {
        while (length > 0 && segment[length] != next)
            length = fallbacks[length - 1];
        return segment[length] == next ? length + 1 : 0;
    }
}
