using LogCluster.Core;
using LogCluster.Records;
using LogCluster.Replication.Voters;

namespace LogCluster.Replication.Snapshots;

/// <summary>
/// Encodes and decodes the control records of a quorum's log. Their schemas belong to a higher layer, which implements this.
/// </summary>
public interface IQuorumRecordFormat
{
    /// <summary>The first record of an epoch (LeaderChangeMessage).</summary>
    void AppendLeaderChange(
        RecordBatchBuilder batch,
        long wallClockMs,
        NodeId leader,
        IReadOnlyList<ReplicaKey> voters,
        IReadOnlyList<ReplicaKey> granting
    );

    /// <summary>The version of the quorum (KRaftVersionRecord), 1: the voters are in the log.</summary>
    void AppendVersion(RecordBatchBuilder batch, long wallClockMs);

    void AppendVoters(RecordBatchBuilder batch, long wallClockMs, VoterSet voters);

    /// <summary>Reads a VotersRecord; throws <see cref="InvalidDataException"/> for other bytes.</summary>
    VoterSet ReadVoters(ReadOnlySpan<byte> value);

    /// <summary>
    /// The first record of a snapshot (SnapshotHeaderRecord), with the timestamp of the last batch that the snapshot covers.
    /// </summary>
    void AppendSnapshotHeader(RecordBatchBuilder batch, long wallClockMs, long lastLogTimestampMs);

    /// <summary>The last record of a snapshot (SnapshotFooterRecord).</summary>
    void AppendSnapshotFooter(RecordBatchBuilder batch, long wallClockMs);

    /// <summary>The timestamp in a SnapshotHeaderRecord; throws <see cref="InvalidDataException"/> for other bytes.</summary>
    long ReadSnapshotHeader(ReadOnlySpan<byte> value);
}
