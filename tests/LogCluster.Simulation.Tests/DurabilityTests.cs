using LogCluster.Simulation.Durability;
using Xunit.Abstractions;

namespace LogCluster.Simulation.Tests;

public sealed class DurabilityTests(ITestOutputHelper output)
{
    private const int Seeds = 25;

    public static TheoryData<string> Mistakes => [.. DurabilityMistakeList.Names];

    [Fact]
    public void No_acknowledged_record_is_lost_and_no_damaged_one_is_served()
    {
        var runs = Enumerable.Range(1, Seeds).AsParallel().Select(seed => DurabilityScenario.Run(seed)).ToList();

        Assert.Empty(runs.Where(run => run.Violation is not null).Select(run => $"seed {run.Seed}: {run.Violation}"));
        // A workload that does nothing would violate nothing.
        Assert.True(runs.Sum(run => run.AcknowledgedRecords) > Seeds * 100);
    }

    [Fact]
    public void A_seed_with_compaction_replays_to_the_same_trace() =>
        Assert.Equal(DurabilityScenario.Run(17).TraceHash, DurabilityScenario.Run(17, keepTrace: true).TraceHash);

    [Theory]
    [MemberData(nameof(Mistakes))]
    public void A_planted_mistake_in_the_journal_or_in_compaction_is_caught(string name) =>
        MistakeHunt.Catch($"durability/{name}", seed => DurabilityScenario.Run(seed, name), output, seed => DurabilityScenario.Run(seed));
}
