using Confluent.Kafka;

namespace LogCluster.Cli.Tests.Support;

/// <summary>Search, history and verdicts, for LogCluster and for Apache Kafka.</summary>
internal static class InspectionScenarios
{
    public static async Task One_record_is_found_in_every_way(Logctl logctl, string bootstrap, string name)
    {
        await logctl.CreateTopicsAsync(name, "--partitions 12");
        await logctl.LinesAsync(
            $"produce {name} --key-separator :",
            string.Join('\n', Enumerable.Range(0, 999).Select(number => $"{(number < 600 ? "hot" : $"k{number}")}:hay"))
        );
        await logctl.LinesAsync(
            $"produce {name} --key needle --header ce_id=m-7 --header zone=eu",
            """{"items":[{"sku":"A"},{"sku":7}]}"""
        );
        foreach (
            var condition in new[]
            {
                "--key needle",
                "--id m-7",
                "--header zone=eu",
                "--text sku",
                "--json items.sku=7 --json items.sku=A --from 1h",
            }
        )
            Assert.Equal(["needle"], await logctl.ColumnsAsync($"search {name} {condition}", "key"));
        Assert.Empty(await logctl.LinesAsync($"search {name} --key needle --to 1h"));
        Assert.Empty(await logctl.LinesAsync($"search {name} --json items.sku=B"));
        Assert.Equal(["686179", "686179"], await logctl.ColumnsAsync($"search {name} --text hay --count 2 --hex", "value"));
        Assert.Equal("hot 60", (await logctl.ColumnsAsync($"topics analyze {name} --by key", "key", "percent"))[0]);
        Assert.Equal(
            $"{Core.Partitioner.ForKey("hot"u8, 12)}",
            (await logctl.ColumnsAsync($"topics analyze {name} --by partition", "partition"))[0]
        );

        using var producer = new ProducerBuilder<string, string>(new ProducerConfig { BootstrapServers = bootstrap }).Build();
        await producer.ProduceAsync(name, new() { Key = "needle", Value = "of librdkafka" });
        Assert.StartsWith("Found 2 matches in ", (await logctl.RunAsync($"search {name} --key needle")).Errors, StringComparison.Ordinal);
    }

    public static async Task Moves_of_a_group_are_remembered_and_undone(Logctl logctl, string name)
    {
        await logctl.CreateTopicsAsync(name, "--partitions 1");
        await logctl.LinesAsync($"produce {name} --key-separator :", "a:0\nb:1\nc:2\nd:3\n");
        (await logctl.RunAsync($"offsets reset {name} --topic {name} --to 2026-01-31T12:00+01:00"))
            .Failed(0, "means 2026-01-31T11:00:00.000Z")
            .Failed(0, "does not exist");
        await logctl.LinesAsync($"consume {name} --group {name} --count 1");
        await logctl.LinesAsync($"offsets reset {name} --topic {name} --to-key d --execute");
        Assert.Equal(["commit  1", "reset 1 3"], await logctl.ColumnsAsync($"offsets history {name}", "event", "from", "to"));
        Assert.StartsWith("logctl at ", (await logctl.ColumnsAsync($"offsets history {name}", "by"))[0], StringComparison.Ordinal);
        Assert.Equal(["3 1"], await logctl.ColumnsAsync($"offsets undo {name} --execute", "current", "new"));
        await logctl.LinesAsync($"groups delete {name} --execute");
        await logctl.LinesAsync($"offsets undo {name} --execute");
        Assert.Equal(["b", "c"], await logctl.ColumnsAsync($"offsets peek {name} --count 2", "key"));
        await logctl.LinesAsync($"offsets commit {name}-worse --offset {name}:0=0 --execute");
        Assert.Equal([$"{name}-worse 4", $"{name} 3"], await logctl.ColumnsAsync($"offsets lag --topic {name}", "group", "lag"));
        Assert.Contains(await logctl.LinesAsync("consume __consumer_offsets"), line =>
            line.Contains($$"""{"group":"{{name}}-worse","topic":""", StringComparison.Ordinal)
        );
    }

    public static async Task A_skipped_record_is_traced_through_its_dead_letter(Logctl logctl, string name)
    {
        await logctl.CreateTopicsAsync($"{name} dlq.{name}", "--partitions 1");
        await logctl.LinesAsync($"produce {name}", "poison\ngood");
        await logctl.LinesAsync($"offsets commit {name} --offset {name}:0=0 --execute");
        await logctl.LinesAsync($"offsets skip {name} {name}:0 --dead-letter dlq.{name} --execute");
        await logctl.LinesAsync($"deadletters redrive dlq.{name} --execute");
        Assert.Equal(
            [$"{name}:0:0 written", $"{name}:0:0 passed", $"dlq.{name}:0:0 failed", $"{name}:0:2 redriven", $"{name}:0:2 not passed"],
            await logctl.ColumnsAsync($"trace {name}:0:0", "record", "event")
        );
        await logctl.LinesAsync($"consume {name} --share-group {name}-queue --count 1 --follow --ack release");
        Assert.Contains(
            $"by group {name}-queue, which is at offset 0, after 1 attempt",
            await logctl.ColumnsAsync($"trace {name}:0:0", "details"),
            StringComparer.Ordinal
        );
    }

    public static async Task A_member_that_hangs_is_named(Logctl logctl, string bootstrap, string name)
    {
        await logctl.CreateTopicsAsync(name, "--partitions 1");
        await logctl.LinesAsync($"produce {name}", "fine\nhangs");
        using var member = new ConsumerBuilder<Ignore, Ignore>(
            new ConsumerConfig
            {
                BootstrapServers = bootstrap,
                GroupId = name,
                ClientId = "till",
                EnableAutoCommit = false,
                AutoOffsetReset = AutoOffsetReset.Earliest,
            }
        ).Build();
        member.Subscribe(name);
        member.Commit(member.Consume(TimeSpan.FromMinutes(1)));
        await logctl.UntilAsync("Stuck", $"groups diagnose {name} --observe 2s", "verdict");
        var told = await logctl.LinesAsync($"groups diagnose {name} --observe 2s");
        Assert.Matches($@"^{name} is stuck at offset 1 of {name}-0 since 20.*, in member till-.* \(till at ", told[0]);
        Assert.Equal(["hangs"], await logctl.ColumnsAsync(told[^1]["Next: logctl ".Length..], "value"));
        (await logctl.RunAsync($"offsets reset {name} --all-topics --to latest")).Failed(0, "is running");
    }
}
