using LogCluster.Broker.Tests.Support;
using LogCluster.Core;
using LogCluster.Protocol;
using static LogCluster.Broker.Tests.Support.Requests;

namespace LogCluster.Broker.Tests.Lifecycle;

public sealed class MaintenanceTests
{
    [Fact]
    public void Old_segments_are_deleted_in_time()
    {
        using var broker = new TestBroker(("log.initial.task.delay.ms", "1000"), ("log.retention.check.interval.ms", "1000"));
        broker.Run(async connection =>
        {
            await connection.CreateTopicAsync("t", 1, ("retention.ms", "60000"), ("segment.ms", "10000"));
            await connection.ProduceAsync("t", Batches.At(broker.ClientTime.GetUtcNow().ToUnixTimeMilliseconds(), "old"));
            await broker.Delay(TimeSpan.FromSeconds(90));
            await connection.ProduceAsync("t", Batches.At(broker.ClientTime.GetUtcNow().ToUnixTimeMilliseconds(), "new"));
            await broker.Delay(TimeSpan.FromSeconds(5));
            var below = (await connection.CallAsync(Fetch(12, "t", Uuid.Zero, 0), version: 12)).Only();
            Assert.Equal(ErrorCode.OffsetOutOfRange, below.ErrorCode);
            var read = (await connection.CallAsync(Fetch(12, "t", Uuid.Zero, 1), version: 12)).Only();
            Assert.Equal((1, 2), (read.LogStartOffset, read.HighWatermark));
            Assert.Equal(["new"], Batches.ValuesOf(read.Records));
        });
    }

    [Fact]
    public void Expired_records_stay_until_the_next_round_of_retention()
    {
        using var broker = new TestBroker(("log.initial.task.delay.ms", "30000"), ("log.retention.check.interval.ms", "300000"));
        broker.Run(async connection =>
        {
            await broker.Delay(TimeSpan.FromSeconds(60));
            await connection.CreateTopicAsync("t", 1, ("retention.ms", "1000"));
            await connection.ProduceAsync("t", Batches.At(broker.ClientTime.GetUtcNow().AddYears(-1).ToUnixTimeMilliseconds(), "old"));
            await broker.Delay(TimeSpan.FromMinutes(4));
            Assert.Equal(["old"], Batches.ValuesOf((await connection.CallAsync(Fetch(12, "t", Uuid.Zero, 0), version: 12)).Only().Records));
            await broker.Delay(TimeSpan.FromMinutes(2));
            Assert.Equal(
                ErrorCode.OffsetOutOfRange,
                (await connection.CallAsync(Fetch(12, "t", Uuid.Zero, 0), version: 12)).Only().ErrorCode
            );
        });
    }

    [Fact]
    public void A_full_disk_frees_deleted_records_at_once()
    {
        using var broker = new TestBroker(("log.initial.task.delay.ms", "1000"), ("log.retention.check.interval.ms", "300000"));
        broker.Run(async connection =>
        {
            await connection.CreateTopicAsync("t", 1, ("segment.bytes", "1048576"));
            for (var i = 0; i < 4; i++)
                await connection.ProduceAsync("t", Batches.Of(new string('x', 600_000)));
            await broker.Delay(TimeSpan.FromSeconds(5));
            broker.Machine.Disk.Faults.IsFull = path => !path.Contains("__cluster_metadata", StringComparison.Ordinal);
            var delete = new DeleteRecordsRequest
            {
                TimeoutMs = 10_000,
                Topics = [new() { Name = "t", Partitions = [new() { PartitionIndex = 0, Offset = 3 }] }],
            };
            Assert.Equal(ErrorCode.None, (await connection.CallAsync(delete, version: 2)).Topics[0].Partitions[0].ErrorCode);
            await broker.Delay(TimeSpan.FromSeconds(3));
            Assert.Equal(
                ["00000000000000000003.log"],
                broker.Machine.Disk.ListFiles("/data/t-0").Where(name => name.Contains(".log", StringComparison.Ordinal))
            );
            broker.Machine.Disk.Faults.IsFull = null;
        });
    }

