using System.Runtime.CompilerServices;
using LogCluster.Rules.Patterns;

namespace LogCluster.SchemaFormats.Common;

/// <summary>
/// Limits the work and the depth of one task, so a hostile schema or record costs only its request. A step is about the work for one byte.
/// Beyond a limit it throws <see cref="WorkLimitException"/>. Not thread-safe.
/// </summary>
public sealed class WorkBudget(long steps = WorkBudget.RequestSteps)
{
    /// <summary>The default budget of a request: about one second of work.</summary>
    public const long RequestSteps = 50_000_000;

    /// <summary>The cost of visiting one part of a schema or of a value.</summary>
    internal const int PartSteps = 20;

    private const int DepthMax = 300;
    private int _depth;

    public long StepsSpent { get; private set; }

    internal long StepsLeft => steps - StepsSpent;

    /// <summary>The cache of patterns compiled by this task. The value is null for an unsupported pattern.</summary>
    internal Dictionary<string, PatternMatcher?> Patterns => field ??= new(StringComparer.Ordinal);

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
