using Xunit.Abstractions;

namespace LogCluster.Simulation.Tests;

/// <summary>A simulator that never finds a violation proves nothing, so it must catch each injected bug.</summary>
public sealed class MistakeTests(ITestOutputHelper output)
{
    public static TheoryData<string> Names => MistakeHunt.BugsOf("node");

    [Theory]
    [MemberData(nameof(Names))]
    public void A_planted_mistake_in_a_node_is_caught(string name) => MistakeHunt.Catch("node", name, output);
}