    [Fact]
    public void Producers_leave_the_reserved_space_to_the_node()
    {
        using var broker = new TestBroker(("logcluster.disk.reserved.bytes", "20000000"));
        broker.Run(async connection =>
        {
            await connection.CreateTopicAsync("t");
            Assert.Equal(ErrorCode.None, (await connection.ProduceAsync("t", Batches.Of("a"))).ErrorCode);
            var disk = broker.Machine.Disk;
            var free = disk.GetFreeBytes("/") - 15_000_000;
            disk.Faults.CapacityBytes -= free;
            await broker.Delay(TimeSpan.FromSeconds(1));
            Assert.Equal(ErrorCode.KafkaStorageError, (await connection.ProduceAsync("t", Batches.Of("b"))).ErrorCode);
            // Reads, the controller and the groups continue.
            Assert.Equal(["a"], Batches.ValuesOf((await connection.CallAsync(Fetch(12, "t", Uuid.Zero, 0), version: 12)).Only().Records));
            await connection.CreateTopicAsync("u");
            await connection.FindCoordinatorAsync("g");

            disk.Faults.CapacityBytes += free;
            await broker.Delay(TimeSpan.FromSeconds(5));
            Assert.Equal(ErrorCode.None, (await connection.ProduceAsync("t", Batches.Of("b"))).ErrorCode);
        });
        Assert.Single(broker.Log, entry => entry.EventId == EventIds.DirectoryFull);
        Assert.Single(broker.Log, entry => entry.EventId == EventIds.DirectoryHasSpace);
        broker.Failures.Clear();
    }

    [Fact]
    public void By_default_neither_records_nor_commits_take_the_last_space_of_the_metadata_log()
    {
        using var broker = new TestBroker(("offsets.topic.num.partitions", "1"));
        broker.Machine.Disk.Faults.CapacityBytes = 10_000_000;
        broker.Run(async connection =>
        {
            var topicId = await connection.CreateTopicAsync("t");
            await connection.FindCoordinatorAsync("g");
            await broker.Delay(TimeSpan.FromSeconds(1));
            for (var i = 0; i < 1_000; i++)
                await connection.ProduceAsync("t", Batches.OfSize(10_000));
            Assert.InRange(broker.Machine.Disk.GetFreeBytes("/"), 450_000, 520_000);

            var commit = new OffsetCommitRequest
            {
                GroupId = "g",
                GenerationIdOrMemberEpoch = -1,
                Topics = [new() { TopicId = topicId, Partitions = [new() { CommittedMetadata = new string('x', 4_000) }] }],
            };
            for (var i = 0; i < 150; i++)
                await connection.CallAsync(commit, version: 10);
            Assert.InRange(broker.Machine.Disk.GetFreeBytes("/"), 100_000, 130_000);
            await connection.DeleteTopicAsync("t");
        });
        broker.Failures.Clear();
    }

    [Fact]
    public void A_file_that_cannot_be_renamed_affects_no_partition()
    {
        using var broker = new TestBroker(("log.initial.task.delay.ms", "1000"), ("log.retention.check.interval.ms", "1000"));
        broker.Machine.Disk.Faults.Unrenamable = path =>
            path.Contains("/a-0/", StringComparison.Ordinal) && path.EndsWith(".log", StringComparison.Ordinal);
        broker.Run(async connection =>
        {
            var now = broker.ClientTime.GetUtcNow().ToUnixTimeMilliseconds();
            foreach (var topic in (string[])["a", "b"])
            {
                await connection.CreateTopicAsync(topic, 1, ("retention.ms", "60000"));
                await connection.ProduceAsync(topic, Batches.At(now, "old"));
            }

            await broker.Delay(TimeSpan.FromSeconds(90));
            Assert.Equal(["old"], Batches.ValuesOf((await connection.CallAsync(Fetch(12, "a", Uuid.Zero, 0), version: 12)).Only().Records));
            Assert.Equal(
                ErrorCode.OffsetOutOfRange,
                (await connection.CallAsync(Fetch(12, "b", Uuid.Zero, 0), version: 12)).Only().ErrorCode
            );
            Assert.Equal(ErrorCode.None, (await connection.ProduceAsync("a", Batches.Of("new"))).ErrorCode);
            broker.Machine.Disk.Faults.Unrenamable = null;
            await broker.Delay(TimeSpan.FromMinutes(2));
            Assert.Equal(
                ErrorCode.OffsetOutOfRange,
                (await connection.CallAsync(Fetch(12, "a", Uuid.Zero, 0), version: 12)).Only().ErrorCode
            );
        });
    }

