using LogCluster.Core;
using LogCluster.Core.Waiting;
using LogCluster.Core.Wire;
using LogCluster.Replication.Snapshots;
using LogCluster.StateMachines;

namespace LogCluster.Replication.Tests.Quorum.Snapshots;

/// <summary>A state machine that stores the values of the log in a list.</summary>
internal sealed class ListMachine : IStateMachine
{
    public List<long> Values { get; private set; } = [];

    public int ResetCount { get; private set; }

    public void Apply(AppliedRecord record) => Values.Add(BitConverter.ToInt64(record.Value!.Value.Span));

    public void OnApplied(long nextOffset) { }

    public void Reset()
    {
        Values = [];
        ResetCount++;
    }

    public IEnumerable<ReadOnlyMemory<byte>> SnapshotRecords()
    {
        long[] values = [.. Values];
        return values.Select(value => (ReadOnlyMemory<byte>)BitConverter.GetBytes(value));
    }
}

/// <summary>A log that a state machine follows under any leader, like the metadata log.</summary>
internal sealed class FollowedLog(IReplicatedLog log) : IReplicatedLog
{
    public TopicPartition TopicPartition => log.TopicPartition;

    public LeaderEpoch LeaderEpoch => log.LeaderEpoch;

    public bool IsLeader => false;

    public long LogStartOffset => log.LogStartOffset;

    public long LogEndOffset => log.LogEndOffset;

    public OffsetMonitor HighWatermark => log.HighWatermark;

    public long? TryAppend(Memory<byte> batch) => null;

    public IByteRegion? Read(long offset, int bytesMax) => log.Read(offset, bytesMax);

    public ILogSnapshots? Snapshots => log.Snapshots;
}
