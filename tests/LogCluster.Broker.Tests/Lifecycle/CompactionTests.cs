using System.Text;
using LogCluster.Broker.Tests.Support;
using LogCluster.Core;
using LogCluster.Protocol;
using LogCluster.Records;
using static LogCluster.Broker.Tests.Support.Requests;

namespace LogCluster.Broker.Tests.Lifecycle;

public sealed class CompactionTests
{
    private static readonly (string, string?)[] Compacted =
    [
        ("cleanup.policy", "compact"),
        ("segment.ms", "1000"),
        ("min.cleanable.dirty.ratio", "0"),
    ];

    [Theory]
    [InlineData("1000")]
    [InlineData("3600000")]
    public void A_compacted_topic_keeps_the_latest_value_of_each_key(string initialDelayMs)
    {
        using var broker = new TestBroker(("log.initial.task.delay.ms", initialDelayMs), ("log.cleaner.backoff.ms", "1000"));
        broker.Run(async connection =>
        {
            await connection.CreateTopicAsync("t", 1, Compacted);
            await ProduceAsync(broker, connection, "t");
            await broker.Delay(TimeSpan.FromSeconds(10));
            Assert.Equal(["a8", "b9"], await ReadAllAsync(connection, "t"));
        });
    }

    [Fact]
    public void A_topic_with_both_policies_is_compacted_and_its_old_segments_expire()
    {
        using var broker = new TestBroker(
            ("log.initial.task.delay.ms", "1000"),
            ("log.cleaner.backoff.ms", "1000"),
            ("log.retention.check.interval.ms", "1000")
        );
        broker.Run(async connection =>
        {
            await connection.CreateTopicAsync(
                "t",
                1,
                [
                    ("cleanup.policy", "compact,delete"),
                    ("segment.ms", "1000"),
                    ("min.cleanable.dirty.ratio", "0"),
                    ("retention.ms", "60000"),
                ]
            );
            await ProduceAsync(broker, connection, "t");
            await broker.Delay(TimeSpan.FromSeconds(30));
            await ProduceAsync(broker, connection, "t", "c", "young");
            Assert.Equal(["a8", "b9", "young"], await ReadAllAsync(connection, "t"));

            await broker.Delay(TimeSpan.FromSeconds(40));
            Assert.Equal(
                ErrorCode.OffsetOutOfRange,
                (await connection.CallAsync(Fetch(LastFetchVersionByName, "t", Uuid.Zero, 10), LastFetchVersionByName)).Only().ErrorCode
            );
            Assert.Equal(["young"], await ReadAllAsync(connection, "t", offset: 11));
        });
    }

    [Fact]
    public void The_replaced_segments_of_an_idle_partition_are_deleted()
    {
        using var broker = new TestBroker(
            ("log.dirs", "/data"),
            ("log.initial.task.delay.ms", "1000"),
            ("log.cleaner.backoff.ms", "30000"),
            ("log.segment.delete.delay.ms", "100")
        );
        broker.Run(async connection =>
        {
            await connection.CreateTopicAsync("t", 1, Compacted);
            await ProduceAsync(broker, connection, "t");
            await broker.Delay(TimeSpan.FromSeconds(25));
            Assert.Equal(["a8", "b9"], await ReadAllAsync(connection, "t"));
            Assert.DoesNotContain(broker.Machine.Disk.ListFiles("/data/t-0"), name => name.EndsWith(".deleted", StringComparison.Ordinal));
        });
    }

    [Fact]
    public void A_log_waits_until_it_reaches_the_dirty_ratio()
    {
        using var broker = new TestBroker(("log.initial.task.delay.ms", "1000"), ("log.cleaner.backoff.ms", "1000"));
        broker.Run(async connection =>
        {
            await connection.CreateTopicAsync(
                "t",
                1,
                [("cleanup.policy", "compact"), ("segment.ms", "1000"), ("min.cleanable.dirty.ratio", "0.7")]
            );
            // The first compaction makes these 10 kB clean.
            await ProduceAsync(broker, connection, "t", "clean", new string('x', 10_000));
            await ProduceAsync(broker, connection, "t", "dirty", "y");
            await broker.Delay(TimeSpan.FromSeconds(10));

            // About 0.6 of the log is dirty, which is above the default ratio.
            await ProduceAsync(broker, connection, "t", "dirty", new string('y', 15_000));
            await ProduceAsync(broker, connection, "t", "last", null);
            await broker.Delay(TimeSpan.FromMinutes(1));
            Assert.Equal([10_000, 1, 15_000], (await ReadAllAsync(connection, "t")).Select(value => value.Length));

            await ProduceAsync(broker, connection, "t", "dirty", new string('y', 12_000));
            await ProduceAsync(broker, connection, "t", "last", null);
            await broker.Delay(TimeSpan.FromSeconds(10));
            Assert.Equal([10_000, 12_000], (await ReadAllAsync(connection, "t")).Select(value => value.Length));
        });
    }

