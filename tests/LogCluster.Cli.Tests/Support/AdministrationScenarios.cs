using System.Text.Json;

namespace LogCluster.Cli.Tests.Support;

/// <summary>
/// Administration of groups, configuration and partitions, on any broker. Each scenario gets names that no other test uses.
/// </summary>
internal static class AdministrationScenarios
{
    private const int Records = 20;

    private static async Task<string> NewTopicAsync(Logctl logctl, string name)
    {
        await logctl.CreateTopicsAsync(name, "--partitions 2");
        foreach (var partition in new[] { 0, 1 })
            (
                await logctl.RunAsync(
                    $"produce {name} --partition {partition}",
                    string.Concat(Enumerable.Range(0, Records).Select(i => $"{i}\n"))
                )
            ).Succeeded();
        return name;
    }

    public static async Task A_group_member_commits_the_offsets_of_printed_records(Logctl logctl, string name)
    {
        await NewTopicAsync(logctl, name);
        Assert.Equal(15, (await logctl.RunAsync($"consume {name} --group {name} --count 15")).Succeeded().Lines.Length);
        var lag = (await logctl.RunAsync($"offsets lag {name} -o jsonl")).Succeeded().Objects;
        Assert.Equal(15, lag.Sum(Committed));
        Assert.All(lag, row => Assert.Equal(row.GetProperty("end").GetInt64() - Committed(row), row.GetProperty("lag").GetInt64()));
        Assert.All(lag, row => Assert.InRange(row.GetProperty("lagSeconds").GetDouble(), 0, 600));
        Assert.Equal(2 * Records - 15, (await logctl.RunAsync($"consume {name} --group {name}")).Succeeded().Lines.Length);
        var total = (await logctl.RunAsync($"offsets lag {name} --total -o jsonl")).Succeeded().Objects.Single();
        Assert.Equal(0, total.GetProperty("lag").GetInt64());
        Assert.Equal(0, total.GetProperty("lagSeconds").GetDouble());
    }

    /// <summary>A partition that the group has not read yet has no committed offset.</summary>
    private static long Committed(JsonElement row) =>
        row.GetProperty("committed") is { ValueKind: JsonValueKind.Number } offset ? offset.GetInt64() : 0;

    public static async Task Groups_are_listed_described_and_deleted(Logctl logctl, string name)
    {
        await NewTopicAsync(logctl, name);
        (await logctl.RunAsync($"consume {name} --group {name} --count 1")).Succeeded();
        var listed = (await logctl.RunAsync("groups list --state empty -o jsonl")).Succeeded().Objects;
        Assert.Contains(listed, group => group.GetProperty("group").GetString() == name);
        Assert.Equal(
            "Empty",
            (await logctl.RunAsync($"groups describe {name} --members -o jsonl"))
                .Succeeded()
                .Objects.Single()
                .GetProperty("state")
                .GetString()
        );
        Assert.Contains("would delete", (await logctl.RunAsync($"groups delete {name}")).Succeeded().Output, StringComparison.Ordinal);
        (await logctl.RunAsync($"groups describe {name}")).Succeeded();
        (await logctl.RunAsync($"groups delete {name} --execute")).Succeeded();
        (await logctl.RunAsync($"groups describe {name}")).Failed(1, "GROUP_ID_NOT_FOUND");
    }

    public static async Task Groups_with_members_cannot_be_changed(Logctl logctl, string name)
    {
        await NewTopicAsync(logctl, name);
        using var member = logctl.Start($"consume {name} --group {name} --follow");
        using var limit = new CancellationTokenSource(TimeSpan.FromSeconds(90));
        for (var i = 0; i < 2 * Records; i++)
            await member.StandardOutput.ReadLineAsync(limit.Token);
        var described = (await logctl.RunAsync($"groups describe {name} --members -o jsonl")).Succeeded().Objects.Single();
        var memberId = described.GetProperty("member").GetString()!;
        Assert.Equal(
            [$"{name}-0", $"{name}-1"],
            described.GetProperty("partitions").EnumerateArray().Select(partition => partition.GetString())
        );
        var partitions = (await logctl.RunAsync($"groups describe {name} -o jsonl")).Succeeded().Objects;
        Assert.Equal([0, 1], partitions.Select(row => row.GetProperty("partition").GetInt32()));
        Assert.All(partitions, row => Assert.Equal(memberId, row.GetProperty("member").GetString()));
        Assert.All(partitions, row => Assert.Equal(Records, row.GetProperty("end").GetInt64()));
        (await logctl.RunAsync($"offsets reset {name} --all-topics --to earliest --execute")).Failed(1, memberId);
        (await logctl.RunAsync($"groups delete {name} --execute")).Failed(1, memberId);
        Signals.Send(member.Id, 2);
        await member.WaitForExitAsync(limit.Token);
        Assert.Equal(0, member.ExitCode);
        (await logctl.RunAsync($"offsets reset {name} --all-topics --to earliest --execute")).Succeeded();
        Assert.Equal(2 * Records, (await logctl.RunAsync($"consume {name} --group {name}")).Succeeded().Lines.Length);
    }

