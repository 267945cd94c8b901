using LogCluster.Amqp.Publishing;
using LogCluster.Amqp.Runtime;
using LogCluster.Amqp.Topologies;
using LogCluster.Core;
using LogCluster.Core.Buffers;
using LogCluster.Messaging.Queues;
using LogCluster.Records;

namespace LogCluster.Amqp.Stores;

/// <summary>Reads the log of a durable queue as messages. Not thread-safe.</summary>
internal sealed class MessageLog(AmqpQueue queue, SharePartition share, AmqpRules rules)
{
    private const int RunRecordsMax = 256;

    private static int MessageReadBytes => Knob.Of(256 << 10);

    private SourceBatch? _located;

    public delegate void Visitor(in RecordView record);

    /// <summary>Consumers may get the records below this offset.</summary>
    public long EndOffset => share.Source.LastStableOffset;

    /// <summary>Adds the messages of ascending records, up to about so many bytes.</summary>
    /// <returns>How many records, from the first on, it has added or shown to be missing; 0 if the log cannot be read.</returns>
    public int Read(List<OpenRecord> records, long bytesMax, List<StoredMessage> found)
    {
        if (share.Log.Read(records) is not { } data)
            return 0;
        using var region = data.Region;
        using var copy = region is null ? null : new PooledBuffer(region.Length);
        region?.CopyTo(0, copy!.Span);
        return Decode(copy is null ? data.Memory.Span : copy.Span, records, bytesMax, found);
    }

    /// <summary>Reads offsets in any order, as far as the caller goes. Null for a missing one. Throws <see cref="IOException"/>.</summary>
    public IEnumerable<(long Offset, StoredMessage? Stored)> Read(IReadOnlyList<long> offsets)
    {
        for (var next = 0; next < offsets.Count; )
        {
            var (run, found) = (RunFrom(offsets, next), new List<StoredMessage>());
            var end = next + (run.Count == 0 ? 1 : Read(run, MessageReadBytes, found));
            if (end == next)
                throw Unreadable();
            for (var i = 0; next < end; next++)
                yield return (offsets[next], i < found.Count && found[i].Offset == offsets[next] ? found[i++] : null);
        }
    }

    /// <summary>Visits some records that consumers may get, and returns the offset after them. Throws <see cref="IOException"/>.</summary>
    public long Scan(long offset, Visitor visit)
    {
        var endOffset = EndOffset;
        offset = Math.Max(offset, share.Source.Log.LogStartOffset);
        if (offset >= endOffset)
            return offset;
        var read = share.Source.Reading.Read(offset, LeaderEpoch.None, MessageReadBytes, minOneBatch: true, true);
        using var slice = read.Slice;
        if (slice is null)
            return read.Error == ErrorCode.None ? endOffset : throw Unreadable();
        using var bytes = new PooledBuffer(slice.Length);
        slice.CopyTo(0, bytes.Span);
        foreach (var batch in new RecordBatchEnumerator(bytes.Span))
        {
            if (!IsSound(batch, offset))
                throw Unreadable();
            var isVisible = !batch.Header.IsControl && !read.IsAborted(batch.Header);
            using var records = new RecordReader(batch);
            while (isVisible && records.MoveNext())
            {
                if (records.Current.Offset >= offset)
                    visit(records.Current);
            }

            offset = batch.Header.NextOffset;
        }

        return offset;
    }

    /// <summary>The next offsets that one read can get. Empty if the first one is missing.</summary>
    private List<OpenRecord> RunFrom(IReadOnlyList<long> offsets, int first)
    {
        var run = new List<OpenRecord>();
        var bytes = 0L;
        foreach (var offset in offsets.Skip(first).Take(RunRecordsMax))
        {
            var last = run.Count > 0 ? run[^1] : null;
            if (offset <= last?.Offset || Locate(offset) is not { } batch || (batch != last?.Batch && bytes >= MessageReadBytes))
                break;
            bytes += batch == last?.Batch ? 0 : batch.SizeBytes;
            run.Add(new(offset, batch));
        }

        return run;
    }

    private SourceBatch? Locate(long offset)
    {
        if (offset < share.Source.Log.LogStartOffset)
            return null;
        if (offset >= _located?.BaseOffset && offset < _located.NextOffset)
            return _located;
        var read = share.Source.Log.Read(offset, maxBytes: 1);
        using var slice = read.Slice;
        if (slice is null)
            return read.Error is ErrorCode.None or ErrorCode.OffsetOutOfRange ? null : throw Unreadable();
        Span<byte> bytes = stackalloc byte[RecordBatchLayout.HeaderSizeBytes];
        slice.CopyTo(0, bytes);
        if (RecordBatchHeader.TryRead(bytes, out var header) != BatchReadStatus.Complete)
            throw Unreadable();
        _located = new(header.BaseOffset, header.NextOffset, header.SizeBytes, header.MaxTimestampMs);
        return offset >= header.BaseOffset ? _located : null;
    }

    private int Decode(ReadOnlySpan<byte> batches, List<OpenRecord> wanted, long bytesMax, List<StoredMessage> found)
    {
        var next = 0;
        foreach (var batch in new RecordBatchEnumerator(batches))
        {
            if (!IsSound(batch, wanted[next].Offset))
                return next;
            using var records = new RecordReader(batch);
            while (records.MoveNext())
            {
                var record = records.Current;
                while (next < wanted.Count && wanted[next].Offset < record.Offset)
                    next++;
                if (next < wanted.Count && wanted[next].Offset == record.Offset)
                {
                    var returnCount = wanted[next++].DeliveryCount;
                    var isRedelivered = returnCount > 0 || (record.Offset < share.InheritedEndOffset && rules.FlagsAfterFailOver);
                    var publishedMs = queue.IsDelayQueue ? MessageRecords.DueMsOf(record) : record.TimestampMs;
                    found.Add(new(record.Offset, isRedelivered, publishedMs, MessageRecords.ToMessage(record, queue.Name), returnCount));
                    bytesMax -= found[^1].Message.Bytes.Length;
                }

                if (next == wanted.Count || bytesMax <= 0)
                    return next;
            }

            if (records.Fault != RecordFault.None)
                return next;
        }

        return wanted.Count;
    }

    private bool IsSound(in RecordBatchView batch, long offset)
    {
        var isSound = batch.IsCrcValid();
        if (!isSound)
            share.Source.Faults.ReportDamage(offset);
        return isSound;
    }

    private IOException Unreadable() => new($"{share.Source.TopicPartition} cannot be read.");
}
