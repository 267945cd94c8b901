namespace LogCluster.Rules.Patterns;

/// <summary>
/// Matches whole texts against a client's regular expression in RE2's syntax. It counts its steps, so no pattern and no text costs more
/// than the caller allows. <c>Regex</c> has no such limit (docs/internals/protocol.md#regular-expressions). Not thread-safe.
/// </summary>
/// <remarks>
/// A text resumes where it differs from the previous one. So sorted names pay once for a common prefix, along which a list of hundreds of
/// alternatives has all its paths open.
/// </remarks>
public sealed class PatternMatcher
{
    private const int SavedStatesMax = 250_000;

    /// <summary>The step cost of an anchor. Checking a word boundary takes about as long as three other steps.</summary>
    private const int AnchorSteps = 3;

    private readonly PatternState _accepting = new();

    /// <summary>
    /// The cached prefixes of the previously matched text, starting with the empty prefix. Each entry refers to a range of
    /// <see cref="_saved"/>.
    /// </summary>
    private readonly Stack<(int Length, int LastCharacter, int From, int To)> _prefixes = new([(0, PatternState.NoCharacter, 0, 1)]);

    /// <summary>The automaton states reached after each prefix in <c>_prefixes</c>.</summary>
    private readonly List<PatternState> _saved;
    private string _previous = "";
    private Stack<PatternState> _current = [];
    private Stack<PatternState> _following = [];

    /// <summary>
    /// A generation counter, incremented by each <see cref="TryAdvance"/> call, so that visited marks on states never require a reset.
    /// </summary>
    private long _pass;

    /// <summary>
    /// Compiles a pattern. Throws <see cref="FormatException"/> when the pattern is too large or not a valid regular expression.
    /// </summary>
    /// <param name="stepsMax">The step limit, shared by all calls of <see cref="Matches"/>.</param>
    public PatternMatcher(string pattern, long stepsMax)
    {
        var build = new PatternParser(pattern, isPerl: false).Parse();
        _saved = [build(_accepting)];
        StepsLeft = stepsMax;
    }

    /// <summary>Whether the step limit is exhausted. From then on, <see cref="Matches"/> returns false even for a matching text.</summary>
    public bool IsOutOfSteps { get; private set; }

    /// <summary>The remaining steps. To share one limit among several patterns, set it before each match.</summary>
    public long StepsLeft { get; set; }

    public bool Matches(string text)
    {
        var (length, before) = Resume(text);
        foreach (var character in text.AsSpan(length).EnumerateRunes())
        {
            if (!TryAdvance(before, character.Value))
                return false;
            (length, before) = (length + character.Utf16SequenceLength, character.Value);
            Save(length, before);
            if (_current.Count == 0)
                return false;
        }

        return TryAdvance(before, PatternState.NoCharacter) && _accepting.LastVisitedPass == _pass;
    }

    /// <summary>Restores the states of the longest saved prefix of the text.</summary>
    private (int Length, int LastCharacter) Resume(string text)
    {
        var shared = text.AsSpan().CommonPrefixLength(_previous);
        while (_prefixes.Peek().Length > shared)
            _prefixes.Pop();
        var (length, last, from, to) = _prefixes.Peek();
        _previous = text;
        _saved.RemoveRange(to, _saved.Count - to);
        _current.Clear();
        for (var i = from; i < to && !IsOutOfSteps; i++)
            _current.Push(_saved[i]);
        return (length, last);
    }

    private void Save(int length, int lastCharacter)
    {
        if (_saved.Count + _current.Count > SavedStatesMax)
            return;
        _prefixes.Push((length, lastCharacter, _saved.Count, _saved.Count + _current.Count));
        foreach (var state in _current)
            _saved.Add(state);
    }

    /// <summary>
    /// Advances the automaton by one character. Visits each reachable state once, and retains the successors of the states that match.
    /// </summary>
    private bool TryAdvance(int before, int character)
    {
        IsOutOfSteps = StepsLeft <= 0;
        if (IsOutOfSteps)
            return false;
        _pass++;
        while (_current.TryPop(out var state))
        {
            StepsLeft -= state.Anchor is null ? 1 : AnchorSteps;
            if (state.LastVisitedPass == _pass)
                continue;
            state.LastVisitedPass = _pass;
            if (state.Characters is { } characters)
            {
                StepsLeft -= characters.Steps;
                if (character != PatternState.NoCharacter && characters.Contains(character))
                    _following.Push(state.Next!);
            }
            else if (state.Anchor?.Invoke(before, character) ?? true)
            {
                if (state.Next is not null)
                    _current.Push(state.Next);
                if (state.Alternative is not null)
                    _current.Push(state.Alternative);
            }
        }

        (_current, _following) = (_following, _current);
        return true;
    }
}
