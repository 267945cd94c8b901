using LogCluster.Broker.Tests.Support;
using LogCluster.Core;
using LogCluster.Node.Quorum;
using LogCluster.Protocol;
using LogCluster.Records;
using LogCluster.Storage.Directories;
using static LogCluster.Broker.Tests.Support.Requests;

namespace LogCluster.Broker.Tests.FileFaults;

/// <summary>
/// One node or three with the topics t, in several segments and with an aborted transaction, u, with flush.policy=group, and a compacted
/// one. Made once; each test of a fault begins with copies of their disks, as an orderly stop or a crash left them.
/// </summary>
internal sealed class FaultyCluster
{
    public const string DataDirectory = "/data";

    private const int Batches = 12;
    private const long AbortedProducer = 9;

    private static readonly (string Key, string Value)[] Settings =
    [
        ("log.flush.policy", "async"),
        ("log.initial.task.delay.ms", "300"),
        ("log.retention.check.interval.ms", "1500"),
        ("log.flush.offset.checkpoint.interval.ms", "700"),
        ("replica.high.watermark.checkpoint.interval.ms", "900"),
        ("metadata.log.max.record.bytes.between.snapshots", "200"),
        ("initial.broker.registration.timeout.ms", "20000"),
        ("log.cleaner.backoff.ms", "1000"),
    ];

    private readonly int _count;
    private readonly DiskImage[] _stopped;
    private readonly DiskImage[] _crashed;

    /// <summary>The node whose files are damaged: the only one, or one that is neither the first nor the last.</summary>
    public int Victim => (_count + 1) / 2;

    /// <summary>The acknowledged records of each topic, without the aborted one and those that compaction removed.</summary>
    public static IReadOnlyList<(string Topic, string[] Values)> Acknowledged { get; } =
    [("u", ["u"]), ("compacted", ["new", "active"]), ("t", [.. Enumerable.Range(1, Batches).Select(i => $"t{i}")])];

    public FaultyCluster(int count)
    {
        _count = count;
        using var cluster = TestCluster.Unstarted(count, Settings);
        for (var id = 1; id <= count; id++)
        {
            cluster.Machine(id).Disk.CreateDirectory(DataDirectory);
            BootstrapFile.Write(cluster.Machine(id).Disk, DataDirectory, new QuorumRecords());
        }

        StartAll(cluster);
        cluster.Run(async () =>
        {
            await CreateAsync(cluster, "t", count);
            await CreateAsync(cluster, "u", count, ("flush.policy", "group"));
            await CreateAsync(cluster, "compacted", count, ("cleanup.policy", "compact"), ("min.cleanable.dirty.ratio", "0"));
            foreach (var (seconds, key, value) in ((int, string, string)[])[(0, "key", "old"), (10, "key", "new"), (20, "other", "active")])
                await ProduceAsync(
                    cluster,
                    "compacted",
                    Support.Batches.Keyed(Support.Batches.FirstTimestampMs + (seconds * 1_000), key, value)
                );
            await ProduceAsync(cluster, "t", Support.Batches.Of("deleted"));
            for (var i = 1; i <= Batches / 2; i++)
                await ProduceAsync(cluster, "t", Idempotent(i));
        });
        StopAll(cluster);
        for (var id = 1; id <= count; id++)
            AbortTransaction(cluster.Machine(id).Disk);
        StartAll(cluster);
        cluster.Run(async () =>
        {
            for (var i = (Batches / 2) + 1; i <= Batches; i++)
                await ProduceAsync(cluster, "t", Idempotent(i));
            await ProduceAsync(cluster, "u", Support.Batches.Of("u"));
            await DeleteFirstAsync(cluster);
            await cluster.Delay(TimeSpan.FromSeconds(5));
        });
        // One crashes, and the others continue without it before they stop.
        cluster.Kill(Victim);
        if (count > 1)
            cluster.Run(async () => await cluster.UntilInSyncAsync(1, "t", count - 1));
        for (var id = count; id > 0; id--)
        {
            if (id != Victim)
                Stop(cluster, id);
        }

        _crashed = Copy(cluster);
        StartAll(cluster);
        cluster.Run(async () => await cluster.UntilInSyncAsync(1, "t", count));
        StopAll(cluster);
        _stopped = Copy(cluster);
    }

