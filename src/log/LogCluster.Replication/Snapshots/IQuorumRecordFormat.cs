using LogCluster.Core;
using LogCluster.Records;
using LogCluster.Replication.Voters;

namespace LogCluster.Replication.Snapshots;

/// <summary>
/// Encodes and decodes the control records of a quorum's log. Their schemas belong to a higher layer, which implements this.
/// </summary>
public interface IQuorumRecordFormat
{
    /// <summary>Appends the LeaderChangeMessage that starts an epoch.</summary>
    void AppendLeaderChange(
        RecordBatchBuilder batch,
        long wallClockMs,
        NodeId leader,
        IReadOnlyList<ReplicaKey> voters,
        IReadOnlyList<ReplicaKey> granting
    );

    /// <summary>Appends a KRaftVersionRecord with version 1, which means that the log stores the voter set.</summary>
    void AppendVersion(RecordBatchBuilder batch, long wallClockMs);

    void AppendVoters(RecordBatchBuilder batch, long wallClockMs, VoterSet voters);

    /// <summary>Reads a VotersRecord; throws <see cref="InvalidDataException"/> for other bytes.</summary>
    VoterSet ReadVoters(ReadOnlySpan<byte> value);

    /// <summary>Appends the SnapshotHeaderRecord that starts a snapshot, with the timestamp of the last batch that it covers.</summary>
    void AppendSnapshotHeader(RecordBatchBuilder batch, long wallClockMs, long lastLogTimestampMs);

    /// <summary>Appends the SnapshotFooterRecord that ends a snapshot.</summary>
    void AppendSnapshotFooter(RecordBatchBuilder batch, long wallClockMs);

    /// <summary>
    /// Reads the timestamp from a SnapshotHeaderRecord. Throws <see cref="InvalidDataException"/> if the record is malformed.
    /// </summary>
    long ReadSnapshotHeader(ReadOnlySpan<byte> value);
}