    /// <summary>
    /// A key needs 24 bytes, and a quarter of the buffer stays empty: 48,000 bytes hold 1,500 keys, so 4,000 records need three rounds.
    /// </summary>
    [Theory]
    [InlineData("48000", 3)]
    [InlineData("96000", 1)]
    public void A_small_dedupe_buffer_needs_more_rounds_for_the_same_result(string bufferBytes, int rounds)
    {
        const int Keys = 2_000;
        using var broker = new TestBroker(
            ("log.initial.task.delay.ms", "1000"),
            ("log.cleaner.backoff.ms", "1000"),
            ("log.cleaner.dedupe.buffer.size", bufferBytes),
            ("logcluster.log.levels", "storage:debug")
        );
        broker.Run(async connection =>
        {
            await connection.CreateTopicAsync("t", 1, Compacted);
            using var batch = new RecordBatchBuilder();
            for (var i = 0; i < 2 * Keys; i++)
                batch.Append(
                    broker.ClientTime.GetUtcNow().ToUnixTimeMilliseconds(),
                    Encoding.UTF8.GetBytes($"k{i % Keys}"),
                    Encoding.UTF8.GetBytes($"v{i}")
                );
            Assert.Equal(ErrorCode.None, (await connection.ProduceAsync("t", batch.Build().ToArray())).ErrorCode);
            await broker.Delay(TimeSpan.FromSeconds(2));
            await ProduceAsync(broker, connection, "t", "last", null);
            await broker.Delay(TimeSpan.FromSeconds(10));
            Assert.Equal(Enumerable.Range(Keys, Keys).Select(i => $"v{i}"), await ReadAllAsync(connection, "t"));
            Assert.Equal(rounds, broker.Log.Count(entry => entry.EventId == EventIds.Compacted));
        });
    }

    [Fact]
    public void A_log_that_cannot_be_compacted_keeps_its_records_and_delays_no_other()
    {
        using var meters = new NodeMeters();
        using var broker = new TestBroker(meters, ("log.initial.task.delay.ms", "1000"), ("log.cleaner.backoff.ms", "1000"));
        broker.Machine.Disk.Faults.Unrenamable = path =>
            path.Contains("/bad-0/", StringComparison.Ordinal) && path.EndsWith(".cleaned", StringComparison.Ordinal);
        broker.Run(async connection =>
        {
            foreach (var topic in (string[])["bad", "good"])
            {
                await connection.CreateTopicAsync(topic, 1, Compacted);
                await ProduceAsync(broker, connection, topic);
            }

            await broker.Delay(TimeSpan.FromSeconds(10));
            Assert.Equal(10, (await ReadAllAsync(connection, "bad")).Length);
            Assert.Equal(2, (await ReadAllAsync(connection, "good")).Length);
            Assert.Single(broker.Log, entry => entry.Message.StartsWith("bad-0 cannot be compacted now", StringComparison.Ordinal));
            Assert.Equal(1, meters.Read("logcluster.compaction.failed"));
            broker.Machine.Disk.Faults.Unrenamable = null;
            // A connection may be idle for ten minutes.
            await broker.Delay(TimeSpan.FromMinutes(6));
            await ReadAllAsync(connection, "good");
            await broker.Delay(TimeSpan.FromMinutes(6));
            Assert.Equal(2, (await ReadAllAsync(connection, "bad")).Length);
            Assert.Equal(0, meters.Read("logcluster.compaction.failed"));
        });
    }

    [Fact]
    public void A_log_that_cannot_be_read_delays_no_other()
    {
        using var broker = new TestBroker(("log.dirs", "/data"), ("log.initial.task.delay.ms", "1000"), ("log.cleaner.backoff.ms", "1000"));
        broker.Run(async connection =>
        {
            foreach (var topic in (string[])["bad", "good"])
            {
                await connection.CreateTopicAsync(
                    topic,
                    1,
                    [
                        ("cleanup.policy", "compact"),
                        ("segment.ms", "1000"),
                        ("min.cleanable.dirty.ratio", "1"),
                        ("max.compaction.lag.ms", "60000"),
                    ]
                );
                await ProduceAsync(broker, connection, topic);
            }
        });
        broker.Stop();
        // After a start the age of its records is not known.
        broker.Machine.Disk.Faults.Unreadable = path => path.EndsWith("/bad-0/00000000000000000001.log", StringComparison.Ordinal);
        broker.Start();
        broker.Run(async connection =>
        {
            await broker.Delay(TimeSpan.FromMinutes(2));
            Assert.Equal(2, (await ReadAllAsync(connection, "good")).Length);
            Assert.Single(broker.Log, entry => entry.Message.StartsWith("bad-0 cannot be compacted now", StringComparison.Ordinal));
        });
        broker.Machine.Disk.Faults.Unreadable = null;
    }