    private DiskImage[] Copy(TestCluster cluster) => [.. Enumerable.Range(1, _count).Select(id => new DiskImage(cluster.Machine(id).Disk))];

    /// <summary>Unstarted, with the files that these nodes have after an orderly stop of all, or a crash of one.</summary>
    public TestCluster Restore(bool crashed)
    {
        var cluster = TestCluster.Unstarted(_count, Settings);
        for (var id = 1; id <= _count; id++)
            (crashed ? _crashed : _stopped)[id - 1].CopyTo(cluster.Machine(id).Disk);
        return cluster;
    }

    private void StartAll(TestCluster cluster) =>
        cluster.World.RunUntil(Task.WhenAll(Enumerable.Range(1, _count).Select(cluster.Begin)), TimeSpan.FromMinutes(1), "The start");

    private void StopAll(TestCluster cluster)
    {
        for (var id = _count; id > 0; id--)
            Stop(cluster, id);
    }

    private static void Stop(TestCluster cluster, int id)
    {
        cluster.Stop(id);
        cluster.Machine(id).Crash(powerLoss: false);
    }

    /// <summary>Batches are two seconds apart, and segment.ms is five: each segment has a few.</summary>
    private static byte[] Idempotent(int i)
    {
        using var builder = new RecordBatchBuilder
        {
            ProducerId = 7,
            ProducerEpoch = 0,
            BaseSequence = i - 1,
        };
        builder.Append(Support.Batches.FirstTimestampMs + (i * 2_000), default, System.Text.Encoding.UTF8.GetBytes($"t{i}"));
        return builder.Build().ToArray();
    }

    private static async Task CreateAsync(TestCluster cluster, string topic, int count, params (string, string?)[] configs)
    {
        using var connection = await cluster.ConnectAsync(1);
        var request = CreateTopic(topic, 1, [("segment.ms", "5000"), ("index.interval.bytes", "0"), ("retention.ms", "-1"), .. configs]);
        request.Topics[0].ReplicationFactor = (short)count;
        request.TimeoutMs = 10_000;
        Assert.Equal(ErrorCode.None, (await connection.CallAsync(request, CreateTopicsVersion)).Topics[0].ErrorCode);
        for (var id = 1; id <= count; id++)
            await cluster.UntilInSyncAsync(id, topic, count);
    }

    /// <summary>Until the leader takes it.</summary>
    private static async Task ProduceAsync(TestCluster cluster, string topic, byte[] batch)
    {
        while (await new TopicClient(cluster, topic).TryProduceAsync(1, batch) != ErrorCode.None)
            await cluster.Delay(TimeSpan.FromMilliseconds(100));
    }

    private static async Task DeleteFirstAsync(TestCluster cluster)
    {
        using var connection = await cluster.ConnectAsync((await cluster.DescribeAsync(1, "t")).LeaderId);
        var request = new DeleteRecordsRequest
        {
            TimeoutMs = 10_000,
            Topics = [new() { Name = "t", Partitions = [new() { PartitionIndex = 0, Offset = 1 }] }],
        };
        Assert.Equal(ErrorCode.None, (await connection.CallAsync(request, version: 2)).Topics[0].Partitions[0].ErrorCode);
    }

    /// <summary>What a transaction coordinator would write, the same on each node.</summary>
    private static void AbortTransaction(Simulation.Disk.SimulatedDisk disk)
    {
        var nowMs = Support.Batches.FirstTimestampMs + (Batches * 1_000);
        using var directory = LogDirectory.Open(disk, DataDirectory, new LogDirectoryOptions { WallClockMs = nowMs });
        var log = directory.Find(new TopicPartition("t", 0))!;
        Assert.True(
            log.AppendAsLeader(
                Support.Batches.Transactional(AbortedProducer, "aborted"),
                log.LeaderEpochs.Latest,
                AppendOrigin.Client,
                nowMs
            ).Succeeded
        );
        using var marker = new RecordBatchBuilder();
        new EndTransactionMarker(IsCommit: false, CoordinatorEpoch: 0).AppendTo(marker, AbortedProducer, 0, nowMs);
        Assert.True(log.AppendAsLeader(marker.Build().ToArray(), log.LeaderEpochs.Latest, AppendOrigin.Coordinator, nowMs).Succeeded);
        directory.Close(directory.PreviousBrokerEpoch!.Value);
    }
}
