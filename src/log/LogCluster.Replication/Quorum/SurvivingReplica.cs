using LogCluster.Core;
using LogCluster.Records;
using LogCluster.Replication.Snapshots;
using LogCluster.Replication.Voters;
using LogCluster.Storage;
using LogCluster.Storage.Disk;

namespace LogCluster.Replication.Quorum;

/// <summary>
/// Recovers a quorum that has permanently lost its majority, from the log of one stopped node. <see cref="KeepOnly"/> makes this replica
/// the only voter. Records that only the other voters stored are lost.
/// </summary>
public sealed class SurvivingReplica
{
    /// <summary>
    /// The number of epochs to skip. The lost voters may have held elections without this replica, and brokers may have records of those
    /// epochs, so they must not be reused.
    /// </summary>
    private const int EpochLeap = 1_000;

    /// <summary>The target batch size, which is limited because readers load a whole batch into memory.</summary>
    private static int BatchBytes => Knob.Of(256 << 10);

    private readonly PartitionLog _log;
    private readonly IQuorumRecordFormat _format;
    private readonly LeaderEpoch _latestEpoch;

    private SurvivingReplica(PartitionLog log, IQuorumRecordFormat format, VoterSet voters, OffsetAndEpoch end, LeaderEpoch latestEpoch) =>
        (_log, _format, Voters, End, _latestEpoch) = (log, format, voters, end, latestEpoch);

    /// <summary>The voter set stored in the log; empty if the voters are statically configured.</summary>
    public VoterSet Voters { get; }

    /// <summary>The end of this replica's log. Of several replicas, the one with the highest end has the most records.</summary>
    public OffsetAndEpoch End { get; }

    /// <summary>
    /// Loads a stopped node's metadata log. Throws <see cref="InvalidDataException"/> with a one-sentence message if the log is corrupt or
    /// has lost records.
    /// </summary>
    public static SurvivingReplica Read(PartitionLog log, SnapshotStore snapshots, IDisk disk, IQuorumRecordFormat format, long wallClockMs)
    {
        var outline = QuorumBatches.Outline(
            log,
            SnapshotStart.Reconcile(log, snapshots, wallClockMs),
            new LogEndFile(disk, log.Directory).Read()
        );
        if (outline.LostEnd is { } lost)
            throw new InvalidDataException(
                $"The metadata log in {log.Directory} ends at offset {outline.EndOffset}, but once had records up to offset "
                    + $"{lost.Offset}. Use another controller, or delete its log-end file if there is none."
            );
        var election = new ElectionStateFile(disk, log.Directory).Read();
        var voters = QuorumBatches.ReadVoters(log, VoterSet.Empty, snapshots.Newest?.Voters, format).Latest;
        return new SurvivingReplica(
            log,
            format,
            voters,
            outline.End,
            election.Epoch > outline.LastEpoch ? election.Epoch : outline.LastEpoch
        );
    }

    /// <summary>
    /// Makes this replica the only voter, and appends records for the state machine. Durable on return. Other nodes can join it later.
    /// </summary>
    public void KeepOnly(Voter self, IEnumerable<byte[]> records, long wallClockMs)
    {
        var epoch = NextEpoch;
        // Only a control batch can begin an epoch.
        using var batch = new RecordBatchBuilder { IsControl = true };
        _format.AppendVoters(batch, wallClockMs, VoterSet.Of(self));
        Append(batch, epoch, wallClockMs);
        batch.IsControl = false;
        foreach (var record in records)
        {
            batch.Append(wallClockMs, default, record);
            if (batch.PlainSizeBytes >= BatchBytes)
                Append(batch, epoch, wallClockMs);
        }

        if (!batch.IsEmpty)
            Append(batch, epoch, wallClockMs);
        _log.Flush();
    }

    /// <summary>
    /// Makes this replica the only voter, and replaces its log with a snapshot of these records, so that no replica reads the former
    /// voters. Atomic, and durable on return.
    /// </summary>
    public void StartAgain(Voter self, SnapshotStore snapshots, IEnumerable<byte[]> state, long wallClockMs)
    {
        using var snapshot = snapshots.Create(new OffsetAndEpoch(End.Offset + 1, NextEpoch), wallClockMs, VoterSet.Of(self));
        foreach (var record in state)
            snapshot.Append(record);
        snapshot.Complete();
        SnapshotStart.Reconcile(_log, snapshots, wallClockMs);
    }

    private LeaderEpoch NextEpoch => new(Math.Max(_latestEpoch.Value, 0) + EpochLeap);

    private void Append(RecordBatchBuilder batch, LeaderEpoch epoch, long wallClockMs)
    {
        var appended = _log.AppendAsLeader(batch.Build(), epoch, AppendOrigin.Coordinator, wallClockMs);
        Invariant.Check(appended.Succeeded);
        batch.Clear();
    }
}
