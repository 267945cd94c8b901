using System.Diagnostics;
using System.Diagnostics.CodeAnalysis;
using System.Runtime.CompilerServices;

namespace LogCluster.Core;

/// <summary>Assertions that also run in release builds, so that a broken invariant throws before it reaches the disk.</summary>
public static class Invariant
{
    public static void Check(
        [DoesNotReturnIf(false)] bool condition,
        [CallerArgumentExpression(nameof(condition))] string? expression = null
    )
    {
        if (!condition)
            Fail(expression);
    }

    [DoesNotReturn, StackTraceHidden, MethodImpl(MethodImplOptions.NoInlining)]
    public static void Fail(string? what) => throw new InvariantViolationException($"Invariant does not hold: {what}");
}

/// <summary>Thrown when an invariant fails, which indicates a bug. Only the affected unit fails; see "Faults" in ARCHITECTURE.md.</summary>
public sealed class InvariantViolationException(string message) : Exception(message);
