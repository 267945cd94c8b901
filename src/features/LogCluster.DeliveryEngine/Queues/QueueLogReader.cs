using System.Buffers;
using System.Globalization;
using LogCluster.Core;
using LogCluster.Core.Buffers;
using LogCluster.Core.Waiting;
using LogCluster.Core.Wire;
using LogCluster.DeliveryEngine.Shipping;
using LogCluster.Metadata.Configuration;
using LogCluster.Records;
using LogCluster.Replication.InSync;
using LogCluster.Rules;
using LogCluster.Storage;
using LogCluster.Storage.Segments;

namespace LogCluster.DeliveryEngine.Queues;

/// <summary>Reads the log of a partition for a share group: to fill its window, and to deliver records. Thread-safe.</summary>
/// <param name="loaded">Signalled when records that a read needs have been downloaded from the object store.</param>
public sealed class QueueLogReader(Partition partition, BatchExcerpts excerpts, QueueRules rules, IOffsetWaiter loaded)
{
    /// <summary>
    /// The size limit of a decompressed record copy. A small compressed record may be a thousand times larger in memory, and each queue may
    /// hold a copy.
    /// </summary>
    internal const int InflatedCopyBytesMax = 16 << 20;

    private static int ScanBytes => Knob.Of(128 << 10);

    private readonly LeaderEpoch _epoch = partition.Leadership.Epoch;

    /// <summary>
    /// The last batch that a scan did not need to unpack. A small window admits its remaining records without another read.
    /// </summary>
    private SourceBatch? _uniform;

    /// <summary>The monitor of the latest object store download that this reader awaits.</summary>
    private OffsetMonitor? _loading;

    /// <summary>Whether a read is waiting for a download from the object store.</summary>
    public bool IsLoading => _loading is { Current: 0, IsClosed: false };

    public long EndFor(ScanSettings settings) => settings.ReadsCommitted ? partition.LastStableOffset : partition.HighWatermark.Current;

    /// <summary>Returns the start offset for a new group. Throws <see cref="IOException"/>.</summary>
    /// <param name="reset">The value of <c>share.auto.offset.reset</c>.</param>
    public async ValueTask<long> FirstOffsetAsync(string reset, long wallClockMs)
    {
        var latest = partition.HighWatermark.Current;
        if (GroupConfigs.DurationOfReset(reset) is not { } age)
            return reset == "earliest" ? partition.Log.LogStartOffset : latest;
        var timestampMs = Math.Max(0, wallClockMs - (long)age.TotalMilliseconds);
        var found = await partition.Log.Tier.FindByTimestampAsync(timestampMs, user: null, CancellationToken.None);
        return Math.Min(latest, found?.Offset ?? latest);
    }

    /// <summary>
    /// Waits, with a timeout, for the records to be downloaded from the object store. Completes immediately for local records.
    /// </summary>
    public async ValueTask LoadAsync(List<OpenRecord> records, TimeSpan timeout)
    {
        foreach (var (first, _) in RunsOf(records).TakeWhile(run => run.First < partition.Log.LocalStartOffset))
        {
            var read = partition.Log.Read(first, maxBytes: 1);
            read.Slice?.Dispose();
            if (read.Error == ErrorCode.None)
                continue;

            // A member whose records cannot be read would acquire them again at once, so a failure takes the time too.
            if (
                await (read.Loading ?? partition.HighWatermark).WaitForAsync(read.Loading is null ? long.MaxValue : 1, timeout)
                != WaitOutcome.Reached
            )
                return;
        }
    }

    /// <summary>
    /// Admits the next batches to the window. Requires the window's lock, and returns the same errors as a consumer fetch.
    /// </summary>
    /// <param name="wanted">The number of available records at which the scan stops, after completing the current batch.</param>
    public ErrorCode Scan(DeliveryWindow window, int wanted, IScanBuffers? buffers = null)
    {
        var position = window.NextOffset;
        if (position >= _uniform?.BaseOffset && position < _uniform.NextOffset)
        {
            AdmitRest(_uniform, position, window);
            return ErrorCode.None;
        }
        var read = Locate(position, window.Settings.Scan);
        using var slice = read.Slice;
        if (slice is null)
            return ErrorOf(read);
        var provided = buffers is null ? [] : buffers.Begin(slice.Length);
        using var own = provided.IsEmpty ? new PooledBuffer(slice.Length) : null;
        var isVerified = false;
        try
        {
            var bytes = own is null ? provided : own.Span;
            slice.CopyTo(0, bytes);
            return AdmitAll(bytes, read, window, wanted, ref isVerified);
        }
        finally
        {
            if (own is null)
                buffers!.Complete(isVerified && window.Consumers.Exist);
        }
    }

