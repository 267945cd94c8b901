namespace LogCluster.Metadata.Tests.Controllers.Histories;

/// <summary>
/// Random histories of registrations, failures, reassignments, elections and ISR changes keep every rule of <see cref="ImageRules"/>.
/// </summary>
[Trait("Category", "Slow")]
public sealed class RandomHistoryTests
{
    private const int SeedCount = 40;
    private const int StepCount = 150;

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public void Random_histories_keep_every_rule(bool tracksEligible)
    {
        for (var seed = 1; seed <= SeedCount; seed++)
        {
            try
            {
                var history = new ClusterHistory(seed, tracksEligible);
                for (var step = 0; step < StepCount; step++)
                    history.Step();
                history.End();
            }
            catch (Exception e)
            {
                Assert.Fail($"Seed {seed}: {e}");
            }
        }
    }
}