    [Fact]
    public void A_shorter_retention_takes_effect_at_once()
    {
        using var broker = new TestBroker(("log.initial.task.delay.ms", "1000"), ("log.retention.check.interval.ms", "1000"));
        broker.Run(async connection =>
        {
            await connection.CreateTopicAsync("t");
            await connection.ProduceAsync("t", Batches.At(broker.ClientTime.GetUtcNow().ToUnixTimeMilliseconds(), "old"));
            await broker.Delay(TimeSpan.FromMinutes(2));
            Assert.Equal(ErrorCode.None, (await connection.CallAsync(Fetch(12, "t", Uuid.Zero, 0), version: 12)).Only().ErrorCode);
            var shorter = new IncrementalAlterConfigsRequest
            {
                Resources =
                [
                    new()
                    {
                        ResourceType = 2,
                        ResourceName = "t",
                        Configs = [new() { Name = "retention.ms", Value = "60000" }],
                    },
                ],
            };
            Assert.Equal(ErrorCode.None, (await connection.CallAsync(shorter, version: 1)).Responses[0].ErrorCode);
            await broker.Delay(TimeSpan.FromSeconds(3));
            Assert.Equal(
                ErrorCode.OffsetOutOfRange,
                (await connection.CallAsync(Fetch(12, "t", Uuid.Zero, 0), version: 12)).Only().ErrorCode
            );
        });
    }

    [Fact]
    public void Retention_continues_after_a_clean_stop()
    {
        using var broker = new TestBroker(("log.initial.task.delay.ms", "1000"), ("log.retention.check.interval.ms", "1000"));
        broker.Run(async connection =>
        {
            await connection.CreateTopicAsync("t", 1, ("retention.ms", "60000"));
            await connection.ProduceAsync("t", Batches.At(broker.ClientTime.GetUtcNow().ToUnixTimeMilliseconds(), "old"));
        });
        broker.Stop();
        broker.Start();
        broker.Run(async connection =>
        {
            await broker.Delay(TimeSpan.FromSeconds(90));
            Assert.Equal(
                ErrorCode.OffsetOutOfRange,
                (await connection.CallAsync(Fetch(12, "t", Uuid.Zero, 0), version: 12)).Only().ErrorCode
            );
        });
    }

    [Fact]
    public void Files_of_a_deleted_topic_are_deleted_later()
    {
        using var broker = new TestBroker(("log.initial.task.delay.ms", "1000"));
        broker.Run(async connection =>
        {
            await connection.CreateTopicAsync("t");
            await connection.ProduceAsync("t", Batches.Of("a"));
            await connection.DeleteTopicAsync("t");
            Assert.Contains(Directories(), name => name.StartsWith("t-0.", StringComparison.Ordinal));
            await broker.Delay(TimeSpan.FromMinutes(2));
            Assert.DoesNotContain(Directories(), name => name.StartsWith("t-0", StringComparison.Ordinal));
        });

        IReadOnlyList<string> Directories() => broker.Machine.Disk.ListDirectories(broker.Node.DataDirectory);
    }
}