    [Fact]
    public void A_compaction_reports_the_damage_that_ends_it()
    {
        using var broker = new TestBroker(
            ("log.dirs", "/data"),
            ("log.initial.task.delay.ms", "1000"),
            ("log.cleaner.backoff.ms", "1000"),
            ("logcluster.scrub.bytes.per.second", "0")
        );
        broker.Run(async connection =>
        {
            await connection.CreateTopicAsync("t", 1, [.. Compacted, ("min.compaction.lag.ms", "30000")]);
            await ProduceAsync(broker, connection, "t");
            const string Segment = "/data/t-0/00000000000000000001.log";
            broker.Machine.Disk.CorruptByte(Segment, broker.Machine.Disk.Stat(Segment).LengthBytes - 1);
            await broker.Delay(TimeSpan.FromMinutes(1));
            Assert.EndsWith(
                $"{Segment} is damaged at offset 1.",
                Assert.Single(broker.Log, entry => entry.EventId == EventIds.OnlyReplicaDamaged).Message,
                StringComparison.Ordinal
            );
        });
        broker.Failures.Clear();
    }

    [Theory]
    [InlineData("log.cleaner.threads", "0", "2")]
    [InlineData("log.cleaner.backoff.ms", "1000000", "1000")]
    [InlineData("log.cleaner.io.max.bytes.per.second", "1", "1e9")]
    [InlineData("log.cleaner.min.compaction.lag.ms", "1000000", "0")]
    public void A_change_of_a_cleaner_setting_needs_no_restart(string key, string hindering, string value)
    {
        using var broker = new TestBroker(("log.initial.task.delay.ms", "1000"), ("message.max.bytes", "3000000"), (key, hindering));
        broker.Run(async connection =>
        {
            await connection.CreateTopicAsync("t", 1, Compacted);
            // Large enough for the rate to matter.
            await connection.ProduceAsync(
                "t",
                Batches.Keyed(broker.ClientTime.GetUtcNow().ToUnixTimeMilliseconds(), "a", new string('x', 2_000_000))
            );
            await ProduceAsync(broker, connection, "t");
            await broker.Delay(TimeSpan.FromMinutes(1));
            Assert.Equal(11, (await ReadAllAsync(connection, "t")).Length);

            var request = new IncrementalAlterConfigsRequest
            {
                Resources =
                [
                    new()
                    {
                        ResourceType = 4,
                        ResourceName = "",
                        Configs = [new() { Name = key, Value = value }],
                    },
                ],
            };
            Assert.Equal(ErrorCode.None, (await connection.CallAsync(request, version: 1)).Responses[0].ErrorCode);
            await broker.Delay(TimeSpan.FromSeconds(20));
            Assert.Equal(["a8", "b9"], await ReadAllAsync(connection, "t"));
            Assert.DoesNotContain(broker.Log, entry => entry.EventId == EventIds.SettingsWithoutEffect);
        });
    }

    /// <summary>Ten values of two keys, each in a segment of its own, and one more so that none of them is active.</summary>
    private static async Task ProduceAsync(TestBroker broker, TestConnection connection, string topic)
    {
        for (var i = 0; i < 11; i++)
        {
            var (key, value) =
                i == 10 ? ("last", null)
                : i % 2 == 0 ? ("a", $"a{i}")
                : ("b", $"b{i}");
            await ProduceAsync(broker, connection, topic, key, value);
        }
    }

    /// <summary>One record, and a pause after which the next one rolls the segment.</summary>
    private static async Task ProduceAsync(TestBroker broker, TestConnection connection, string topic, string key, string? value)
    {
        var response = await connection.ProduceAsync(
            topic,
            Batches.Keyed(broker.ClientTime.GetUtcNow().ToUnixTimeMilliseconds(), key, value)
        );
        Assert.Equal(ErrorCode.None, response.ErrorCode);
        await broker.Delay(TimeSpan.FromSeconds(1.1));
    }

    private static async Task<string[]> ReadAllAsync(TestConnection connection, string topic, long offset = 0)
    {
        var values = new List<string>();
        while (true)
        {
            var read = (await connection.CallAsync(Fetch(LastFetchVersionByName, topic, Uuid.Zero, offset), LastFetchVersionByName)).Only();
            Assert.Equal(ErrorCode.None, read.ErrorCode);
            if (read.Records.Memory.IsEmpty)
                return [.. values.Where(value => value.Length > 0)];
            values.AddRange(Batches.ValuesOf(read.Records));
            foreach (var batch in new RecordBatchEnumerator(read.Records.Memory.Span))
                offset = batch.Header.NextOffset;
        }
    }
}
