using LogCluster.Node.Groups;
using LogCluster.Rules.Diagnosis;

namespace LogCluster.Broker.Tests.Groups;

public sealed class SamplingScheduleTests
{
    [Fact]
    public void Unused_groups_are_sampled_once_in_a_window_and_the_others_in_every_round()
    {
        var turns = new SamplingSchedule();
        var groups = Enumerable.Range(0, 10_000).Select(number => (Id: $"{number}", HasMembers: number == 0)).ToList();
        Assert.Equal(10_000, Round().Count);

        var counts = Enumerable.Range(0, GroupMemory.SamplesPerWindow).SelectMany(_ => Round()).CountBy(id => id).ToDictionary();
        Assert.Equal(10_000, counts.Count);
        Assert.Equal((GroupMemory.SamplesPerWindow, GroupMemory.SamplesPerWindow), (counts["0"], counts["1"]));
        Assert.InRange(counts.Values.Sum(), 10_000, 10_100);

        List<string> Round()
        {
            var sampled = turns.Next(groups).Sampled;
            sampled.ForEach(id => turns.OnJudged(id, id == "1" ? Condition.NoMembers : Condition.Stopped));
            return sampled;
        }
    }
}
