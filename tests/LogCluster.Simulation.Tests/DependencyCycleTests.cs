using LogCluster.Simulation.Transactions;

namespace LogCluster.Simulation.Tests;

/// <summary>
/// No injected bug makes a circle of dependencies without another violation that is found first, so here is the search alone.
/// </summary>
[Trait("Category", "Smoke")]
public sealed class DependencyCycleTests
{
    [Fact]
    public void Partitions_with_different_orders_of_the_same_transactions_are_G0()
    {
        var (earlier, later) = (Lasting(0, 1, 2), Lasting(1, 3, 4));

        Assert.Null(
            DependencyCycle.Find(
                [earlier, later],
                [
                    [earlier, later],
                    [earlier, later],
                ]
            )
        );
        Assert.StartsWith(
            "G0: ",
            DependencyCycle.Find(
                [earlier, later],
                [
                    [earlier, later],
                    [later, earlier],
                ]
            ),
            StringComparison.Ordinal
        );
    }

    [Fact]
    public void Transactions_that_read_each_other_are_G1c()
    {
        var (one, other) = (Lasting(0, 1, 4), Lasting(1, 2, 3));
        one.Read.Add(other);
        Assert.Null(
            DependencyCycle.Find(
                [one, other],
                [
                    [other, one],
                ]
            )
        );
        other.Read.Add(one);
        Assert.StartsWith(
            "G1c: ",
            DependencyCycle.Find(
                [one, other],
                [
                    [other, one],
                ]
            ),
            StringComparison.Ordinal
        );
    }

    [Fact]
    public void Open_transactions_may_interleave_their_writes()
    {
        var (one, other) = (Lasting(0, 1, 3), Lasting(1, 2, 4));

        Assert.Null(
            DependencyCycle.Find(
                [one, other],
                [
                    [one, other, one],
                    [other, one, other],
                ]
            )
        );
    }

    private static SentTransaction Lasting(int ordinal, int from, int to) =>
        new(ordinal, $"id-{ordinal}", TimeSpan.FromSeconds(from)) { EndedAt = TimeSpan.FromSeconds(to) };
}
