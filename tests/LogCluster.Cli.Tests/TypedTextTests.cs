using LogCluster.Admin.Topics;
using LogCluster.Cli.Tests.Live;
using LogCluster.Wording;

namespace LogCluster.Cli.Tests;

/// <summary>The times that users type, and the commands that they copy.</summary>
public sealed class TypedTextTests(LiveBroker live) : IClassFixture<LiveBroker>
{
    [Theory]
    [InlineData("2023-11-14T22:13:20Z")]
    [InlineData("2023-11-14t22:13:20z")]
    [InlineData("2023-11-14 22:13:20 UTC")]
    [InlineData("2023-11-14 22:13:20,000")]
    [InlineData("2023-11-14T22:13:20.000000000Z")]
    [InlineData("2023-11-15T03:43:20+0530")]
    [InlineData("2023-11-15 3:43:20 +05:30")]
    [InlineData("2023-11-14 14:13:20-08")]
    [InlineData("@1700000000000")]
    [InlineData("@1700000000")]
    public void The_usual_spellings_of_a_time_are_equal(string text) =>
        Assert.Equal(new OffsetPosition.Since(1_700_000_000_000), PositionText.TryParse(text));

    [Theory]
    [InlineData("2023-11-14 22:13:20 IST")]
    [InlineData("11/12/2023")]
    [InlineData("2023-02-30")]
    [InlineData("2023-11-14T22:13:20+053")]
    public void An_ambiguous_or_impossible_time_is_rejected(string text) => Assert.Null(PositionText.TryParse(text));

    [Theory]
    [InlineData("night shift")]
    [InlineData("it's $(id) & `id`; *")]
    [InlineData("--execute")]
    [InlineData("-o")]
    [InlineData("tab\tand\nline 'two' \\n")]
    public async Task A_suggested_command_works_for_any_name(string group)
    {
        var topic = await live.NewTopicAsync(1);
        var commit = $"logctl offsets commit {SafeText.Arguments(group, $"--offset {topic}:0=0 --execute")}";
        Assert.Equal(commit, SafeText.Escape(commit));
        (await live.Logctl.RunInShellAsync(commit)).Succeeded();
        Assert.Contains(group, await live.Logctl.ColumnsAsync("groups list", "group"), StringComparer.Ordinal);

        (await live.Logctl.RunInShellAsync($"logctl groups delete {SafeText.Arguments(group)}")).Failed(0, "Nothing was changed.");
    }
}
