using LogCluster.Core;
using LogCluster.Core.Waiting;
using LogCluster.Records;
using LogCluster.Replication;
using LogCluster.Replication.Snapshots;
using LogCluster.Storage.Checkpoints;

namespace LogCluster.StateMachines;

/// <summary>Replays the log into the state machine, one chunk per turn of the host loop. Only that loop may use this class.</summary>
internal sealed class LogApplier(IReplicatedLog log, IStateMachine machine, OffsetMonitor applied) : IDisposable
{
    /// <summary>The read limit per turn, so that a long log does not block other work on the same thread.</summary>
    private static int ReadBytesMax => Knob.Of(1 << 20);

    private SnapshotLoad? _load;

    /// <summary>The log's compaction mark before the previous read.</summary>
    private CompactionMark? _mark;

    /// <summary>The offset of the first record that the machine has not applied.</summary>
    public long NextOffset { get; private set; }

    /// <summary>The timestamp of the last applied batch, in ms since 1970; 0 before the first.</summary>
    public long LastTimestampMs { get; private set; }

    /// <summary>How much of the log has been applied since the last snapshot.</summary>
    public long BytesSinceSnapshot { get; private set; }

    /// <summary>The callback for corrupt log ranges, which the applier then skips. If it is null, corruption is a failure.</summary>
    public Action<Exception>? DamageReport { get; set; }

    /// <summary>Subtracts the <paramref name="logBytes"/> that a new snapshot covers from <c>BytesSinceSnapshot</c>.</summary>
    public void OnSnapshotTaken(long logBytes) => BytesSinceSnapshot = Math.Max(0, BytesSinceSnapshot - logBytes);

    /// <summary>Applies the next piece of the log. True when everything below <paramref name="upToOffset"/> has been applied.</summary>
    public bool CatchUp(long upToOffset)
    {
        if (_load is not null)
            return Load() && NextOffset >= upToOffset;
        if (NextOffset >= upToOffset)
            return true;
        if (log.Snapshots is { } snapshots && IsSnapshotNeeded(snapshots))
        {
            BeginLoad(snapshots);
            return false;
        }

        if (log.LogStartOffset >= upToOffset)
        {
            // Retention has deleted all of these records.
            Advance(upToOffset);
            return true;
        }

        try
        {
            ReadFrom(Math.Max(NextOffset, log.LogStartOffset), upToOffset);
        }
        catch (InvalidDataException damage) when (DamageReport is not null)
        {
            Skip(damage, upToOffset);
        }

        return NextOffset >= upToOffset;
    }

    private void ReadFrom(long from, long upToOffset)
    {
        var markBeforeRead = log.Mark;
        using var region = log.Read(from, ReadBytesMax);
        if (region is null)
        {
            // A snapshot has replaced this part of the log meanwhile; the next turn loads that snapshot.
            Invariant.Check(from < log.LogStartOffset);
            return;
        }

        // Compaction has overtaken the load, and may have removed the tombstone or marker of an applied record.
        if (log.Mark.Invalidates(NextOffset, _mark))
        {
            Reset();
            return;
        }

        _mark = markBeforeRead;
        var bytes = new byte[region.Length];
        region.CopyTo(0, bytes);
        ApplyBatches(bytes, upToOffset);
        if (DamageReport is not null && NextOffset <= from)
            throw new InvalidDataException($"There is no record batch at offset {from}.");
    }

    /// <summary>Skips the damaged records and continues with the next readable batch.</summary>
    private void Skip(Exception damage, long upToOffset)
    {
        var from = Math.Max(NextOffset, log.LogStartOffset);
        var next = DamageProbe.NextReadable(log, from, upToOffset);
        DamageReport!(
            new InvalidDataException(
                $"{log.TopicPartition} is damaged: its records from offset {from} to {next - 1} were skipped. {damage.Message}",
                damage
            )
        );
        Advance(next);
    }

    /// <summary>
    /// Returns whether to load a snapshot. This is faster for an empty state machine, and required for one behind the log start offset.
    /// </summary>
    private bool IsSnapshotNeeded(ILogSnapshots snapshots) =>
        snapshots.Newest is { } newest && NextOffset < newest.Offset && (NextOffset == 0 || NextOffset < log.LogStartOffset);

    private void BeginLoad(ILogSnapshots snapshots)
    {
        Reset();
        var reader = snapshots.OpenNewest();
        Invariant.Check(reader is not null);
        _load = new SnapshotLoad(reader, machine);
    }

    private bool Load()
    {
        if (!_load!.ApplyNext())
            return false;
        var (endOffset, timestampMs) = (_load.EndOffset, _load.LastLogTimestampMs);
        EndLoad();
        (LastTimestampMs, BytesSinceSnapshot) = (timestampMs, 0);
        Advance(endOffset);
        return true;
    }

    private void EndLoad()
    {
        _load?.Dispose();
        _load = null;
    }

