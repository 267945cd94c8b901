using LogCluster.Harness;

namespace LogCluster.Simulation.Tests;

[Trait("Category", "Smoke")]
public sealed class RotationTests
{
    [Theory]
    [InlineData(1)]
    [InlineData(3)]
    [InlineData(23)]
    public void Any_four_consecutive_counter_values_select_every_case(int count)
    {
        var cases = Enumerable.Range(0, count).ToList();

        var turns = Enumerable.Range(7, 4).Select(counter => Rotation.Select(cases, $"{counter}").ToList()).ToList();

        Assert.Equal(cases, turns.SelectMany(turn => turn).Distinct().Order());
        Assert.All(turns, turn => Assert.InRange(turn.Count, 1, (count + 3) / 4));
    }

    [Fact]
    public void Every_case_runs_without_a_counter() => Assert.Equal([1, 2, 3], Rotation.Select([1, 2, 3], counter: ""));

    [Fact]
    public void An_invalid_counter_is_rejected() => Assert.Throws<FormatException>(() => Rotation.Select([1, 2, 3], "-1"));
}
