using System.Runtime.InteropServices;
using LogCluster.Storage.Producers;

namespace LogCluster.Storage;

/// <summary>
/// The result of assigning offsets and checking the producer state for an append, before anything is written. Rejected and duplicate
/// batches must not be written.
/// </summary>
/// <param name="SizeBytes">How many of the bytes to write: those before the first damaged batch.</param>
[StructLayout(LayoutKind.Auto)]
internal readonly record struct StagedAppend(AppendResult Result, LeaderEpoch LastEpoch, int SizeBytes = 0)
{
    public bool MustBeWritten => Result is { Succeeded: true, IsDuplicate: false };

    /// <summary>
    /// Stages a leader append: writes the epoch and the offsets from <paramref name="nextOffset"/> on into the batches, and checks the
    /// producer state. The checksum covers neither field.
    /// </summary>
    public static StagedAppend AsLeader(
        Memory<byte> batches,
        long nextOffset,
        LeaderEpoch epoch,
        AppendOrigin origin,
        ProducerStateTable producers
    )
    {
        var baseOffset = nextOffset;
        var maxTimestampMs = -1L;
        for (var rest = batches.Span; !rest.IsEmpty; )
        {
            if (!TryReadWhole(rest, out _))
                return Refused(ErrorCode.CorruptMessage);
            RecordBatchHeaderWriter.WriteBaseOffset(rest, nextOffset);
            RecordBatchHeaderWriter.WriteLeaderEpoch(rest, epoch);
            TryReadWhole(rest, out var batch);

            var check = producers.Stage(batch, origin);
            if (check.DuplicateOf is { } first)
                return new StagedAppend(
                    new AppendResult(ErrorCode.None, first.BaseOffset, first.LastOffset, first.TimestampMs, IsDuplicate: true),
                    epoch
                );
            if (!check.IsAccepted)
                return Refused(check.Error);
            maxTimestampMs = Math.Max(maxTimestampMs, batch.Header.MaxTimestampMs);
            nextOffset = batch.Header.NextOffset;
            rest = rest[batch.SizeBytes..];
        }

        return new StagedAppend(
            new AppendResult(ErrorCode.None, baseOffset, nextOffset - 1, maxTimestampMs, IsDuplicate: false),
            epoch,
            batches.Length
        );
    }

    /// <summary>
    /// Stages a follower append: verifies the checksums, and that offsets ascend from <paramref name="nextOffset"/>. A compacted log may
    /// have gaps. Only the batches before the first corrupt batch are accepted, so the log then ends at the corruption.
    /// </summary>
    public static StagedAppend AsFollower(ReadOnlyMemory<byte> batches, long nextOffset, ProducerStateTable producers)
    {
        var baseOffset = -1L;
        var maxTimestampMs = -1L;
        var epoch = LeaderEpoch.None;
        var sizeBytes = 0;
        while (sizeBytes < batches.Length)
        {
            if (!TryReadWhole(batches.Span[sizeBytes..], out var batch) || !batch.IsCrcValid())
            {
                if (sizeBytes == 0)
                    return Refused(ErrorCode.CorruptMessage);
                break;
            }

            if (batch.BaseOffset < nextOffset)
                return Refused(ErrorCode.OffsetOutOfRange);
            producers.Stage(batch, AppendOrigin.Replication);
            baseOffset = baseOffset < 0 ? batch.BaseOffset : baseOffset;
            maxTimestampMs = Math.Max(maxTimestampMs, batch.Header.MaxTimestampMs);
            epoch = batch.Header.LeaderEpoch;
            nextOffset = batch.Header.NextOffset;
            sizeBytes += batch.SizeBytes;
        }

        return new StagedAppend(
            new AppendResult(ErrorCode.None, baseOffset, nextOffset - 1, maxTimestampMs, IsDuplicate: false),
            epoch,
            sizeBytes
        );
    }

    private static bool TryReadWhole(ReadOnlySpan<byte> bytes, out RecordBatchView batch) =>
        RecordBatchView.TryRead(bytes, out batch) == BatchReadStatus.Complete && batch.Header.LastOffsetDelta >= 0;

    private static StagedAppend Refused(ErrorCode error) => new(AppendResult.Refused(error), LeaderEpoch.None);
}

/// <summary>
/// The result of an append. If <see cref="Error"/> is set, nothing was written. A duplicate succeeds with the original offsets and
/// timestamp.
/// </summary>
[StructLayout(LayoutKind.Auto)]
public readonly record struct AppendResult(ErrorCode Error, long BaseOffset, long LastOffset, long MaxTimestampMs, bool IsDuplicate)
{
    public bool Succeeded => Error == ErrorCode.None;

    public static AppendResult Refused(ErrorCode error) => new(error, -1, -1, -1, IsDuplicate: false);
}
