using LogCluster.Cli.Tests.Support;

namespace LogCluster.Cli.Tests.Live;

/// <summary>The first commands that a new user types.</summary>
public sealed class EmptyClusterTests
{
    [Fact]
    public async Task An_empty_list_is_a_sentence_for_people_and_an_empty_result_for_programs()
    {
        await using var node = await BrokerProcess.StartAsync();
        var logctl = new Logctl(node.Bootstrap);
        foreach (
            var (typed, sentence) in new[]
            {
                ("topics list", "No topics."),
                ("topics describe", "No topics."),
                ("topics analyze", "No topics."),
                ("groups list", "No groups."),
                ("offsets list", "No committed offsets."),
                ("offsets lag", "No groups."),
                ("partitions moves", "No reassignments are in progress."),
            }
        )
        {
            var shown = (await logctl.RunAsync(typed)).Succeeded();
            Assert.Empty(shown.Output);
            Assert.StartsWith(sentence, shown.Errors, StringComparison.Ordinal);
            var json = (await logctl.RunAsync($"{typed} --output json")).Succeeded();
            Assert.Equal(("[]\n", ""), (json.Output, json.Errors));
        }
    }
}