    public static async Task Offsets_are_reset_to_every_kind_of_position(Logctl logctl, string name)
    {
        await NewTopicAsync(logctl, name);
        (await logctl.RunAsync($"offsets commit {name} --offset {name}:0=5 --offset {name}:1=7")).Succeeded();
        (await logctl.RunAsync($"offsets list {name}")).Failed(1, "GROUP_ID_NOT_FOUND");
        (await logctl.RunAsync($"offsets commit {name} --offset {name}:0=5 --offset {name}:1=7 --execute")).Succeeded();
        await AssertOffsetsAsync(logctl, name, 5, 7);
        var plan = (await logctl.RunAsync($"offsets reset {name} --topic {name}:0 --to latest -o jsonl")).Succeeded();
        Assert.Contains("Nothing was changed", plan.Errors, StringComparison.Ordinal);
        Assert.Equal(Records - 5, plan.Objects.Single().GetProperty("difference").GetInt64());
        await AssertOffsetsAsync(logctl, name, 5, 7);
        foreach (
            var (where, first, second) in new[]
            {
                ("--to latest", Records, Records),
                ("--shift -3", Records - 3, Records - 3),
                ("--shift 100", Records, Records),
                ("--to 4", 4, 4),
                ("--to 2030-01-01", Records, Records),
                ("--to 1h", 0, 0),
                ("--to -2", Records - 2, Records - 2),
                ("--to earliest", 0, 0),
            }
        )
        {
            (await logctl.RunAsync($"offsets reset {name} --all-topics {where} --execute")).Succeeded();
            await AssertOffsetsAsync(logctl, name, first, second);
        }

        (await logctl.RunAsync($"offsets reset {name} --all-topics --to 21")).Failed(1, "is outside of");
    }

    public static async Task Exported_offsets_can_be_imported(Logctl logctl, string name)
    {
        using var directory = new TemporaryDirectory();
        await NewTopicAsync(logctl, name);
        (await logctl.RunAsync($"offsets commit {name} --offset {name}:0=5 --offset {name}:1=7 --execute")).Succeeded();
        var file = directory.Write("offsets.csv", (await logctl.RunAsync($"offsets export {name}")).Succeeded().Output);
        (await logctl.RunAsync($"offsets import {name}-copy {file} --execute")).Succeeded();
        Assert.Equal(await OffsetsAsync(logctl, name), await OffsetsAsync(logctl, $"{name}-copy"));
        (await logctl.RunAsync($"offsets delete {name} --topic {name}:0 --execute")).Succeeded();
        Assert.Equal([7], await OffsetsAsync(logctl, name));
        (await logctl.RunAsync($"offsets reset {name} --file {file} --execute")).Succeeded();
        await AssertOffsetsAsync(logctl, name, 5, 7);
    }

    private static async Task AssertOffsetsAsync(Logctl logctl, string group, params long[] expected) =>
        Assert.Equal(expected, await OffsetsAsync(logctl, group));

    private static async Task<IEnumerable<long>> OffsetsAsync(Logctl logctl, string group) =>
        (await logctl.RunAsync($"offsets describe {group} -o jsonl"))
            .Succeeded()
            .Objects.Select(row => row.GetProperty("offset").GetInt64())
            .ToList();

    public static async Task Configuration_keys_are_changed_one_by_one(Logctl logctl, string topic)
    {
        await logctl.CreateTopicsAsync(topic, "--config segment.ms=3600000");
        (await logctl.RunAsync($"config alter topic/{topic} --set retention.ms=1234 --validate-only")).Succeeded();
        Assert.DoesNotContain(
            "1234",
            (await logctl.RunAsync($"config describe topic/{topic} -o csv")).Succeeded().Output,
            StringComparison.Ordinal
        );
        (
            await logctl.RunAsync($"config alter topic/{topic} --set retention.ms=1234 --append cleanup.policy=compact --unset segment.ms")
        ).Succeeded();
        var keys = (await logctl.RunAsync($"config describe topic/{topic} -o jsonl"))
            .Succeeded()
            .Objects.ToDictionary(key => key.GetProperty("name").GetString()!, key => key.GetProperty("value").GetString());
        Assert.Equal("1234", keys["retention.ms"]);
        Assert.Equal("delete,compact", keys["cleanup.policy"]);
        Assert.False(keys.ContainsKey("segment.ms"));
        (await logctl.RunAsync($"topics alter {topic} --set retention.ms=5678 --subtract cleanup.policy=compact")).Succeeded();
        Assert.Equal(
            "5678",
            (await logctl.RunAsync($"config describe topic/{topic} --key retention.ms -o jsonl"))
                .Succeeded()
                .Objects.Single()
                .GetProperty("value")
                .GetString()
        );
        (await logctl.RunAsync($"config alter topic/{topic} --set retention.ms=never")).Failed(1, "INVALID_CONFIG");
    }

    public static async Task Partitions_are_added(Logctl logctl, string topic)
    {
        await logctl.CreateTopicsAsync(topic, "--partitions 1");
        (await logctl.RunAsync($"topics alter {topic} --partitions 3 --validate-only")).Succeeded();
        Assert.Single((await logctl.RunAsync($"topics describe {topic} -o jsonl")).Succeeded().Objects);
        (await logctl.RunAsync($"topics alter {topic} --partitions 3")).Succeeded();
        Assert.Equal(3, (await logctl.RunAsync($"topics describe {topic} -o jsonl")).Succeeded().Objects.Length);
        (await logctl.RunAsync($"topics alter {topic} --partitions 2")).Failed(1, "INVALID_PARTITIONS");
    }
}
