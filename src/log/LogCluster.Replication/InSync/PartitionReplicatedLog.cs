using LogCluster.Core;
using LogCluster.Core.Waiting;
using LogCluster.Core.Wire;
using LogCluster.Storage;
using LogCluster.Storage.Checkpoints;

namespace LogCluster.Replication.InSync;

/// <summary>
/// Exposes a partition as a state machine's log for one leader epoch, so that a coordinator can append and await replication. A later epoch
/// needs a new object. Thread-safe.
/// </summary>
public sealed class PartitionReplicatedLog(Partition partition, LeaderEpoch epoch) : IReplicatedLog
{
    public TopicPartition TopicPartition => partition.TopicPartition;

    public LeaderEpoch LeaderEpoch => epoch;

    public bool IsLeader => partition.Producing.CanAppendAs(epoch);

    public bool TakesAppends => partition.Producing.HasEnoughInSync;

    public bool MayBeDeposed => partition.MayBeDeposed;

    public long LogStartOffset => partition.Log.LogStartOffset;

    public long LogEndOffset => partition.Log.LogEndOffset;

    public int BatchBytesMax => partition.Log.Config.SegmentBytes;

    public OffsetMonitor HighWatermark => partition.HighWatermark;

    public CompactionMark Mark => partition.Log.Marks.Current;

    public TransactionVerification Transactions => partition.Transactions;

    public long? TryAppend(Memory<byte> batch) => partition.Producing.AppendAsCoordinator(batch, epoch);

    public IByteRegion? Read(long offset, int bytesMax)
    {
        var read = partition.Log.ReadChecked(offset, bytesMax);
        if (read.Error == ErrorCode.CorruptMessage)
        {
            partition.Faults.ReportDamage(offset);
            // Another replica takes over, so the state machine must not skip these records.
            throw partition.HasOtherInSync
                ? new IOException($"{TopicPartition} is damaged at offset {offset}, and another replica takes over.")
                : new InvalidDataException($"{TopicPartition} is damaged at offset {offset}.");
        }

        if (read.Error != ErrorCode.None)
            throw new IOException($"{TopicPartition} cannot be read at offset {offset}: {read.Error}.");
        return read.Slice;
    }
}
