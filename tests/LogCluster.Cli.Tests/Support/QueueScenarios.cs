namespace LogCluster.Cli.Tests.Support;

/// <summary>Queues and dead letters, for LogCluster and for Apache Kafka.</summary>
internal static class QueueScenarios
{
    public static async Task A_rejected_record_is_found_and_sent_back_once(Logctl logctl, string name)
    {
        await logctl.CreateTopicsAsync(name, "--partitions 1");
        await logctl.CreateTopicsAsync($"dlq.{name}", "--config errors.deadletterqueue.group.enable=true");
        await logctl.LinesAsync($"config alter group/{name} --set errors.deadletterqueue.topic.name=dlq.{name}");
        await logctl.LinesAsync($"produce {name} --key k --header trace=7", "good\nbad");
        var take = $"consume {name} --share-group {name} --count 1 --follow";
        Assert.Equal(["good"], await logctl.LinesAsync(take));
        Assert.Equal(["bad"], await logctl.LinesAsync($"{take} --ack release"));
        Assert.Equal(["bad"], await logctl.LinesAsync($"{take} --ack reject"));
        await logctl.LinesAsync($"produce {name}", "later");
        await logctl.UntilAsync($"{name} 1 Offset rejected by client.", $"deadletters list --group {name}", "origin", "records", "reason");
        await logctl.UntilAsync("1", $"groups describe {name}", "available");
        Assert.Equal(
            [$"{name}:0:1 2 k bad"],
            await logctl.ColumnsAsync($"deadletters show dlq.{name}", "origin", "attempts", "key", "value")
        );

        Assert.Equal(["1 would send"], await logctl.ColumnsAsync($"deadletters redrive dlq.{name}", "records", "action"));
        await logctl.LinesAsync($"deadletters redrive dlq.{name} --reason rejected --execute");
        Assert.Empty(await logctl.LinesAsync($"deadletters redrive dlq.{name} --execute"));
        Assert.Equal(
            [$$"""k bad [["trace","7"],["x-redrive-of","dlq.{{name}}:0:0"]]"""],
            await logctl.ColumnsAsync($"consume {name} --from 3", "key", "value", "headers")
        );

        await logctl.LinesAsync($"offsets reset {name} --all-topics --to earliest --execute");
        await logctl.UntilAsync("0 4", $"offsets lag {name}", "committed", "lag");
        await logctl.LinesAsync($"offsets delete {name} --topic {name} --execute");
        Assert.Empty(await logctl.LinesAsync($"offsets list {name}"));
        await logctl.LinesAsync($"groups delete {name} --execute");
    }
}
