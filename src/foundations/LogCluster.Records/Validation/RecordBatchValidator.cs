using LogCluster.Records.Compression;

namespace LogCluster.Records;

/// <summary>
/// Checks a batch before a leader appends it, in Kafka's order and with Kafka's error codes. Where Kafka returns UNKNOWN_SERVER_ERROR, the
/// error names the cause (see <c>docs/internals/storage.md</c>). Pure and thread-safe. The batch does not change before
/// <see cref="ValidatedBatch.AssignOffsets"/>.
/// </summary>
public static class RecordBatchValidator
{
    /// <summary>The maximum number of record errors reported per batch. The client fails the whole batch anyway.</summary>
    public const int RecordErrorsMax = 100;

    /// <summary>The first Produce version with zstd (KIP-110).</summary>
    private const int ZstdProduceVersionMin = 7;

    /// <summary>Validates a batch, and returns either the batch to append or an error. The caller disposes the result.</summary>
    /// <param name="records">The records field of one partition: exactly one batch. An incomplete batch after it is ignored.</param>
    /// <param name="produceVersion">The version of the Produce request; pass the newest for batches of the broker itself.</param>
    /// <param name="wallClockMs">The broker's wall clock, to check timestamps.</param>
    /// <param name="trustsChecksum">This process has just calculated the checksum from the same memory.</param>
    public static ValidatedBatch Validate(
        Memory<byte> records,
        BatchValidationOptions options,
        AppendOrigin origin,
        int produceVersion,
        long wallClockMs,
        bool trustsChecksum = false
    )
    {
        ArgumentNullException.ThrowIfNull(options);
        var rejected = FindBatch(records.Span, produceVersion, out var batch);
        if (rejected is null)
            rejected = CheckIntegrity(batch, options, origin, trustsChecksum) ?? CheckHeader(batch.Header, options, origin);
        if (rejected is { } outcome)
            return outcome;

        using var walker = new RecordWalker(batch, options, wallClockMs);
        var walk = walker.Run();
        var target = options.Codec ?? batch.Header.Codec;
        rejected = CheckRecords(walk, isStoredAsSent: target == CompressionCodec.None && !batch.Header.IsCompressed);
        if (rejected is { } recordsOutcome)
            return recordsOutcome;
        return target == batch.Header.Codec && walk.IsPortable
            ? new ValidatedBatch(records[..batch.SizeBytes], rented: null, batch.Header, walk, options.TimestampType)
            : Recompressor.Recompress(batch, walk, target, options);
    }

    private static ValidatedBatch? FindBatch(ReadOnlySpan<byte> records, int produceVersion, out RecordBatchView batch)
    {
        switch (RecordBatchView.TryRead(records, out batch))
        {
            case BatchReadStatus.Corrupt:
                return ValidatedBatch.Rejected(ErrorCode.CorruptMessage, "The length or the magic is not that of a record batch.");
            case BatchReadStatus.UnsupportedMagic:
                return ValidatedBatch.Rejected(ErrorCode.InvalidRecord, "Only record batches of magic 2 are accepted.");
            case BatchReadStatus.Incomplete:
                return ValidatedBatch.Rejected(ErrorCode.InvalidRecord, "A partition's records must hold one whole record batch.");
        }

        if (batch.Header.Codec == CompressionCodec.Zstd && produceVersion < ZstdProduceVersionMin)
        {
            return ValidatedBatch.Rejected(
                ErrorCode.UnsupportedCompressionType,
                $"Zstd requires Produce version {ZstdProduceVersionMin} or newer."
            );
        }

        return RecordBatchView.TryRead(records[batch.SizeBytes..], out _) switch
        {
            BatchReadStatus.Incomplete => null,
            BatchReadStatus.Corrupt => ValidatedBatch.Rejected(
                ErrorCode.CorruptMessage,
                "The data after the record batch is not another record batch."
            ),
            _ => ValidatedBatch.Rejected(ErrorCode.InvalidRecord, "A partition's records must hold one record batch, not more."),
        };
    }

