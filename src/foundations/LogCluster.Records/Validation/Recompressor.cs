using LogCluster.Records.Compression;

namespace LogCluster.Records;

/// <summary>
/// Converts a validated batch to the codec of <c>compression.type</c>, or to a form of its own codec that every client reads. The records
/// do not change, so their bytes stream from one codec into the other.
/// This needs memory for the window and for the result, which is limited to max.message.bytes.
/// </summary>
internal static class Recompressor
{
    public static ValidatedBatch Recompress(
        in RecordBatchView batch,
        in RecordWalk walk,
        CompressionCodec target,
        BatchValidationOptions options
    )
    {
        if (CodecSupport.FindProblem(target) is { } problem)
            return ValidatedBatch.Rejected(ErrorCode.UnsupportedCompressionType, problem);
        using var output = new ByteBuffer(batch.SizeBytes);
        output.Add(batch.Bytes[..RecordBatchLayout.HeaderSizeBytes]);
        if (!TryWriteRecords(batch, target, options, output))
            return RecordBatchValidator.TooLarge(output.Length, options);

        var written = output.Written;
        RecordBatchHeaderWriter.WriteLength(written);
        var attributes =
            RecordBatchHeaderWriter.Attributes(batch.Header, target, options.TimestampType) & ~RecordBatchLayout.DeleteHorizonFlag;
        RecordBatchHeaderWriter.WriteAttributes(written, (short)attributes);
        RecordBatchHeaderWriter.WriteMaxTimestamp(written, walk.MaxTimestampMs);
        RecordBatchHeaderWriter.WriteCrc(written);
        var status = RecordBatchHeader.TryRead(written, out var header);
        Invariant.Check(status == BatchReadStatus.Complete);
        var length = output.Length;
        var rented = output.TakeArray();
        return new ValidatedBatch(rented.AsMemory(0, length), rented, header, walk, options.TimestampType);
    }

    /// <summary>
    /// Writes the records of a batch with another codec. False as soon as the output is too large, so that a decompression bomb is never
    /// written.
    /// </summary>
    private static bool TryWriteRecords(
        in RecordBatchView batch,
        CompressionCodec target,
        BatchValidationOptions options,
        ByteBuffer output
    )
    {
        using var window = new PayloadWindow(batch, options.DecompressedBytesMax, BatchValidationOptions.ContextBytesMax);
        var compressor = target == CompressionCodec.None ? null : Compressor.Rent(target);
        compressor?.Begin(options.CompressionLevel);
        while (output.Length <= options.MessageBytesMax && window.TryFill(1))
        {
            var piece = window.Available;
            if (compressor is null)
                output.Add(piece);
            else
                compressor.Write(piece, output);
            window.Consume(piece.Length);
        }

        compressor?.End(output);
        if (compressor is not null)
            Compressor.Return(compressor);
        return output.Length <= options.MessageBytesMax;
    }
}
