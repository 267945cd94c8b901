using System.Runtime.CompilerServices;
using LogCluster.Rules.Patterns;

namespace LogCluster.SchemaFormats.Common;

/// <summary>
/// Limits the work and nesting depth of one operation, so that a malicious schema or record affects only its own request. One step is
/// roughly the cost of processing one byte. Exceeding a limit throws <see cref="WorkLimitException"/>. Not thread-safe.
/// </summary>
public sealed class WorkBudget(long steps = WorkBudget.RequestSteps)
{
    /// <summary>The default budget of a request: about one second of work.</summary>
    public const long RequestSteps = 50_000_000;

    /// <summary>The cost of visiting one part of a schema or of a value.</summary>
    internal const int PartSteps = 20;

    /// <summary>The cost of one regex step, including the memory of its backtracking.</summary>
    private const int SearchSteps = 6;

    private const int DepthMax = 300;
    private HashSet<string>? _chargedPatterns;
    private int _depth;

    public long StepsSpent { get; private set; }

    internal long StepsLeft => steps - StepsSpent;

    /// <summary>The cache of compiled patterns, shared with the budgets that <c>Next</c> creates.</summary>
    private PatternCache Patterns
    {
        get => field ??= new();
        init;
    }

    /// <summary>Returns the budget for the next task of a sequence. It reuses compiled patterns, but is charged for them again.</summary>
    public WorkBudget Next(long nextSteps) => new(nextSteps) { Patterns = Patterns.CostSteps > RequestSteps / 4 ? new() : Patterns };

    /// <summary>Searches a text for a regular expression. Returns null if the pattern is unsupported.</summary>
    internal bool? Matches(string pattern, string text)
    {
        Spend(1 + pattern.Length);
        var (regex, compilationSteps) = Patterns.Compile(pattern);
        if ((_chargedPatterns ??= new(StringComparer.Ordinal)).Add(pattern))
            Spend(compilationSteps);
        if (regex is null)
            return null;
        // A search that exceeds this limit also exceeds the budget.
        var limit = StepsLeft / SearchSteps;
        var left = limit;
        var result = regex.Match(text, ref left);
        Spend(SearchSteps * (limit - left));
        return result == RegexResult.Match;
    }

    public void Spend(long count)
    {
        StepsSpent += count;
        if (StepsLeft < 0)
            throw new WorkLimitException("It takes too much work.");
    }

    /// <summary>Enters one nesting level, until the result is disposed.</summary>
    public Level Descend()
    {
        Spend(PartSteps);
        if (_depth >= DepthMax || !RuntimeHelpers.TryEnsureSufficientExecutionStack())
            throw new WorkLimitException("It is nested too deeply, or refers to itself without end.");
        _depth++;
        return new(this);
    }

    public readonly struct Level(WorkBudget workBudget) : IDisposable
    {
        public void Dispose() => workBudget._depth--;
    }
}

/// <summary>Thrown when a schema is invalid or a value does not match it. The message is a sentence for the user.</summary>
public class SchemaException(string message, Exception? reason = null) : Exception(message, reason);

/// <summary>Thrown when a task exhausts its <see cref="WorkBudget"/>.</summary>
public sealed class WorkLimitException(string message) : SchemaException(message);
