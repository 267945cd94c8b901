using LogCluster.Core.Buffers;

namespace LogCluster.Storage.Segments;

/// <summary>
/// Finds valid batches after corrupt data. It tests every byte position, because the corrupt batch's length may be wrong.
/// </summary>
public static class BatchSearch
{
    private static int StepBytes => Knob.Of(1 << 20, min: RecordBatchLayout.HeaderSizeBytes);

    /// <summary>
    /// Returns the position of the first valid batch at or after <paramref name="position"/> whose offsets are in the given range; -1 if
    /// there is none.
    /// </summary>
    public static int Find(IDiskFile file, int position, int fileBytes, long baseOffsetMin, long endOffset)
    {
        var buffer = BytePool.Rent(Math.Clamp(fileBytes - position, 1, StepBytes));
        var found = -1;
        for (var at = position; found < 0 && fileBytes - at >= RecordBatchLayout.HeaderSizeBytes; )
        {
            var bytes = buffer.AsSpan(0, file.Read(at, buffer.AsSpan(0, Math.Min(buffer.Length, fileBytes - at))));
            var count = bytes.Length - RecordBatchLayout.HeaderSizeBytes + 1;
            if (count <= 0)
                break;
            for (var i = 0; i < count && found < 0; i++)
            {
                if (
                    bytes[i + RecordBatchLayout.MagicAt] == RecordBatchLayout.CurrentMagic
                    && RecordBatchHeader.TryRead(bytes[i..], out var header) == BatchReadStatus.Complete
                    && header.BaseOffset >= baseOffsetMin
                    && header.LastOffset >= baseOffsetMin
                    && header.LastOffset < endOffset
                    && header.SizeBytes <= fileBytes - at - i
                    && IsSound(file, at + i, fileBytes)
                )
                {
                    found = at + i;
                }
            }

            at += count;
        }

        BytePool.Return(buffer);
        return found;
    }

    private static bool IsSound(IDiskFile file, int position, int fileBytes)
    {
        using var reader = new BatchReader(file, position, fileBytes);
        return reader.MoveNext() && reader.IsCrcValid;
    }
}
