using LogCluster.Core;
using Xunit.Sdk;

namespace LogCluster.Broker.Tests.Support;

/// <summary>Runs a test against a model once for each seed, with tiny knobs so that little data crosses every boundary.</summary>
internal static class Seeds
{
    private const int Count = 40;

    public static void Pass(Action<Random> run) => Assert.Null(FirstFailure(run));

    /// <summary>For an injected bug: a comparison with the model has to fail.</summary>
    public static void Catch(Action<Random> run) => Assert.NotNull(FirstFailure(run));

    private static string? FirstFailure(Action<Random> run)
    {
        for (var seed = 1; seed <= Count; seed++)
        {
            try
            {
                Knob.With((_, min, real) => Math.Min(real, min * (1 + (seed % 3))), () => run(new Random(seed)));
            }
            catch (XunitException e)
            {
                return $"seed {seed}: {e.Message}";
            }
        }

        return null;
    }
}
