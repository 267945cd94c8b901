using LogCluster.Broker;
using LogCluster.Coordinators.Groups;
using LogCluster.Coordinators.Shards;
using LogCluster.Coordinators.Transactions;
using LogCluster.Core;
using LogCluster.Core.Waiting;
using LogCluster.Core.Wire;
using LogCluster.Metadata.Images;
using LogCluster.Node.Quorum;
using LogCluster.Replication;
using LogCluster.Replication.InSync;
using LogCluster.Replication.Snapshots;
using LogCluster.Simulation.Disk;
using LogCluster.StateMachines;
using LogCluster.Storage;
using LogCluster.Storage.Checkpoints;
using LogCluster.Storage.Directories;
using LogCluster.Storage.Disk;

namespace LogCluster.Simulation.Reloads;

/// <summary>
/// At random moments it copies the disk of a node, recovers the copy as after a kill, and compares producers, groups, transactions and
/// metadata with the live ones. It has its own source of chance and causes no event, so a seed tells the same story without it.
/// </summary>
internal sealed class ReloadCheck : ILogDirectoryObserver
{
    /// <summary>The checks become rarer as a run continues, so that long runs stay cheap.</summary>
    private const double FirstPauseSecondsMax = 6;

    private readonly SimulatedWorld _world;
    private readonly SimulatedNode _machine;
    private readonly Func<BrokerNode?> _node;
    private readonly Random _random;
    private TimeSpan _dueAt;

    /// <param name="node">Null while the node is down, or its files may differ from its memory.</param>
    public ReloadCheck(SimulatedWorld world, SimulatedNode machine, Func<BrokerNode?> node)
    {
        (_world, _machine, _node) = (world, machine, node);
        _random = new Random(world.Seed + machine.Name.Sum(letter => letter));
        Postpone();
        world.Settled += () =>
        {
            if (world.Now >= _dueAt)
                Run();
        };
    }

    private long NowMs => _machine.Time.GetUtcNow().ToUnixTimeMilliseconds();

    private void Postpone() =>
        _dueAt = _world.Now + TimeSpan.FromSeconds(_random.NextDouble() * (FirstPauseSecondsMax + (_world.Now.TotalSeconds / 2)));

    public void Run()
    {
        Postpone();
        if (_node() is not { Replicas: { } replicas } node)
            return;
        var disk = _machine.Disk.Copy();
        var usable = replicas.Partitions.All.Where(partition => !partition.IsClosed && !partition.IsOffline && !partition.Log.IsFailed);
        foreach (var inDirectory in usable.GroupBy(partition => Path.GetDirectoryName(partition.Log.Directory)!, StringComparer.Ordinal))
            CheckDirectory(disk, inDirectory.Key, [.. inDirectory], replicas);
        CheckMetadata(disk, node.DataDirectory, replicas.Replication.Image);
    }

    private void CheckDirectory(SimulatedDisk disk, string path, List<Partition> partitions, NodeReplicas replicas)
    {
        VaryCheckpoints(disk, path, partitions);
        using var directory = LogDirectory.Open(
            disk,
            path,
            new LogDirectoryOptions
            {
                TopicConfigs = partitions
                    .DistinctBy(partition => partition.TopicPartition.Topic)
                    .ToDictionary(partition => partition.TopicPartition.Topic, partition => partition.Log.Config),
                WallClockMs = NowMs,
            },
            observer: this
        );
        var logs = directory.Logs.ToDictionary(log => log.Partition);
        foreach (var live in partitions.Select(partition => partition.Log))
        {
            var loaded = logs[live.Partition];
            var from = Math.Max(live.LogStartOffset, loaded.LogStartOffset);
            Compare($"{live.Partition}", LoggedState.OfLog(live, live, from, NowMs), LoggedState.OfLog(loaded, live, from, NowMs));
            CheckSnapshots(disk, loaded);
        }

        foreach (
            var (live, loaded) in Load(replicas.Groups.Coordinator.Shards, logs, () =>
                new GroupStateMachine(0, new GroupSettings(), new ReplayContext(OnUnreadable))
            )
        )
            Compare("groups", LoggedState.OfGroups(live.Table, live.Table), LoggedState.OfGroups(loaded.Table, live.Table));
        // Settings matter only for commands.
        var transactions = Load(replicas.Transactions.Coordinator.Shards, logs, () =>
            new TransactionStateMachine(0, default, new TransactionSettings(), new ReplayContext(OnUnreadable), _ => { })
        );
        foreach (var (live, loaded) in transactions)
            Compare("transactions", LoggedState.OfTransactions(live.Table), LoggedState.OfTransactions(loaded.Table));
    }

