using System.Runtime.CompilerServices;

namespace LogCluster.Core;

/// <summary>
/// A size or a limit that must not change any result: that of a buffer, a chunk or a turn. A node always has the real value. The simulator
/// draws smaller ones from its seed, so that little data crosses every boundary, as with the knobs of FoundationDB.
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

/// <summary>Returns a value from <paramref name="min"/> to <paramref name="real"/>, always the same one for the same arguments.</summary>
public delegate int KnobSource(string name, int min, int real);
