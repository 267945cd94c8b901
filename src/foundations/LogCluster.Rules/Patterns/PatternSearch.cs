using System.Text;

namespace LogCluster.Rules.Patterns;

/// <summary>
/// One backtracking search of a <see cref="BoundedRegex"/>. It follows the preferred branch of each fork first, and remembers each fork
/// that it has reached at each position: a second visit would fail like the first. Patterns such as <c>(a+)+$</c> therefore take linear
/// time. Lookarounds and atomic groups are nested searches.
/// </summary>
internal sealed class PatternSearch(string text, long stepsMax)
{
    private const int Unset = -1;

    /// <summary>The step cost of recording a visited fork.</summary>
    private const int ForkSteps = 3;

    private readonly Stack<Cursor> _untried = [];

    /// <summary>The remaining step budget. A negative value means that the limit was exceeded and the search result is invalid.</summary>
    public long StepsLeft { get; private set; } = stepsMax;

    public bool Find(PatternState start, int captureSlots)
    {
        int[] captures = [.. Enumerable.Repeat(Unset, captureSlots)];
        HashSet<Cursor>? visited = null;
        for (var position = 0; position <= text.Length && StepsLeft >= 0; position += WidthOf(After(position)))
        {
            if (Run(new(start, position, captures), isBackward: false, ref visited) is not null)
                return true;
        }
        return false;
    }

    private static int WidthOf(int character) => character > char.MaxValue ? 2 : 1;

    /// <summary>Returns the end of the preferred match from a cursor, or null.</summary>
    private Cursor? Run(Cursor start, bool isBackward, ref HashSet<Cursor>? visited)
    {
        var outerCount = _untried.Count;
        Cursor? current = start;
        while (current is { State.IsFinal: false } cursor && --StepsLeft >= 0)
        {
            current = cursor.State.Alternative is null ? Advance(cursor, isBackward) : Fork(cursor, visited ??= []);
            current ??= _untried.Count > outerCount ? _untried.Pop() : null;
        }
        while (_untried.Count > outerCount)
            _untried.Pop();
        return current;
    }

    private Cursor? Fork(Cursor cursor, HashSet<Cursor> visited)
    {
        StepsLeft -= ForkSteps;
        if (!visited.Add(cursor))
            return null;
        var (fork, exit) = (cursor.State, cursor.State.Alternative!);
        if (fork.Next is null)
            return cursor with { State = exit };
        _untried.Push(cursor with { State = fork.IsLazy ? fork.Next : exit });
        return cursor with { State = fork.IsLazy ? exit : fork.Next };
    }

    private Cursor? Advance(Cursor cursor, bool isBackward)
    {
        var (state, position, _) = cursor;
        var next = cursor with { State = state.Next! };
        if (state.Characters is { } characters)
        {
            StepsLeft -= characters.Steps;
            var character = isBackward ? Before(position) : After(position);
            var end = isBackward ? position - WidthOf(character) : position + WidthOf(character);
            return character != PatternState.NoCharacter && characters.Contains(character) ? next with { Position = end } : null;
        }
        return state.Action switch
        {
            PatternAction.Lookaround look => (RunNested(cursor with { State = look.Start }, look.IsBehind), look.IsNegated) switch
            {
                ({ } found, false) => next with { Captures = found.Captures },
                (null, true) => next,
                _ => null,
            },
            PatternAction.Atomic atomic when RunNested(cursor with { State = atomic.Start }, isBackward) is { } found => found with
            {
                State = next.State,
            },
            PatternAction.Capture capture => Capture(next, capture.Slot),
            PatternAction.Backreference reference => Repeat(next, reference),
            null when state.Anchor?.Invoke(Before(position), After(position)) ?? true => next,
            _ => null,
        };
    }

    private Cursor? RunNested(Cursor start, bool isBackward)
    {
        HashSet<Cursor>? visited = null;
        return Run(start, isBackward, ref visited);
    }

    /// <summary>
    /// Saves the current position in a capture slot. Unchanged captures keep their identity, so that a loop around an empty group is seen
    /// to repeat itself.
    /// </summary>
    private Cursor Capture(Cursor cursor, int slot)
    {
        if (slot >= cursor.Captures.Length || cursor.Captures[slot] == cursor.Position)
            return cursor;
        StepsLeft -= cursor.Captures.Length;
        int[] captures = [.. cursor.Captures];
        captures[slot] = cursor.Position;
        return cursor with { Captures = captures };
    }

    private Cursor? Repeat(Cursor cursor, PatternAction.Backreference reference)
    {
        var (from, to) = (cursor.Captures[reference.Slot], cursor.Captures[reference.Slot + 1]);
        if (from == Unset || to < from)
            return null;
        StepsLeft -= to - from;
        var isRepeated = text.AsSpan(cursor.Position).StartsWith(text.AsSpan(from..to), reference.Comparison);
        return isRepeated ? cursor with { Position = cursor.Position + to - from } : null;
    }

    private int Before(int position)
    {
        Rune.DecodeLastFromUtf16(text.AsSpan(0, position), out var rune, out var length);
        return length == 0 ? PatternState.NoCharacter : rune.Value;
    }

    private int After(int position)
    {
        Rune.DecodeFromUtf16(text.AsSpan(position), out var rune, out var length);
        return length == 0 ? PatternState.NoCharacter : rune.Value;
    }

    /// <summary>One point of the search: an automaton state, a text position and the captures.</summary>
    /// <param name="Captures">The start and end of each group, up to the last one that a backreference names. Never modified.</param>
    private readonly record struct Cursor(PatternState State, int Position, int[] Captures);
}
