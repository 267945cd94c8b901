namespace LogCluster.Rules.Patterns;

/// <summary>A condition on the place between two characters, such as <c>^</c> or <c>\b</c>.</summary>
internal delegate bool PatternAnchor(int before, int after);

/// <summary>
/// A state of a nondeterministic automaton. A state with <see cref="Characters"/> consumes one matching character. Any other state
/// continues to <see cref="Next"/> and <see cref="Alternative"/> without consuming one, unless its <see cref="Anchor"/> fails.
/// </summary>
internal sealed class PatternState
{
    /// <summary>Stands in for the character before the start of a text, and for the one after its end.</summary>
    public const int NoCharacter = -1;

    public CharacterSet? Characters { get; init; }

    public PatternAnchor? Anchor { get; init; }

    public PatternState? Next { get; set; }

    public PatternState? Alternative { get; init; }

    public long LastVisitedPass { get; set; }
}
