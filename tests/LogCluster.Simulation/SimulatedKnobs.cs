using LogCluster.Core;

namespace LogCluster.Simulation;

/// <summary>
/// Draws the <see cref="Knob"/>s of a seed. Of each knob a quarter of the seeds have the real value, a quarter the smallest one, and the
/// others a value in between, on a logarithmic scale. A value depends only on seed and knob, so a new knob changes no other.
/// </summary>
public static class SimulatedKnobs
{
    public static KnobSource Of(int seed)
    {
        var drawn = new Dictionary<(string Name, int Min, int Real), int>();
        return (name, min, real) =>
            drawn.TryGetValue((name, min, real), out var value)
                ? value
                : drawn[(name, min, real)] = Draw(new Random(name.Aggregate(unchecked((seed * 1_000_003) + real), Mix)), min, real);
    }

    private static int Mix(int hash, char next) => unchecked((hash ^ next) * 16_777_619);

    private static int Draw(Random random, int min, int real) =>
        random.Next(4) switch
        {
            0 => real,
            1 => min,
            _ => (int)(min * Math.Pow((double)real / min, random.NextDouble())),
        };
}
