namespace LogCluster.Rules.Patterns;

/// <summary>Tests a zero-width assertion between two characters, such as <c>^</c> or <c>\b</c>.</summary>
internal delegate bool PatternAnchor(int before, int after);

/// <summary>
/// A state of a nondeterministic automaton. A state with <see cref="Characters"/> consumes one matching character. Any other state
/// continues to <see cref="Next"/> and <see cref="Alternative"/> without consuming one, unless its <see cref="Anchor"/> fails.
/// </summary>
internal sealed class PatternState
{
    /// <summary>The sentinel character for positions before the start or after the end of the text.</summary>
    public const int NoCharacter = -1;

    public CharacterSet? Characters { get; init; }

    public PatternAnchor? Anchor { get; init; }

    public PatternState? Next { get; set; }

    public PatternState? Alternative { get; init; }

    public PatternAction? Action { get; init; }

    /// <summary>Whether a fork prefers <see cref="Alternative"/> to <see cref="Next"/>.</summary>
    public bool IsLazy { get; init; }

    public bool IsFinal => Next is null && Alternative is null;

    public long LastVisitedPass { get; set; }
}

/// <summary>The Perl features that a finite automaton lacks. Only <see cref="PatternSearch"/> runs them.</summary>
internal abstract record PatternAction
{
    /// <summary>A lookahead or lookbehind assertion.</summary>
    /// <param name="Start">For a lookbehind, an automaton that reads the text from right to left.</param>
    public sealed record Lookaround(PatternState Start, bool IsBehind, bool IsNegated) : PatternAction;

    public sealed record Atomic(PatternState Start) : PatternAction;

    /// <summary>Saves the current position. A group uses an even slot for its start and the next slot for its end.</summary>
    public sealed record Capture(int Slot) : PatternAction;

    public sealed record Backreference(int Slot, StringComparison Comparison) : PatternAction;
}