    /// <summary>
    /// Publishes that all records below <paramref name="nextOffset"/> are applied, by <see cref="CatchUp"/> or by the leader's commands.
    /// </summary>
    public void Advance(long nextOffset)
    {
        if (nextOffset <= NextOffset)
            return;
        NextOffset = nextOffset;
        machine.OnApplied(nextOffset);
        applied.Advance(nextOffset);
    }

    public void Reset()
    {
        EndLoad();
        machine.Reset();
        NextOffset = 0;
        applied.Reset(0);
    }

    private void ApplyBatches(ReadOnlySpan<byte> bytes, long upToOffset)
    {
        foreach (var batch in new RecordBatchEnumerator(bytes))
        {
            if (batch.Header.BaseOffset >= upToOffset)
            {
                // Compaction has removed the records before this batch.
                Advance(upToOffset);
                return;
            }

            if (batch.Header.LastOffset < NextOffset)
                continue;
            if (DamageReport is not null && !batch.IsCrcValid())
                throw new InvalidDataException($"The checksum of the batch at offset {batch.BaseOffset} is wrong.");
            if (batch.Header.IsControl)
                ApplyMarkers(batch);
            else
                ApplyRecords(batch);
            (LastTimestampMs, BytesSinceSnapshot) = (batch.Header.MaxTimestampMs, BytesSinceSnapshot + batch.SizeBytes);
            Advance(batch.Header.LastOffset + 1);
        }
    }

    private void ApplyRecords(in RecordBatchView batch)
    {
        using var records = new RecordReader(batch);
        var producerId = batch.Header.IsTransactional ? batch.Header.ProducerId : -1;
        while (records.MoveNext())
        {
            var record = records.Current;
            if (record.Offset < NextOffset)
                continue;
            machine.Apply(
                new AppliedRecord(record.Offset, record.TimestampMs, Copy(record.Key), Copy(record.Value))
                {
                    TransactionalProducerId = producerId,
                }
            );
        }

        CheckFault(records.Fault, batch.BaseOffset);
    }

    private void ApplyMarkers(in RecordBatchView batch)
    {
        using var records = new RecordReader(batch);
        while (records.MoveNext())
        {
            if (EndTransactionMarker.TryRead(records.Current, out var marker))
                machine.ApplyMarker(new AppliedMarker(records.Current.Offset, batch.Header.ProducerId, marker.IsCommit));
        }

        CheckFault(records.Fault, batch.BaseOffset);
    }

    private void CheckFault(RecordFault fault, long baseOffset)
    {
        if (fault == RecordFault.None)
            return;
        var damage = new InvalidDataException(
            $"{log.TopicPartition} is damaged: a record of the batch at offset {baseOffset} cannot be read ({fault})."
        );
        if (DamageReport is null)
            throw damage;
        DamageReport(damage);
    }

    public static ReadOnlyMemory<byte>? Copy(NullableBytes bytes) => bytes.HasValue ? bytes.ToArray() : (ReadOnlyMemory<byte>?)null;

    public void Dispose() => EndLoad();
}

/// <summary>Applies a snapshot to an empty machine, one batch at a time. Only the host loop may use this class.</summary>
internal sealed class SnapshotLoad(SnapshotReader reader, IStateMachine machine) : IDisposable
{
    public long EndOffset => reader.Id.Offset;

    public long LastLogTimestampMs => reader.LastLogTimestampMs;

    /// <summary>
    /// Applies the snapshot's next batch, or returns true if no batches remain. Throws <see cref="InvalidDataException"/> if the snapshot
    /// is corrupt.
    /// </summary>
    public bool ApplyNext()
    {
        if (!reader.MoveNext())
            return true;
        using var records = new RecordReader(reader.Batch);
        while (records.MoveNext())
        {
            var record = records.Current;
            machine.Apply(new AppliedRecord(record.Offset, record.TimestampMs, LogApplier.Copy(record.Key), LogApplier.Copy(record.Value)));
        }

        Invariant.Check(records.Fault == RecordFault.None);
        return false;
    }

    public void Dispose() => reader.Dispose();
}

/// <summary>The exponential backoff before a failed host reloads its log. Only the host loop may use this class.</summary>
internal sealed class ReloadBackoff
{
    private static readonly Backoff Backoff = Backoff.FromMs(100, 10_000);

    /// <summary>The backoff resets after the host has run for this long without a failure.</summary>
    private const int RecoveredAfterMs = 60_000;

    private int _failureCount;
    private long _endMs;

    public void Begin(long monotonicMs)
    {
        _failureCount = monotonicMs - _endMs > RecoveredAfterMs ? 1 : _failureCount + 1;
        _endMs = monotonicMs + Backoff.DelayMsAfter(_failureCount);
    }

    public int RemainingMs(long monotonicMs) => (int)Math.Max(0, _endMs - monotonicMs);
}
