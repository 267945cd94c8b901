using System.Text;
using LogCluster.Core;
using LogCluster.Records;
using LogCluster.Replication.InSync;
using LogCluster.Simulation.Disk;
using LogCluster.Storage;
using LogCluster.Storage.Checkpoints;
using LogCluster.Storage.Directories;
using LogCluster.Storage.Disk;
using Microsoft.Extensions.Time.Testing;

namespace LogCluster.Replication.Tests.InSync;

/// <summary>One replica on its own disk, which may crash and restart. It acts only when a test says so.</summary>
internal sealed class ReplicaNode : IDisposable
{
    private static readonly TopicPartition Name = new("t", 0);
    private static readonly Uuid TopicId = new(3);

    private readonly Uuid _directoryId;
    private readonly FakeTimeProvider _time;
    private SimulatedDisk _disk;
    private readonly ReplicationContext _context;
    private readonly PartitionSettings _settings;
    private LogDirectory? _directory;
    private Partition? _partition;

    public ReplicaNode(
        NodeId id,
        ReferenceController controller,
        FakeTimeProvider time,
        PartitionSettings settings,
        InSyncRules rules,
        int diskSeed = 0
    )
    {
        Id = id;
        _settings = settings;
        _time = time;
        _directoryId = new Uuid((ulong)id.Value);
        _disk = NewDisk(diskSeed);
        _context = new ReplicationContext(id, time, controller)
        {
            Rules = rules,
            ReplicaLagMsMax = 30_000,
            Proposed = _ => { },
            Interleave = RunBeforeRead,
        };
        Start(controller.State);
    }

    private SimulatedDisk NewDisk(int seed)
    {
        var disk = new SimulatedDisk(seed, _time);
        disk.CreateDirectoryDurably("/d");
        using var directory = LogDirectory.Open(disk, "/d", new LogDirectoryOptions());
        directory.Format(new MetaProperties("cluster", Id, _directoryId));
        return disk;
    }

    public NodeId Id { get; }

    public bool IsUp => _partition is not null;

    public Partition Partition => _partition!;

    public LeaderEpoch KnownEpoch => Partition.Leadership.Epoch;

    public long HighWatermark => Partition.HighWatermark.Current;

    public long End => Partition.Log.LogEndOffset;

    /// <summary>The size limit of a fetch response. A larger batch is returned completely.</summary>
    public int FetchBytesMax { get; set; } = 1 << 20;

    /// <summary>The broker epoch in its fetches (KIP-903).</summary>
    public long BrokerEpoch { get; set; } = 100;

    /// <summary>What another thread does just before the next read or append takes place.</summary>
    public Action? BeforeRead { get; set; }

    private void RunBeforeRead()
    {
        var action = BeforeRead;
        BeforeRead = null;
        action?.Invoke();
    }

    public void Start(PartitionLeadership leadership)
    {
        _directory = LogDirectory.Open(_disk, "/d", new LogDirectoryOptions());
        var log = _directory.GetOrCreate(Name, TopicId, LogConfig.Default, 0);
        _partition = new Partition(TopicId, log, _settings, leadership, _context, _directory.HighWatermarks.GetValueOrDefault(Name));
    }

    public void Crash(bool powerLoss)
    {
        _partition = null;
        _directory!.Dispose();
        _disk.Crash(powerLoss ? SimulatedDiskCrash.PowerLoss : SimulatedDiskCrash.ProcessKill);
    }

    public bool IsDiskFull
    {
        set => _disk.Faults.IsFull = value ? _ => true : null;
    }

    /// <summary>Gives the node an empty disk for its next start.</summary>
    public void Wipe() => _disk = NewDisk(seed: 0);

    public void Flush() => Partition.Log.Flush();

    public void WriteHighWatermark() => _directory!.WriteHighWatermarks([KeyValuePair.Create(Name, HighWatermark)]);

    public ProduceResult Produce(short acks, params string[] values) => Partition.Producing.Append(Batch(values), acks, 12);

    public static Memory<byte> Batch(params string[] values)
    {
        using var batch = new RecordBatchBuilder();
        foreach (var value in values)
            batch.Append(1_000, default, Encoding.UTF8.GetBytes(value));
        return batch.Build().ToArray();
    }

    /// <summary>Fetches once from another node, and appends the response. Returns the error of the response or of the append.</summary>
    public ErrorCode FetchFrom(ReplicaNode leader)
    {
        if (Partition.Following.Position is not { } position)
            return ErrorCode.NotLeaderOrFollower;
        return Take(position, Ask(leader, position));
    }

    public PartitionRead Ask(ReplicaNode leader, FollowerPosition position, bool noteProgress = true) =>
        leader.Partition.Reading.ReadAsReplica(
            new ReplicaFetch(Id, BrokerEpoch, position.Epoch, position.LastFetchedEpoch, position.Offset, position.LogStartOffset),
            FetchBytesMax,
            minOneBatch: true,
            noteProgress
        );

    public ErrorCode Take(FollowerPosition position, PartitionRead read)
    {
        using var slice = read.Slice;
        if (read.Error != ErrorCode.None)
            return read.Error;
        var records = new byte[read.LengthBytes];
        slice?.CopyTo(0, records);
        return Partition
            .Following.ApplyFetchResponse(
                position.Epoch,
                new FetchedPartition(position.Offset, records, read.HighWatermark, read.LogStartOffset, read.Diverging)
            )
            .Error;
    }

    /// <summary>Handles OFFSET_OUT_OF_RANGE.</summary>
    public FollowOutcome TakeBoundsOf(ReplicaNode leader) =>
        Partition.Following.FollowFromBounds(KnownEpoch, leader.Partition.Log.LogStartOffset, leader.Partition.Log.LogEndOffset);

    /// <summary>The values in the log, as "epoch:value".</summary>
    public string[] Records()
    {
        var records = new List<string>();
        var log = Partition.Log;
        for (var offset = log.LogStartOffset; offset < log.LogEndOffset; )
        {
            var read = log.Read(offset, 1 << 20);
            Assert.Equal(ErrorCode.None, read.Error);
            using var slice = read.Slice;
            var bytes = new byte[read.LengthBytes];
            slice!.CopyTo(0, bytes);
            foreach (var batch in new RecordBatchEnumerator(bytes))
            {
                using var reader = new RecordReader(batch);
                while (reader.MoveNext())
                    records.Add($"{batch.Header.LeaderEpoch}:{Encoding.UTF8.GetString(reader.Current.Value.Span)}");
                offset = batch.Header.NextOffset;
            }
        }

        return [.. records];
    }

    public void Dispose() => _directory?.Dispose();
}
