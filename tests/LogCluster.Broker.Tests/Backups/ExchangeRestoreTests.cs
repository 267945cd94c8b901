using LogCluster.Backup.Runtime;
using LogCluster.Broker.Tests.Support;
using LogCluster.Broker.Tests.Tiering;
using LogCluster.Records;
using static LogCluster.Broker.Tests.Backups.BackedUpCluster;

namespace LogCluster.Broker.Tests.Backups;

/// <summary>A restored exchange delivers everything that its restored target lacks.</summary>
public sealed class ExchangeRestoreTests
{
    private const string Target = TieredCluster.Name;

    /// <summary>Sorts after the target, so its log end is marked later.</summary>
    private const string Exchange = "x";

    private static readonly TimeSpan Settling = TimeSpan.FromSeconds(10);
    private static readonly (string, string?)[] Fanout = [("exchange.type", "fanout"), ("exchange.bindings", Target)];

    /// <summary>The injected bug <c>keeps-the-last-state-of-an-exchange</c>, which random schedules rarely expose.</summary>
    private static readonly BackupFailpoints KeepsLastState = new() { RewindsExchanges = false };

    [Fact]
    public void A_delivery_between_the_end_marks_of_the_target_and_the_exchange_is_repeated()
    {
        using var source = WithBackup(1);
        source.RestartWith(
            new() { AfterEndMark = log => Task.Delay(log.Topic == Target ? Settling : TimeSpan.Zero, source.Machine(1).Time) }
        );
        source.Run(1, async connection =>
        {
            await source.BackUpAsync();
            await source.CreatePlainAsync();
            await connection.CreateTopicAsync(Exchange, 1, Fanout);
            using var batch = new RecordBatchBuilder();
            batch.Append(Batches.FirstTimestampMs, "key"u8.ToArray(), "due"u8.ToArray(), [RecordHeader.OfText("x-delay-ms", "5000")]);
            await connection.ProduceAsync(Exchange, batch.Build().ToArray());
            await source.BackUpAsync();
            Assert.Equal(["due"], await source.ReadAsync());
        });

        Assert.Equal(["due"], Restore(source, BackupFailpoints.None));
        Assert.Empty(Restore(source, KeepsLastState));
    }

    [Fact]
    public void A_shipment_in_flight_reaches_the_restored_target()
    {
        using var source = WithBackup(3);
        source.Run(() => source.CreatePlainAsync(("min.insync.replicas", "3")));
        source.Stop(3);
        source.Run(1, connection => connection.CreateTopicAsync(Exchange, 1, Fanout));
        source.World.RunFor(Settling);
        source.Run(source.Image.Topics[Exchange].Partitions[0].Leader.Value, async connection =>
        {
            await connection.ProduceAsync(Exchange, Batches.Of("in flight"));
            await source.Delay(Settling);
            await source.BackUpAsync();
            Assert.Equal(0, source.LogOf(source.Leader()).LogEndOffset);
        });

        Assert.Equal(["in flight"], Restore(source, BackupFailpoints.None));
    }

    [Fact]
    public void An_exchange_resumes_reading_its_restored_source_topic()
    {
        using var source = WithBackup(1);
        source.Run(1, async connection =>
        {
            await source.CreatePlainAsync();
            await connection.CreateTopicAsync("source");
            await connection.ProduceAsync("source", Batches.Of("before"));
            await connection.CreateTopicAsync(Exchange, 1, [.. Fanout, ("exchange.source", "source:0-2")]);
            await source.Delay(Settling);
            await source.BackUpAsync();
        });

        Assert.Equal(["before", "after"], Restore(source, BackupFailpoints.None, ProduceAsync));
        Assert.Equal(["before"], Restore(source, KeepsLastState, ProduceAsync));

        static Task ProduceAsync(TestConnection connection) => connection.ProduceAsync("source", Batches.Of("after"));
    }

    /// <summary>Restores the backup into a new cluster, and returns the values that end up in the target topic.</summary>
    private static string[] Restore(TestCluster source, BackupFailpoints failpoints, Func<TestConnection, Task>? afterwards = null)
    {
        using var restored = source.Successor(1);
        restored.RestartWith(failpoints);
        string[] values = [];
        restored.Run(1, async connection =>
        {
            // An exchange reads a fixed offset range of its source topic, which a gap would pass.
            var request = Everything();
            request.OffsetGap = 0;
            await restored.RestoreAsync(request);
            await restored.ReleaseAsync();
            await (afterwards?.Invoke(connection) ?? Task.CompletedTask);
            await restored.Delay(Settling);
            values = Batches.ValuesOf((await connection.FetchAsync(0)).Records);
        });
        return values;
    }
}
