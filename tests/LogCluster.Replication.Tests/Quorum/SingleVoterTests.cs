using System.Text;
using LogCluster.Core;
using LogCluster.Node.Quorum;
using LogCluster.Records;
using LogCluster.Replication.Quorum;
using LogCluster.Replication.Snapshots;
using LogCluster.Replication.Voters;
using LogCluster.Simulation.Disk;
using LogCluster.Storage;
using LogCluster.Storage.Checkpoints;
using LogCluster.Storage.Directories;
using Microsoft.Extensions.Time.Testing;

namespace LogCluster.Replication.Tests.Quorum;

/// <summary>
/// A quorum with a single voter: it is the leader at once, commits flushed records, and starts a new epoch with every start.
/// </summary>
public sealed class SingleVoterTests : IDisposable
{
    private static readonly ReplicaKey Self = new(new NodeId(1), new Uuid(9));

    private readonly SimulatedDisk _disk = new();
    private LogDirectory _directory;

    public SingleVoterTests()
    {
        _disk.CreateDirectory("/d");
        _directory = Open();
        _directory.Format(new MetaProperties("cluster", Self.Id, Self.DirectoryId));
    }

    private LogDirectory Open() => LogDirectory.Open(_disk, "/d", new LogDirectoryOptions());

    private RaftDriver Lead(TimeProvider? time = null)
    {
        var log = _directory.OpenMetadataLog(LogConfig.Default, 0);
        var raft = new RaftDriver(
            log,
            SnapshotStore.Open(_disk, log.Directory, new QuorumRecords()),
            _disk,
            Self,
            VoterSet.Of(new Voter(Self, [])),
            new RaftOptions(),
            new SnapshotOptions(),
            new NoOthers(),
            new QuorumRecords(),
            time ?? TimeProvider.System,
            new Random(1)
        );
        raft.Start();
        return raft;
    }

    private static Memory<byte> Batch(RaftDriver raft, params string[] values)
    {
        using var batch = new RecordBatchBuilder { BaseOffset = raft.LogEndOffset };
        foreach (var value in values)
            batch.Append(1_000, default, Encoding.UTF8.GetBytes(value));
        return batch.Build().ToArray();
    }

    public void Dispose() => _directory.Dispose();

    /// <summary>Kafka's replicas fail if their first batches differ.</summary>
    [Fact]
    public void The_first_records_have_one_timestamp_even_on_a_slow_machine()
    {
        using var raft = Lead(new FakeTimeProvider { AutoAdvanceAmount = TimeSpan.FromMilliseconds(7) });
        using var region = raft.Read(0, int.MaxValue);
        var bytes = new byte[region!.Length];
        region.CopyTo(0, bytes);
        Assert.Equal(BatchReadStatus.Complete, RecordBatchView.TryRead(bytes, out var batch));
        using var records = new RecordReader(batch);
        var times = new List<long>();
        while (records.MoveNext())
            times.Add(records.Current.TimestampMs);
        Assert.Equal(3, times.Count);
        Assert.Single(times.Distinct());
    }

    /// <summary>No election could follow that of the last epoch.</summary>
    [Fact]
    public async Task An_epoch_that_cannot_be_true_is_not_adopted()
    {
        using var raft = Lead();
        var request = new EndEpochRequest(new ReplicaKey(new NodeId(2), Uuid.Zero), Self, 1, new LeaderEpoch(int.MaxValue), []);
        Assert.Null(await raft.HandleAsync(request, TimeSpan.Zero, 0));
        Assert.True(raft.IsLeader);
    }

    [Fact]
    public void Each_start_begins_a_new_epoch_whatever_was_lost()
    {
        using (var first = Lead())
            Assert.Equal((1, true), (first.LeaderEpoch.Value, first.IsLeader));
        for (var start = 2; start < 5; start++)
        {
            _directory.Dispose();
            _disk.Crash(SimulatedDiskCrash.ProcessKill);
            _directory = Open();
            using var raft = Lead();
            Assert.Equal((start, true), (raft.LeaderEpoch.Value, raft.IsLeader));
            raft.TryAppend(Batch(raft, "a"));
            if (start == 3)
                _disk.DeleteFile("/d/__cluster_metadata-0/quorum-state");
        }
    }

    [Fact]
    public void An_append_is_durable_and_committed_when_it_returns()
    {
        using (var raft = Lead())
        {
            // The leader change, the version and the voters come first.
            Assert.Equal(3, raft.TryAppend(Batch(raft, "a", "b")));
            Assert.Equal((5, 5), (raft.HighWatermark.Current, raft.LogEndOffset));
            Assert.Equal(5, raft.TryAppend(Batch(raft, "c")));
        }

        _directory.Dispose();
        _disk.Crash(SimulatedDiskCrash.PowerLoss);
        _directory = Open();
        using var again = Lead();
        Assert.Equal((7, 7), (again.HighWatermark.Current, again.LogEndOffset));
        using var region = again.Read(5, 1 << 20);
        Assert.NotNull(region);
        Assert.Null(again.Read(7, 1 << 20));
    }

    [Fact]
    public async Task A_replica_with_a_failed_log_does_not_lead()
    {
        using var raft = Lead();
        raft.TryAppend(Batch(raft, "a"));
        _disk.Faults.FailFlushIn = 1;
        Assert.Throws<IOException>(() => raft.TryAppend(Batch(raft, "b")));
        Assert.False(raft.IsLeader);
        Assert.Equal(4, raft.HighWatermark.Current);
        await Assert.ThrowsAsync<IOException>(() => raft.Failed);
    }

    private sealed class NoOthers : IRaftTransport
    {
        public Task<RaftResponse> SendAsync(RaftRequest request) => throw new IOException("nobody");

        public Task<SnapshotChunk> FetchSnapshotAsync(
            NodeId leader,
            LeaderEpoch epoch,
            OffsetAndEpoch snapshot,
            long position,
            int bytesMax
        ) => throw new IOException("nobody");
    }
}
