using LogCluster.DeliveryEngine.Routing;

namespace LogCluster.Broker.Tests.Exchanges;

public sealed class RoutingWorkTests
{
    [Fact]
    public void A_change_leaves_the_former_tree_as_it_was()
    {
        var both = new PatternTree<int>(Comparer<int>.Default).With("a.*", 1).With("a.#", 2);
        var one = both.Without("a.*", 1);
        Assert.Equal([1, 2], Match(both, "a.b", new(Router.StepsMax)).Order());
        Assert.Equal([2], Match(one, "a.b", new(Router.StepsMax)));
        Assert.Empty(Match(one.Without("a.#", 2), "a.b", new(Router.StepsMax)));
    }

    [Fact]
    public void A_long_key_stops_at_the_limit()
    {
        var tree = new PatternTree<int>(Comparer<int>.Default).With(string.Join('.', Enumerable.Repeat("#", 100)), 1);
        var work = new RoutingWork(Router.StepsMax);
        Assert.Empty(Match(tree, string.Join('.', Enumerable.Repeat("a", 60_000)), work));
        Assert.True(work.IsExceeded);
        Assert.InRange(work.ChargedSteps, 1, Router.StepsMax);
    }

    [Fact]
    public void The_conditions_of_header_bindings_count()
    {
        var index = Enumerable
            .Range(0, 100)
            .Aggregate(new HeaderIndex<int>(Comparer<int>.Default), (some, one) => some.With([new("a", null)], needsAll: true, one));
        var work = new RoutingWork(stepsMax: 150);
        index.Match([("a", "")], [], work);
        Assert.True(work.IsExceeded);
    }

    private static List<int> Match(PatternTree<int> tree, string key, RoutingWork work)
    {
        List<int> matches = [];
        tree.Match([key], matches, work);
        return matches;
    }
}
