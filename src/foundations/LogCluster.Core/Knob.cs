using System.Runtime.CompilerServices;

namespace LogCluster.Core;

/// <summary>
/// Provides tunable sizes and limits that must not affect results, such as buffer sizes. Real nodes always use the production value. The
/// simulator derives smaller values from its seed, so that small workloads reach every boundary, as FoundationDB's knobs do.
/// </summary>
public static class Knob
{
    [ThreadStatic]
    private static KnobSource? Source;

    /// <summary>Returns the production value, or the value that the simulator has chosen for this knob.</summary>
    /// <param name="min">The smallest value with which the code has to work.</param>
    public static int Of(int real, int min = 1, [CallerMemberName] string name = "") => Source?.Invoke(name, min, real) ?? real;

    /// <summary>Runs an action on this thread with knob values from the given source.</summary>
    public static void With(KnobSource source, Action run)
    {
        var former = Source;
        Source = source;
        try
        {
            run();
        }
        finally
        {
            Source = former;
        }
    }
}

/// <summary>
/// Chooses a knob's value between <paramref name="min"/> and <paramref name="real"/>. The same arguments must always yield the same value.
/// </summary>
public delegate int KnobSource(string name, int min, int real);
