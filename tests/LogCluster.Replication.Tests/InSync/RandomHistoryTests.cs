using LogCluster.Replication.InSync;

namespace LogCluster.Replication.Tests.InSync;

[Trait("Category", "Slow")]
public sealed class RandomHistoryTests
{
    private const int SeedsOfATest = 60;
    private const int SeedsOfABugMax = 1_000;

    public static TheoryData<string> Bugs => [.. InjectedInSyncBugs.All.Keys];

    [Theory]
    [InlineData(0)]
    [InlineData(1)]
    [InlineData(2)]
    [InlineData(3)]
    public void Committed_records_are_never_lost_or_changed(int part)
    {
        var acknowledged = 0;
        for (var seed = part * SeedsOfATest; seed < (part + 1) * SeedsOfATest; seed++)
        {
            using var history = new RandomHistory(seed, InSyncRules.Default);
            var violation = history.Run();
            Assert.True(violation is null, $"seed {seed}: {violation}");
            acknowledged += history.AcknowledgedCount;
        }

        Assert.True(acknowledged > SeedsOfATest * 10, $"only {acknowledged} records were acknowledged");
    }

    [Theory]
    [MemberData(nameof(Bugs))]
    public void An_injected_bug_is_caught(string bug)
    {
        for (var seed = 0; seed < SeedsOfABugMax; seed++)
        {
            using var history = new RandomHistory(seed, InjectedInSyncBugs.All[bug]);
            try
            {
                if (history.Run() is not null)
                    return;
            }
            catch (Exception e) when (e is Core.InvariantViolationException or IndexOutOfRangeException)
            {
                // A failed assertion also catches the bug.
                return;
            }
        }

        Assert.Fail($"The bug was not caught in {SeedsOfABugMax} histories.");
    }
}
