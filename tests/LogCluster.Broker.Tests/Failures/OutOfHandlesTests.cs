using LogCluster.Broker.Tests.Support;
using LogCluster.Core;
using static LogCluster.Broker.Tests.Support.Requests;

namespace LogCluster.Broker.Tests.Failures;

/// <summary>A process without free file descriptors has no failed device.</summary>
public sealed class OutOfHandlesTests
{
    private const int BatchCount = 6;

    private static readonly (string Key, string Value)[] Config =
    [
        ("logcluster.journal.bytes.max", "65536"),
        ("log.initial.task.delay.ms", "0"),
    ];

    private static readonly string Value = new('v', 5_000);

    /// <summary>
    /// Each run has the moment at a later call: in a start, an election, a roll, the journal, a flush, a checkpoint and a stop.
    /// </summary>
    [Fact]
    public void A_moment_without_file_descriptors_costs_nothing_at_any_call()
    {
        for (var call = 1; ; call++)
        {
            using var broker = new TestBroker(Config);
            broker.Machine.Disk.Faults.OutOfHandlesIn = call;
            broker.Run(async connection =>
            {
                await connection.CreateTopicAsync("t", 1, ("flush.policy", "group"), ("segment.ms", "1000"));
                for (var i = 0; i < BatchCount; i++)
                {
                    Assert.Equal((call, ErrorCode.None), (call, (await connection.ProduceAsync("t", Batches.Of(Value))).ErrorCode));
                    await broker.Delay(TimeSpan.FromSeconds(1));
                }
            });
            broker.Kill();
            broker.Start();
            broker.Run(async connection => Assert.Equal(BatchCount, (await connection.ProduceAsync("t", Batches.Of("last"))).BaseOffset));
            broker.Stop();
            if (broker.Machine.Disk.Faults.OutOfHandlesIn == 0)
                continue;
            Assert.True(call > 50, $"Only {call} calls needed a file descriptor.");
            return;
        }
    }

    [Theory]
    [InlineData("journal-")]
    [InlineData("partition.metadata")]
    public void A_long_lack_of_file_descriptors_fails_neither_the_journal_nor_a_flush(string file)
    {
        using var broker = new TestBroker(Config);
        broker.Run(async connection =>
        {
            await connection.CreateTopicAsync("t", 1, file == "journal-" ? [] : [("flush.policy", "async"), ("flush.messages", "1")]);
            broker.Machine.Disk.Faults.WithoutHandle = path => path.Contains(file, StringComparison.Ordinal);
            Assert.NotEqual(ErrorCode.None, (await connection.ProduceAsync("t", Batches.Of("a"))).ErrorCode);
            broker.Machine.Disk.Allow();
            await broker.Delay(TimeSpan.FromSeconds(1));
            Assert.Equal(ErrorCode.None, (await connection.ProduceAsync("t", Batches.Of("b"))).ErrorCode);
        });
        Assert.Empty(broker.Node.ReasonsNotReady);
        broker.Failures.Clear();
    }
}
