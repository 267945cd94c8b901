using Xunit.Abstractions;

namespace LogCluster.Simulation.Tests;

/// <summary>A simulator that never finds a violation proves nothing, so it must catch each injected bug.</summary>
public sealed class StorageBugTests(ITestOutputHelper output)
{
    public static TheoryData<string> Names => BugHunt.BugsOf("node");

    [Theory]
    [MemberData(nameof(Names))]
    public void An_injected_bug_in_a_node_is_caught(string name) => BugHunt.Catch("node", name, output);
}
