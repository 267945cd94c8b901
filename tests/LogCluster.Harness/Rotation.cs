using System.Globalization;

namespace LogCluster.Harness;

/// <summary>
/// Selects which of the slowest test cases a run includes. <c>make ci</c> sets the environment variable ROTATION from the committed counter
/// in <c>tests/setup/rotation</c>, so every run of a commit selects the same cases. Without the variable, all cases run.
/// </summary>
public static class Rotation
{
    /// <summary>This many consecutive counter values include every case.</summary>
    private const int Period = 4;

    /// <summary>Returns the cases of this run. Even a list that is shorter than the period contributes one case.</summary>
    public static IEnumerable<T> Select<T>(IReadOnlyList<T> cases) => Select(cases, Environment.GetEnvironmentVariable("ROTATION"));

    /// <summary>Returns the cases for a counter value. Throws <see cref="FormatException"/> for an invalid counter.</summary>
    public static IEnumerable<T> Select<T>(IReadOnlyList<T> cases, string? counter)
    {
        if (string.IsNullOrEmpty(counter))
            return cases;
        var (turn, period) = (int.Parse(counter, NumberStyles.None, CultureInfo.InvariantCulture), Math.Min(Period, cases.Count));
        return cases.Where((_, index) => index % period == turn % period);
    }
}
