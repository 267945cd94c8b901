using LogCluster.Admin.Groups;
using LogCluster.Admin.Operations;
using LogCluster.Admin.Positions;
using LogCluster.Cli.Tests.Support;
using LogCluster.Protocol;

namespace LogCluster.Cli.Tests.Live;

public sealed class QueueSkipTests
{
    [Fact]
    public async Task A_share_group_skips_single_records_and_its_previews_count_what_is_finished()
    {
        await using var node = await BrokerProcess.StartAsync(["offsets.topic.num.partitions=1"]);
        var logctl = new Logctl(node.Bootstrap);
        await logctl.LinesAsync("topics create jobs");
        await logctl.LinesAsync("produce jobs", "a\nb\nc\nd\ne\nf");
        const string Take = "consume jobs --share-group workers --follow --count";
        Assert.Equal(["a"], await logctl.LinesAsync($"{Take} 1"));
        Assert.Equal(["b"], await logctl.LinesAsync($"{Take} 1 --ack release"));
        Assert.Equal(["d"], await logctl.ColumnsAsync("offsets skip workers jobs:0 --offset 3 --execute", "value"));
        (await logctl.RunAsync("offsets skip workers jobs:0 --offset 3")).Failed(1, "has already acknowledged offset 3");
        Assert.Contains("skips 3 records.", await PreviewAsync(5), StringComparison.Ordinal);
        Assert.Contains("reads 2 records again.", await PreviewAsync(0), StringComparison.Ordinal);
        Assert.Equal(["b"], await logctl.ColumnsAsync("offsets skip workers jobs:0 --execute", "value"));
        await logctl.LinesAsync("offsets reset workers --topic jobs --to 3 --execute");
        Assert.Equal(["e", "f"], await logctl.LinesAsync($"{Take} 2"));

        async Task<string> PreviewAsync(int offset) => (await logctl.RunAsync($"offsets reset workers --topic jobs --to {offset}")).Errors;
    }

    [Theory]
    [InlineData(false, 1, 1, 49)]
    [InlineData(false, 50, 1, 0)]
    [InlineData(true, 10, 1, 0)]
    public void A_preview_warns_where_the_coordinator_forgets_finished_records(bool hasOutline, long to, long skipped, long forgotten)
    {
        var id = new TopicPartition("jobs", 0);
        var notes = hasOutline ? new QueueNotes { Outline = VersionPrefix.Encode(new QueueOutline { HasPriorities = true }) } : null;
        var warnings = QueueForecast
            .Of(
                [new OffsetMove(id, 0, to)],
                new Dictionary<TopicPartition, GroupOffset> { [id] = new(0, 0, null) { Queue = QueueState.Of(lag: 1, notes) } },
                new Dictionary<TopicPartition, long> { [id] = 50 }
            )
            .ToList();
        Assert.Equal(new PlanWarning.PositionMoves(skipped, 0) { MaySkipFewer = to < 50 }, warnings[0]);
        Assert.Equal(forgotten, warnings.OfType<PlanWarning.FinishedRecordsForgotten>().Sum(warning => warning.CountMax));
    }
}