    /// <summary>Admits the batches of one log read to the window.</summary>
    /// <param name="isVerified">Set if the bytes are one batch with a valid checksum.</param>
    private ErrorCode AdmitAll(ReadOnlySpan<byte> batches, in PartitionRead read, DeliveryWindow window, int wanted, ref bool isVerified)
    {
        var position = window.NextOffset;
        foreach (var batch in new RecordBatchEnumerator(batches))
        {
            var header = batch.Header;
            _ = window.AdvanceHead();
            // With priorities, the next record may lie in an earlier batch, or in a much later one.
            if (window.IsFull || window.NextOffset < position || (window.AvailableCount >= wanted && !window.HasInherited))
                break;
            if (window.NextOffset < header.NextOffset)
            {
                if (!batch.IsCrcValid())
                    return ReportDamage(window.NextOffset);
                isVerified = batch.SizeBytes == batches.Length;
                window.Skip(position, header.BaseOffset, LossReason.Compaction);
                if (header.IsControl || read.IsAborted(header))
                    window.Skip(position, header.NextOffset, loss: null);
                else
                    Admit(batch, position, window);
            }
            position = header.NextOffset;
        }
        return ErrorCode.None;
    }

    /// <summary>
    /// Passes the next log records to a backlog survey. Requires the window's lock, and returns the same errors as a consumer fetch.
    /// </summary>
    public ErrorCode Survey(IBacklogSurvey survey, ScanSettings settings)
    {
        var position = survey.EndOffset;
        var error = Visit(ref position, settings, (in record, _) =>
        {
            survey.Add(record.Offset, FactsOf(record, settings));
            return true;
        });
        survey.SkipTo(position);
        return error;
    }

    /// <summary>
    /// Visits the records of one log read, starting at <c>position</c>, and advances <c>position</c> past the visited records.
    /// </summary>
    /// <returns>The same error codes as a consumer fetch. Throws <see cref="IOException"/>.</returns>
    /// <param name="onHidden">Receives the first and the end offset of each transaction marker and aborted batch.</param>
    public ErrorCode Visit(ref long position, ScanSettings settings, RecordVisitor visit, Action<long, long>? onHidden = null)
    {
        var endOffset = EndFor(settings);
        var read = Locate(position, settings);
        using var slice = read.Slice;
        if (slice is null)
        {
            position = read.Error == ErrorCode.None ? Math.Max(position, endOffset) : position;
            return ErrorOf(read);
        }

        using var bytes = new PooledBuffer(slice.Length);
        slice.CopyTo(0, bytes.Span);
        foreach (var batch in new RecordBatchEnumerator(bytes.Span))
        {
            if (!batch.IsCrcValid())
                return ReportDamage(position);
            var header = batch.Header;
            var isVisible = !header.IsControl && !read.IsAborted(header);
            var source = new SourceBatch(header.BaseOffset, header.NextOffset, header.SizeBytes, header.MaxTimestampMs);
            if (!isVisible)
                onHidden?.Invoke(header.BaseOffset, header.NextOffset);
            using var records = new RecordReader(batch);
            while (isVisible && records.MoveNext())
            {
                if (records.Current.Offset < position || records.Current.Offset >= header.NextOffset)
                    continue;
                position = records.Current.Offset + 1;
                if (!visit(records.Current, source))
                    return ErrorCode.None;
            }

            position = header.NextOffset;
        }

        return ErrorCode.None;
    }

    /// <summary>
    /// Returns the error of a read. Pending downloads and deleted offsets are not errors: the window waits for downloads, and detects
    /// retention itself.
    /// </summary>
    private static ErrorCode ErrorOf(in PartitionRead read) =>
        read.Error == ErrorCode.OffsetOutOfRange || read.IsPending ? ErrorCode.None : read.Error;

    /// <summary>Finds the next batches to scan. The caller disposes the slice.</summary>
    private PartitionRead Locate(long offset, ScanSettings settings)
    {
        var read = partition.Reading.Read(offset, LeaderEpoch.None, ScanBytes, minOneBatch: true, settings.ReadsCommitted);
        Watch(read.Loading);
        return read;
    }

    private void Watch(OffsetMonitor? loading)
    {
        if (loading is not null && Interlocked.Exchange(ref _loading, loading) != loading)
            _ = loading.Register(1, loaded);
    }

    private ErrorCode ReportDamage(long offset)
    {
        partition.Faults.ReportDamage(offset);
        return partition.HasOtherInSync ? ErrorCode.KafkaStorageError : ErrorCode.CorruptMessage;
    }

