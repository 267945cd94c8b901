namespace LogCluster.Rules.Patterns;

/// <summary>
/// Builds the states of one part of a pattern, and returns its start state. The automaton is built backwards: <paramref name="next"/> is
/// the state that follows the part. A repetition calls this once for each copy.
/// </summary>
internal delegate PatternState PatternPart(PatternState next);

/// <summary>
/// Builds a regex automaton with Thompson's construction. Every part creates a state, so the limit on states also limits the time of the
/// construction.
/// </summary>
internal sealed class PatternBuilder(int statesMax)
{
    /// <summary>Limits how deep the parser and the builder recurse.</summary>
    private const int DepthMax = 1_000;

    private int _depth;

    public int StateCount { get; private set; }

    /// <summary>Runs a nested parsing or building step. Throws <c>FormatException</c> if the nesting exceeds <c>DepthMax</c>.</summary>
    public T Nested<T>(Func<T> inner)
    {
        if (++_depth > DepthMax)
            throw new FormatException($"The pattern has more than {DepthMax} groups or repetitions inside each other.");
        var result = inner();
        _depth--;
        return result;
    }

    public PatternPart One(CharacterSet characters) => next => Counted(new PatternState { Characters = characters, Next = next });

    public PatternPart At(PatternAnchor anchor) => next => Counted(new PatternState { Anchor = anchor, Next = next });

    public PatternPart Doing(PatternAction action) => next => Counted(new PatternState { Action = action, Next = next });

    /// <summary>Builds a part as a separate automaton, for an action that runs a nested search.</summary>
    public PatternPart Enclosed(PatternPart part, Func<PatternState, PatternAction> actionOf) => next => Doing(actionOf(part(new())))(next);

    public PatternPart AnyOf(IReadOnlyList<PatternPart> parts) =>
        parts.Count == 1 ? parts[0] : next => parts.Select(part => part(next)).Aggregate((first, second) => Fork(first, second));

    /// <summary>Concatenates parts. An empty sequence must create a state too, or <c>((){1000}){1000}</c> would escape the limit.</summary>
    public PatternPart Sequence(IReadOnlyList<PatternPart> parts) =>
        parts.Count == 1
            ? parts[0]
            : next => Counted(new PatternState { Next = parts.Reverse().Aggregate(next, (rest, part) => part(rest)) });

    /// <summary>Builds a repetition of a part, from <c>min</c> to <c>max</c> times.</summary>
    /// <param name="max">Null for no limit.</param>
    public PatternPart Repeated(PatternPart part, int min, int? max, bool isLazy) =>
        next =>
            Nested(() =>
            {
                // Without a maximum, this state is the head of the loop; otherwise it only leads to next.
                var first = Fork(null, next, isLazy);
                if (max is null)
                    first.Next = part(first);
                for (var optional = min; optional < max; optional++)
                    first = Fork(part(first), next, isLazy);
                for (var required = 0; required < min; required++)
                    first = part(first);
                return first;
            });

    private PatternState Fork(PatternState? next, PatternState alternative, bool isLazy = false) =>
        Counted(
            new PatternState
            {
                Next = next,
                Alternative = alternative,
                IsLazy = isLazy,
            }
        );

    private PatternState Counted(PatternState state) =>
        ++StateCount <= statesMax ? state : throw new FormatException($"The pattern requires more than {statesMax} states.");
}
