namespace LogCluster.Coordinators.Patterns;

/// <summary>
/// Matches whole texts against a client's regular expression in RE2's syntax. It counts its steps, so no pattern and no text costs more
/// than the caller allows. Decision 0017 says why this is not <c>Regex</c>. Not thread-safe.
/// </summary>
internal sealed class PatternMatcher
{
    /// <summary>Limits how deep the parser and the builder recurse.</summary>
    private const int OperatorsMax = 1_000;

    private const int LengthMax = 10_000;

    /// <summary>Checking a word boundary takes about as long as three other steps.</summary>
    private const int AnchorSteps = 3;

    private readonly PatternState _accepting = new();
    private readonly PatternState _start;
    private Stack<PatternState> _current = [];
    private Stack<PatternState> _following = [];
    private long _stepsLeft;

    /// <summary>Counts the calls of <see cref="TryAdvance"/> over all texts, so the states never need a reset.</summary>
    private long _pass;

    /// <summary>
    /// Compiles a pattern. Throws <see cref="FormatException"/> when the pattern is too large or not a valid regular expression.
    /// </summary>
    /// <param name="stepsMax">The step limit, shared by all calls of <see cref="Matches"/>.</param>
    public PatternMatcher(string pattern, long stepsMax)
    {
        if (pattern.Length > LengthMax || pattern.Count(letter => letter is '(' or '|' or '*' or '+' or '?' or '{') > OperatorsMax)
            throw new FormatException(
                $"The pattern has more than {LengthMax} characters, or {OperatorsMax} groups, alternatives and repetitions."
            );
        var build = new PatternParser(pattern).Parse();
        _start = build(_accepting);
        _stepsLeft = stepsMax;
    }

    /// <summary>The matcher has used all its steps. From then on, <see cref="Matches"/> returns false even for a matching text.</summary>
    public bool IsOutOfSteps { get; private set; }

    public bool Matches(string text)
    {
        _current.Clear();
        _current.Push(_start);
        var before = PatternState.NoCharacter;
        foreach (var character in text.EnumerateRunes())
        {
            if (!TryAdvance(before, character.Value) || _current.Count == 0)
                return false;
            before = character.Value;
        }

        return TryAdvance(before, PatternState.NoCharacter) && _accepting.LastVisitedPass == _pass;
    }

    /// <summary>
    /// Visits each state that the text reaches at this position, once, and keeps the successors of those that consume the character.
    /// </summary>
    private bool TryAdvance(int before, int character)
    {
        IsOutOfSteps = _stepsLeft <= 0;
        if (IsOutOfSteps)
            return false;
        _pass++;
        while (_current.TryPop(out var state))
        {
            _stepsLeft -= state.Anchor is null ? 1 : AnchorSteps;
            if (state.LastVisitedPass == _pass)
                continue;
            state.LastVisitedPass = _pass;
            if (state.Characters is { } characters)
            {
                _stepsLeft -= characters.Steps;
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