    /// <summary>
    /// Admits a batch to the window. Unpacks it only if the window needs per-record facts, or compaction has removed records.
    /// </summary>
    /// <param name="position">The first unscanned offset. Offsets between this position and the next record are a gap in the log.</param>
    private void Admit(in RecordBatchView batch, long position, DeliveryWindow window)
    {
        var header = batch.Header;
        var settings = window.Settings.Scan;
        var source = new SourceBatch(header.BaseOffset, header.NextOffset, header.SizeBytes, header.MaxTimestampMs);
        if (settings.LooksIntoBatches || header.RecordCount <= header.LastOffsetDelta)
        {
            using var records = new RecordReader(batch);
            while (records.MoveNext())
            {
                var record = records.Current;
                if (window.IsFull)
                    return;
                if (record.Offset > window.NextOffset)
                    window.Skip(position, Math.Min(record.Offset, header.NextOffset), LossReason.Compaction);
                if (record.Offset == window.NextOffset && record.Offset < header.NextOffset)
                    window.Admit(new(record.Offset, source, FactsOf(record, settings)));
                position = Math.Max(position, record.Offset + 1);
                if (window.NextOffset < position)
                    return;
            }
            if (records.Fault == RecordFault.None)
                window.Skip(position, header.NextOffset, LossReason.Compaction);
        }
        else
        {
            _uniform = source;
        }
        AdmitRest(source, position, window);
    }

    private static void AdmitRest(SourceBatch source, long position, DeliveryWindow window)
    {
        while (window.NextOffset >= position && window.NextOffset < source.NextOffset && !window.IsFull)
            window.Admit(new(window.NextOffset, source, MessageFacts.Unknown));
    }

    /// <summary>Extracts the record properties that a window with these settings requires.</summary>
    public MessageFacts FactsOf(in RecordView record, ScanSettings settings)
    {
        var facts = settings.Format?.FactsOf(record) ?? new(record.TimestampMs);
        return facts with
        {
            TtlMs = settings.ReadsTtl ? Math.Min(facts.TtlMs, TtlHeaderOf(record)) : facts.TtlMs,
            BodyBytes = record.Value.Span.Length,
            SizeBytes = record.BodySizeBytes,
            Priority = (byte)Math.Min(facts.Priority, rules.OrdersByPriority ? settings.PriorityMax : 0),
            KeyHash = settings.OrdersByKey && record.Key.HasValue ? Crc32C.Compute(record.Key.Span) : null,
        };
    }

    /// <summary>Returns the TTL in a record's headers, or <c>long.MaxValue</c>. The broker ignores a header that is not a number.</summary>
    private static long TtlHeaderOf(in RecordView record)
    {
        var ttlMs = long.MaxValue;
        foreach (var header in record.Headers)
        {
            if (
                header.KeyUtf8.SequenceEqual(QueueHeaders.TtlMs)
                && long.TryParse(header.Value.Span, NumberStyles.None, CultureInfo.InvariantCulture, out var ownMs)
            )
                ttlMs = Math.Min(ttlMs, ownMs);
        }
        return ttlMs;
    }

    /// <summary>
    /// Reads the batches of acquired records, which the caller then owns. Returns all or none, because a member acknowledges missing
    /// records as gaps, which archives them. If the records are less than half of their batches, the member gets excerpts instead.
    /// </summary>
    public RecordData? Read(Acquisition acquisition) => Read(acquisition.Records, acquisition.SizeBytes, allowsExcerpts: true);

    /// <summary>Reads the batches of the given records, which must be in ascending order. Returns all or none.</summary>
    /// <param name="allowsExcerpts">False always returns whole batches.</param>
    public RecordData? Read(List<OpenRecord> records, bool allowsExcerpts = true) =>
        Read(records, records.DistinctBy(record => record.Batch.BaseOffset).Sum(record => record.Batch.SizeBytes), allowsExcerpts);

    /// <summary>Reads the given records as whole batches or as excerpts.</summary>
    /// <param name="batchBytes">The total size of the batches that contain the records.</param>
    private RecordData? Read(List<OpenRecord> wanted, int batchBytes, bool allowsExcerpts)
    {
        try
        {
            var usedBytes = wanted.Sum(record => (double)record.Batch.SizeBytes / record.Batch.OffsetCount);
            if (allowsExcerpts && 2 * usedBytes < batchBytes && ReadExcerpts(wanted, batchBytes) is { } few)
                return few;
            return ReadWhole(wanted, batchBytes);
        }
        catch (IOException)
        {
            return null;
        }
    }

    /// <summary>
    /// Builds batches that contain only the wanted records. Null if a batch has no excerpt, or if the excerpts are larger than the
    /// compressed batches.
    /// </summary>
    private byte[]? ReadExcerpts(List<OpenRecord> wanted, int batchBytes)
    {
        var joined = new ArrayBufferWriter<byte>();
        foreach (var records in wanted.GroupBy(record => record.Batch.BaseOffset, record => record.Offset))
        {
            if (!excerpts.TryWrite(partition, _epoch, records.Key, [.. records], joined) || joined.WrittenCount > batchBytes)
                return null;
        }
        return joined.WrittenSpan.ToArray();
    }