    /// <summary>Recovery leaves a producer snapshot between any two segments, and none of them misleads after a compaction.</summary>
    private void CheckSnapshots(SimulatedDisk disk, PartitionLog log)
    {
        var boundaries = CompactedCopy.BaseOffsetsOf(disk, log, ".log").Skip(1).ToList();
        if (boundaries.Except(CompactedCopy.BaseOffsetsOf(disk, log, ".snapshot")).ToList() is [var offset, ..])
            throw _world.Fail($"{_machine.Name}, {log.Partition}: recovery leaves no producer snapshot at offset {offset}");
        if (CompactedCopy.FindReopened(disk, log, NowMs) is { } begin)
            throw _world.Fail($"{_machine.Name}, {log.Partition}: the transaction at offset {begin} is open again after a compaction");
    }

    /// <summary>
    /// Any older recovery point is valid, and DeleteRecords may end at any committed offset. Neither may change what a log knows.
    /// </summary>
    private void VaryCheckpoints(IDisk disk, string path, List<Partition> partitions)
    {
        Vary(OffsetCheckpoint.RecoveryPointFile, partitions, (_, offset) => _random.NextInt64(offset + 1));
        Vary(OffsetCheckpoint.LogStartFile, partitions.Where(partition => !partition.Log.Config.Compacts), (partition, offset) =>
            Math.Max(offset, _random.NextInt64(partition.HighWatermark.Current + 1))
        );

        void Vary(string file, IEnumerable<Partition> candidates, Func<Partition, long, long> change)
        {
            var offsets = OffsetCheckpoint.Read(disk, Path.Combine(path, file));
            foreach (var partition in candidates.Where(_ => _random.Next(2) == 0))
                offsets[partition.TopicPartition] = change(partition, offsets.GetValueOrDefault(partition.TopicPartition));
            OffsetCheckpoint.Write(disk, Path.Combine(path, file), offsets);
        }
    }

    private IEnumerable<(TMachine Live, TMachine Loaded)> Load<TMachine>(
        IEnumerable<Shard<TMachine>> shards,
        Dictionary<TopicPartition, PartitionLog> logs,
        Func<TMachine> create
    )
        where TMachine : class, IStateMachine
    {
        foreach (var shard in shards.Where(shard => shard.Host.IsReady && shard.Log.IsLeader))
        {
            if (!logs.TryGetValue(shard.Log.TopicPartition, out var log))
                continue;
            var loaded = create();
            using var applier = new LogApplier(new StoppedLog(log), loaded, new OffsetMonitor(_machine.Time));
            while (!applier.CatchUp(log.LogEndOffset))
            {
                // Continue with the next piece.
            }

            yield return (shard.Host.Machine, loaded);
        }
    }

    private void OnUnreadable(Exception reason) => throw _world.Fail($"{_machine.Name}: a record cannot be loaded: {reason.Message}");

    /// <summary>From the files, and from a snapshot as the node would write it now: few runs are long enough for one.</summary>
    private void CheckMetadata(IDisk disk, string dataDirectory, MetadataImage live)
    {
        var fields = new StateFields().Add("image", live);
        var builder = new MetadataImageBuilder();
        foreach (var record in MetadataImageRecords.Of(live))
            builder.Apply(MetadataRecordCodec.Read(MetadataRecordCodec.Write(record)));
        Compare("snapshot of the metadata", fields, new StateFields().Add("image", builder.Build(live.NextOffset)));

        var partition = new TopicPartition(LogDirectory.MetadataTopic, 0);
        var path = Path.Combine(dataDirectory, partition.ToString());
        using var log = PartitionLog.Open(disk, path, partition, LogConfig.Default, new LogOpenOptions { WallClockMs = NowMs });
        if (log.LogEndOffset < live.NextOffset)
            throw _world.Fail($"{_machine.Name}: the metadata is at offset {live.NextOffset}, and at {log.LogEndOffset} when it is loaded");
        log.TruncateTo(live.NextOffset, NowMs);
        var loaded = StoppedMetadata.Read(log, SnapshotStore.Open(disk, path, new QuorumRecords()));
        Compare("metadata", fields, new StateFields().Add("image", loaded));
    }

    private void Compare(string what, StateFields live, StateFields loaded)
    {
        if (live.DifferenceOf(loaded) is { } difference)
            throw _world.Fail($"{_machine.Name}, {what}: {difference}");
    }

    /// <summary>A log that a state machine only reads.</summary>
    private sealed class StoppedLog(PartitionLog log) : IReplicatedLog
    {
        public TopicPartition TopicPartition => log.Partition;

        public LeaderEpoch LeaderEpoch => LeaderEpoch.None;

        public bool IsLeader => false;

        public long LogStartOffset => log.LogStartOffset;

        public long LogEndOffset => log.LogEndOffset;

        public OffsetMonitor HighWatermark => throw new NotSupportedException();

        public long? TryAppend(Memory<byte> batch) => null;

        public IByteRegion? Read(long offset, int bytesMax) => log.ReadChecked(offset, bytesMax).Slice;
    }

    public void OnUnopened(TopicPartition partition, Exception fault) =>
        _world.Fail($"{_machine.Name}: a copy of {partition} cannot be loaded: {fault}");
}
