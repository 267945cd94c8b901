using System.Buffers.Binary;
using LogCluster.Core.Buffers;

namespace LogCluster.Records;

/// <summary>
/// The result of a validation: an error, or the batch to append. Its bytes are in the request's buffer, or in pooled memory after a
/// recompression. Therefore dispose exactly one copy of this value, after the append.
/// </summary>
public readonly struct ValidatedBatch : IDisposable
{
    private readonly byte[]? _rented;
    private readonly TimestampType _timestampType;
    private readonly string? _message;
    private readonly IReadOnlyList<RecordError>? _recordErrors;

    private ValidatedBatch(ErrorCode error, string message, IReadOnlyList<RecordError>? recordErrors)
    {
        Error = error;
        _message = message;
        _recordErrors = recordErrors;
    }

    internal ValidatedBatch(
        Memory<byte> bytes,
        byte[]? rented,
        in RecordBatchHeader header,
        in RecordWalk walk,
        TimestampType timestampType
    )
    {
        Bytes = bytes;
        _rented = rented;
        _timestampType = timestampType;
        Header = header;
        MaxTimestampMs = walk.MaxTimestampMs;
        MaxTimestampOffsetDelta = walk.MaxTimestampOffsetDelta;
        DecompressedBytes = walk.DecompressedBytes;
        StartsAlike = (walk.Keys.Count == header.RecordCount, walk.Values.Count == header.RecordCount);
    }

    public ErrorCode Error { get; }

    public bool IsValid => Error == ErrorCode.None;

    /// <summary>The error as a sentence for the client; empty without an error.</summary>
    public string Message => _message ?? "";

    /// <summary>
    /// The invalid records, if the error concerns single records; at most <see cref="RecordBatchValidator.RecordErrorsMax"/>.
    /// </summary>
    public IReadOnlyList<RecordError> RecordErrors => _recordErrors ?? [];

    /// <summary>The whole batch to store, before <see cref="AssignOffsets"/>.</summary>
    public Memory<byte> Bytes { get; }

    /// <summary>The header of <see cref="Bytes"/> before <see cref="AssignOffsets"/>.</summary>
    public RecordBatchHeader Header { get; }

    /// <summary>Whether the batch has another codec than the producer's.</summary>
    public bool IsRecompressed => _rented is not null;

    /// <summary>The largest timestamp of the records, or -1 without any. With LogAppendTime the append time replaces it.</summary>
    public long MaxTimestampMs { get; }

    /// <summary>The offset delta of the first record with that timestamp.</summary>
    public int MaxTimestampOffsetDelta { get; }

    /// <summary>The size of the records after decompression.</summary>
    public long DecompressedBytes { get; }

    /// <summary>Whether all keys, and whether all values, are known to have the same schema id prefix as the first record.</summary>
    public (bool Keys, bool Values) StartsAlike { get; }

    internal static ValidatedBatch Rejected(ErrorCode error, string message, IReadOnlyList<RecordError>? recordErrors = null) =>
        new(error, message, recordErrors);

    /// <summary>
    /// Writes base offset and leader epoch into the batch, which the checksum does not cover, and calls <see cref="StampTime"/>.
    /// </summary>
    /// <param name="appendTimeMs">The leader's wall clock, for topics with LogAppendTime.</param>
    /// <returns>The stored maximum timestamp.</returns>
    public long AssignOffsets(long baseOffset, LeaderEpoch leaderEpoch, long appendTimeMs)
    {
        Invariant.Check(IsValid && baseOffset >= 0);
        RecordBatchHeaderWriter.WriteBaseOffset(Bytes.Span, baseOffset);
        RecordBatchHeaderWriter.WriteLeaderEpoch(Bytes.Span, leaderEpoch);
        return StampTime(appendTimeMs);
    }

    /// <summary>
    /// Sets timestamp type and maximum timestamp by the topic's configuration. A CRC is linear, so the new checksum follows from the
    /// change of the header, without reading the records again.
    /// </summary>
    /// <returns>The stored maximum timestamp.</returns>
    public long StampTime(long appendTimeMs)
    {
        Invariant.Check(IsValid);
        var maxTimestampMs = _timestampType == TimestampType.LogAppendTime ? appendTimeMs : MaxTimestampMs;
        if (Header.TimestampType != _timestampType || Header.MaxTimestampMs != maxTimestampMs)
        {
            var batch = Bytes.Span;
            var covered = batch[RecordBatchLayout.CrcCoveredFrom..RecordBatchLayout.HeaderSizeBytes];
            var (oldHeaderCrc, oldCrc) = (Crc32C.Compute(covered), BinaryPrimitives.ReadUInt32BigEndian(batch[RecordBatchLayout.CrcAt..]));
            RecordBatchHeaderWriter.WriteAttributes(batch, RecordBatchHeaderWriter.Attributes(Header, Header.Codec, _timestampType));
            RecordBatchHeaderWriter.WriteMaxTimestamp(batch, maxTimestampMs);
            var crc = Crc32C.Combine(oldHeaderCrc ^ Crc32C.Compute(covered), oldCrc, batch.Length - RecordBatchLayout.HeaderSizeBytes);
            BinaryPrimitives.WriteUInt32BigEndian(batch[RecordBatchLayout.CrcAt..], crc);
        }

        return maxTimestampMs;
    }

    public void Dispose()
    {
        if (_rented is not null)
            BytePool.Return(_rented);
    }
}

/// <summary>Why one record, and with it the whole batch, was rejected (KIP-467).</summary>
/// <param name="BatchIndex">The index of the record in its batch, from 0.</param>
public readonly record struct RecordError(int BatchIndex, string Message);
