using Confluent.Kafka;

namespace LogCluster.Cli.Tests.Support;

/// <summary>Administration of transactions, on any broker. Each scenario gets names that no other test uses.</summary>
internal static class TransactionScenarios
{
    public static async Task A_transaction_is_described_with_what_waits_for_it_and_aborted(Logctl logctl, string bootstrap, string name)
    {
        await logctl.CreateTopicsAsync(name, "--partitions 1");
        (await logctl.RunAsync($"offsets commit {name} --offset {name}:0=0 --execute")).Succeeded();
        using var transaction = new OpenTransaction(bootstrap, name, name, name);
        (await logctl.RunAsync($"produce {name}", "behind it\n")).Succeeded();

        var listed = (await logctl.RunAsync($"txn list --pattern {name}|no-other -o jsonl")).Succeeded().Objects.Single();
        Assert.Equal("Ongoing", listed.GetProperty("state").GetString());
        Assert.Equal(2, listed.GetProperty("waitingRecords").GetInt64());
        Assert.InRange(listed.GetProperty("openSeconds").GetDouble(), 0, 60);
        Assert.Empty((await logctl.RunAsync($"txn list --older-than 1h --pattern {name} -o jsonl")).Succeeded().Objects);
        var partition = (await logctl.RunAsync($"txn describe --transactional-id {name} -o jsonl"))
            .Succeeded()
            .Objects.Single(row => row.GetProperty("topic").GetString() == name);
        Assert.Equal(2, partition.GetProperty("waitingRecords").GetInt64());
        Assert.Equal([name], partition.GetProperty("waitingGroups").EnumerateArray().Select(group => group.GetString()));
        // The offset in the transaction must not make others wait.
        Assert.Equal(
            2,
            (await logctl.RunAsync($"offsets lag {name} --timeout 5 -o jsonl")).Succeeded().Objects.Single().GetProperty("lag").GetInt64()
        );
        (await logctl.RunAsync($"txn abort --topic {name} --partition 0 --start-offset 0 --execute")).Failed(1, $"logctl txn abort {name}");

        Assert.Contains("would abort", (await logctl.RunAsync($"txn abort {name}")).Succeeded().Output, StringComparison.Ordinal);
        Assert.Empty((await logctl.RunAsync($"consume {name} --committed")).Succeeded().Lines);
        (await logctl.RunAsync($"txn abort {name} --execute")).Succeeded();
        Assert.Equal(["behind it"], (await logctl.RunAsync($"consume {name} --committed")).Succeeded().Lines);
        Assert.ThrowsAny<KafkaException>(transaction.Commit);
        (await logctl.RunAsync($"txn abort {name} --execute")).Failed(1, "is not open");
        (await logctl.RunAsync("txn describe no-such-id")).Failed(1, "TRANSACTIONAL_ID_NOT_FOUND");
    }
}