    private RecordData? ReadWhole(List<OpenRecord> wanted, int batchBytes)
    {
        var slices = new List<LogSlice>();
        try
        {
            foreach (var (first, end) in RunsOf(wanted))
            {
                for (var offset = first; offset < end; )
                {
                    var read = partition.Log.Read(offset, batchBytes, end);
                    Watch(read.Loading);
                    if (read.Error != ErrorCode.None)
                        return null;
                    if (read.Slice is null)
                        break;
                    slices.Add(read.Slice);
                    offset = read.NextOffset;
                }
            }
            return TakeJoined(slices);
        }
        finally
        {
            slices.ForEach(slice => slice.Dispose());
        }
    }

    private static List<(long First, long End)> RunsOf(List<OpenRecord> wanted)
    {
        var runs = new List<(long First, long End)>();
        foreach (var record in wanted)
        {
            if (runs is [.., var last] && last.End >= record.Batch.BaseOffset)
                runs[^1] = (last.First, record.Batch.NextOffset);
            else
                runs.Add((record.Offset, record.Batch.NextOffset));
        }
        return runs;
    }

    private static RecordData TakeJoined(List<LogSlice> slices)
    {
        if (slices is [var only])
        {
            slices.Clear();
            return new(only);
        }
        var joined = new byte[slices.Sum(slice => slice.Length)];
        var at = 0;
        foreach (var slice in slices)
        {
            slice.CopyTo(0, joined.AsSpan(at, slice.Length));
            at += slice.Length;
        }
        return joined;
    }

    /// <summary>
    /// Copies the records at the given ascending offsets, one batch at a time. Yields null for records no longer in the log.
    /// </summary>
    /// <param name="bytesMax">The approximate limit on buffered bytes. A single record may exceed it.</param>
    /// <param name="tooLarge">Receives the offsets of records that are too large to decompress. These also yield null.</param>
    /// <param name="recordBytesMax">The size up to which a record is decompressed.</param>
    public IEnumerable<OutgoingRecord?> Copy(
        IReadOnlyList<long> offsets,
        int bytesMax,
        HashSet<long> tooLarge,
        int recordBytesMax = InflatedCopyBytesMax
    )
    {
        var copies = new Dictionary<long, OutgoingRecord?>();
        foreach (var offset in offsets)
        {
            if (!copies.ContainsKey(offset))
                copies = CopyFromBatch(offset, [.. offsets], bytesMax, tooLarge, recordBytesMax);
            yield return copies.GetValueOrDefault(offset);
        }
    }

    private Dictionary<long, OutgoingRecord?> CopyFromBatch(
        long offset,
        HashSet<long> wanted,
        int bytesMax,
        HashSet<long> tooLarge,
        int recordBytesMax
    )
    {
        var copies = new Dictionary<long, OutgoingRecord?>();
        var room = bytesMax;
        // The cursor checks the batch again, or a flipped bit would get a valid checksum in the copy.
        using var cursor = new LogCursor(partition.Log, offset, bytesMax: 1);
        if (!cursor.MoveNext())
        {
            // No replica can repair the bucket, and the records must not count as lost because it is away.
            if (cursor.Error != ErrorCode.None && offset >= partition.Log.LogStartOffset && offset < partition.Log.LocalStartOffset)
                throw new IOException($"{partition.TopicPartition} cannot be read from tiered storage yet.");
            if (cursor.Error == ErrorCode.CorruptMessage)
                partition.Faults.ReportDamage(offset);
            var mayRecover =
                cursor.Error == ErrorCode.KafkaStorageError || (cursor.Error == ErrorCode.CorruptMessage && partition.HasOtherInSync);
            return mayRecover ? throw new IOException($"{partition.TopicPartition} cannot be read.") : copies;
        }

        using var records = new RecordReader(cursor.View);
        while (records.MoveNext())
        {
            var record = records.Current;
            if (record.Offset < offset || !wanted.Contains(record.Offset))
                continue;
            if (record.BodySizeBytes > Math.Max(recordBytesMax, cursor.Header.SizeBytes))
                tooLarge.Add(record.Offset);
            copies[record.Offset] = tooLarge.Contains(record.Offset) ? null : OutgoingRecord.CopyOf(record);
            room -= record.BodySizeBytes;
            if (room < 0)
                break;
        }
        return copies;
    }
}

/// <summary>Receives one scanned record. Returns false to stop the scan after this record.</summary>
public delegate bool RecordVisitor(in RecordView record, SourceBatch batch);