    private static ValidatedBatch? CheckIntegrity(
        in RecordBatchView batch,
        BatchValidationOptions options,
        AppendOrigin origin,
        bool trustsChecksum
    )
    {
        if (origin == AppendOrigin.Client && batch.BaseOffset != 0)
            return ValidatedBatch.Rejected(ErrorCode.InvalidRecord, $"A producer's base offset must be 0, not {batch.BaseOffset}.");
        if (batch.SizeBytes > options.MessageBytesMax)
            return TooLarge(batch.SizeBytes, options);
        return trustsChecksum || batch.IsCrcValid()
            ? null
            : ValidatedBatch.Rejected(ErrorCode.CorruptMessage, "The checksum of the record batch is wrong.");
    }

    private static ValidatedBatch? CheckHeader(in RecordBatchHeader header, BatchValidationOptions options, AppendOrigin origin)
    {
        if (CodecSupport.FindProblem(header.Codec) is { } problem)
            return ValidatedBatch.Rejected(ErrorCode.UnsupportedCompressionType, problem);
        if (origin != AppendOrigin.Client)
            return null;
        if (header.LastOffsetDelta < 0)
            return ValidatedBatch.Rejected(ErrorCode.InvalidRecord, $"The last offset delta must not be {header.LastOffsetDelta}.");
        if (header.RecordCount <= 0)
            return ValidatedBatch.Rejected(ErrorCode.InvalidRecord, $"The number of records must not be {header.RecordCount}.");
        if (header.RecordCount != header.LastOffsetDelta + 1L)
        {
            return ValidatedBatch.Rejected(
                ErrorCode.InvalidRecord,
                $"The last offset delta {header.LastOffsetDelta} does not agree with {header.RecordCount} records."
            );
        }

        if (header.IsControl)
            return ValidatedBatch.Rejected(ErrorCode.InvalidRecord, "Clients do not write control records.");
        return header.HasProducerId && header.BaseSequence < 0
            ? ValidatedBatch.Rejected(ErrorCode.InvalidRecord, $"Producer {header.ProducerId} sent the sequence {header.BaseSequence}.")
            : null;
    }

    /// <summary>Returns the rejection for a batch with invalid records; null if the records pass.</summary>
    /// <param name="isStoredAsSent">Kafka checks offset deltas only for compressed batches, so others may have gaps.</param>
    private static ValidatedBatch? CheckRecords(in RecordWalk walk, bool isStoredAsSent)
    {
        if (walk.Fault != RecordFault.None)
            return ValidatedBatch.Rejected(ErrorOf(walk.Fault), walk.Fault.Describe());
        if (walk.Errors is { } errors)
        {
            return walk.HasInvalidTimestamps
                ? ValidatedBatch.Rejected(ErrorCode.InvalidTimestamp, "Records have timestamps that are not allowed.", errors)
                : ValidatedBatch.Rejected(ErrorCode.InvalidRecord, "Records are not valid.", errors);
        }

        return walk.HasOffsetGaps && !isStoredAsSent
            ? ValidatedBatch.Rejected(ErrorCode.InvalidRecord, "The offset deltas of the records must run from 0 without gaps.")
            : null;
    }

    /// <summary>
    /// Maps a record fault to an error code. The checksum was right, so the producer sent the fault: INVALID_RECORD prevents a retry,
    /// unlike CORRUPT_MESSAGE. MESSAGE_TOO_LARGE makes a producer split its batch.
    /// </summary>
    private static ErrorCode ErrorOf(RecordFault fault) =>
        fault switch
        {
            RecordFault.CodecUnavailable => ErrorCode.UnsupportedCompressionType,
            RecordFault.TooLargeDecompressed or RecordFault.RecordTooLarge => ErrorCode.MessageTooLarge,
            _ => ErrorCode.InvalidRecord,
        };

    internal static ValidatedBatch TooLarge(int sizeBytes, BatchValidationOptions options) =>
        ValidatedBatch.Rejected(
            ErrorCode.MessageTooLarge,
            $"The record batch has {sizeBytes} bytes, more than the {options.MessageBytesMax} of max.message.bytes."
        );
}
