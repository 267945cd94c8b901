using LogCluster.Backup.Runtime;
using LogCluster.Core.Buffers;
using LogCluster.Records;
using LogCluster.Replication.InSync;
using LogCluster.Storage;
using LogCluster.Storage.Segments;
using static LogCluster.Protocol.RestorePoint;

namespace LogCluster.Backup.Steps;

/// <summary>Copies the next batches of some partitions of a topic into one pack. An instance serves one step.</summary>
internal sealed class PackWriter(BackupContext node, PooledBuffer first) : IDisposable
{
    private const int DownloadPauseMs = 100;

    private PooledBuffer _buffer = first;
    private int _length;

    /// <summary>Uploads one pack, and returns the offset range that it contains for each partition.</summary>
    public static async Task<UploadPackResponse> CopyAsync(BackupContext node, UploadPackRequest request)
    {
        var response = new UploadPackResponse { TopicId = request.TopicId, Partitions = request.Partitions };
        var budget = node.Memory;
        await budget.AcquireAsync(request.BytesMax, cancellation: CancellationToken.None);
        using var writer = new PackWriter(node, new(request.BytesMax, budget));
        foreach (var saved in response.Partitions)
        {
            var replica = node.Partitions.Find(request.TopicId, saved.Index)
                ?? throw new RetryLaterException($"{request.Topic}-{saved.Index} has moved");
            var extent = await writer.AddAsync(replica, saved);
            extent.Pack = request.Pack;
            if (extent.EndOffset > extent.FromOffset)
                response.Extents.Add(extent);
            if (saved.CopiedOffset < saved.EndOffset)
                break;
        }

        if (writer._length > 0)
            await new BackupArchive(node.Repositories.At(request.Address), request.BackupId).WritePackAsync(
                request.TopicId,
                request.Pack,
                writer._buffer.Memory[..writer._length]
            );
        return response;
    }

    public void Dispose() => _buffer.Dispose();

    private async Task<Extent> AddAsync(Partition replica, SavedPartition saved)
    {
        var extent = new Extent
        {
            Partition = saved.Index,
            Generation = saved.Generation,
            FromOffset = saved.CopiedOffset,
            Position = _length,
        };
        CheckUnchanged(replica, saved, extent.FromOffset);
        while (saved.CopiedOffset < saved.EndOffset && _length < _buffer.Length)
        {
            using var slice = await ReadAsync(replica, saved);
            if (slice is null)
                saved.CopiedOffset = saved.EndOffset;
            else if (_length == 0 || slice.Length <= _buffer.Length - _length)
                Append(slice, replica, saved);
            else
                break;
        }

        CheckUnchanged(replica, saved, extent.FromOffset);
        (extent.EndOffset, extent.LengthBytes) = (saved.CopiedOffset, _length - extent.Position);
        Invariant.Check(extent.EndOffset > extent.FromOffset || extent.LengthBytes == 0);
        extent.Checksum = (int)Crc32C.Compute(_buffer.Span[extent.Position.._length]);
        saved.AddedBytes += extent.LengthBytes;
        return extent;
    }

    /// <summary>
    /// Throws <see cref="RetryLaterException"/> if the replica was truncated or compacted after its offsets were captured. Compaction
    /// proceeds past the captured offset only on a nearly full disk.
    /// </summary>
    private static void CheckUnchanged(Partition replica, SavedPartition saved, long fromOffset)
    {
        if (!LogMarks.HasEndOf(saved, replica.Log))
            throw new RetryLaterException($"{replica.TopicPartition} was truncated during its upload");
        if (LogMarks.IsCompactedSince(saved, replica, fromOffset))
            throw new RetryLaterException($"{replica.TopicPartition} was compacted during its upload");
    }

    /// <summary>Reads the next batches to copy; null if the log ends with a gap, which Kafka's compaction can leave.</summary>
    private async Task<LogSlice?> ReadAsync(Partition replica, SavedPartition saved)
    {
        var startedAt = node.Time.GetTimestamp();
        while (true)
        {
            var read = replica.Log.ReadForConsumer(
                saved.CopiedOffset,
                _buffer.Length - _length,
                saved.EndOffset,
                minOneBatch: true,
                committedOnly: false
            );
            // A consumer may have read and deleted these records after its offset was saved. A restore must deliver them again.
            if (read.Error == ErrorCode.OffsetOutOfRange)
                read = replica.Log.ReadDeleted(saved.CopiedOffset, _buffer.Length - _length, saved.EndOffset);
            if (
                read.Slice is not null
                || (read is { Error: ErrorCode.None, IsRemote: false } && saved.EndOffset == replica.Log.LogEndOffset)
            )
                return read.Slice;
            if (read is { Error: ErrorCode.CorruptMessage, IsRemote: false })
                throw Damaged(replica, saved.CopiedOffset);
            if (read.Error == ErrorCode.OffsetOutOfRange)
                throw new RetryLaterException($"records of {replica.TopicPartition} were deleted during their upload");
            if (!read.IsPending || node.IsStopped || node.Time.GetElapsedTime(startedAt) > BackupRepository.RequestTimeout)
                throw new IOException($"{replica.TopicPartition} cannot be read at offset {saved.CopiedOffset}");
            if (read.Loading is { } loading)
                await loading.WaitForAsync(1, TimeSpan.FromMilliseconds(DownloadPauseMs));
            else
                await node.PauseAsync(DownloadPauseMs);
        }
    }

    private void Append(LogSlice slice, Partition replica, SavedPartition saved)
    {
        // A batch that is larger than a pack gets one of its own.
        if (slice.Length > _buffer.Length)
        {
            _buffer.Dispose();
            _buffer = new(slice.Length, node.Memory);
            node.Memory.Charge(slice.Length);
        }

        var batches = _buffer.Span.Slice(_length, slice.Length);
        slice.CopyTo(0, batches);
        while (!batches.IsEmpty)
        {
            if (RecordBatchView.TryRead(batches, out var batch) != BatchReadStatus.Complete || !batch.IsCrcValid())
                throw Damaged(replica, saved.CopiedOffset);
            (saved.CopiedOffset, saved.LastChecksum) = (batch.Header.NextOffset, (int)batch.Header.Crc);
            batches = batches[batch.SizeBytes..];
        }

        _length += slice.Length;
    }

    private static IOException Damaged(Partition replica, long offset)
    {
        replica.Faults.ReportDamage(offset);
        return new($"{replica.TopicPartition} is damaged at offset {offset}");
    }
}
