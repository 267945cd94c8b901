using LogCluster.Core;
using LogCluster.Core.Buffers;
using LogCluster.DeliveryEngine.Queues;
using LogCluster.Protocol.Amqp;
using LogCluster.Records;

namespace LogCluster.QueueService.Stores;

/// <summary>Reads the log of a durable queue as messages. Not thread-safe.</summary>
internal sealed class MessageLog(SharePartition share, MessageBuffers buffers)
{
    private const int RunRecordsMax = 256;

    private static int MessageReadBytes => Knob.Of(256 << 10);

    private SourceBatch? _located;

    /// <summary>Reads records in ascending order as messages, up to roughly the byte limit. A lost record yields null.</summary>
    /// <returns>An entry for each leading record that was read; none if the log cannot be read. The caller releases them.</returns>
    public List<AmqpMessage?> Read(List<OpenRecord> records, long bytesMax)
    {
        var found = new List<AmqpMessage?>(records.Count);
        try
        {
            for (var end = 0; found.Count == end && end < records.Count && bytesMax > 0; )
            {
                var start = end;
                if (buffers.Take(records[start].Offset) is { } cached)
                {
                    end++;
                    found.Add(cached);
                }
                else
                {
                    end = EndOfRead(records, start);
                    ReadRest(end == records.Count ? records : records[..end], found, bytesMax);
                }

                for (var i = start; i < found.Count; i++)
                    bytesMax -= found[i]?.Bytes.Length ?? 0;
            }

            return found;
        }
        catch
        {
            found.ForEach(static message => message?.Release());
            throw;
        }
    }

    /// <summary>
    /// Returns the exclusive end index of the records to fetch in one read. A batch of large messages is read alone, into its own buffer.
    /// </summary>
    private int EndOfRead(List<OpenRecord> records, int start)
    {
        var first = records[start].Batch;
        var end = buffers.HasLargeMessages(first)
            ? records.FindIndex(start, record => record.Batch.BaseOffset != first.BaseOffset)
            : records.FindIndex(start, record => buffers.HasLargeMessages(record.Batch));
        return end < 0 ? records.Count : end;
    }

    private void ReadRest(List<OpenRecord> wanted, List<AmqpMessage?> found, long bytesMax)
    {
        var allowsExcerpts = !buffers.HasLargeMessages(wanted[^1].Batch);
        if (share.Log.Read(found.Count == 0 ? wanted : wanted[found.Count..], allowsExcerpts) is not { } data)
            return;
        using var region = data.Region;
        if (region is null)
        {
            Decode(data.Memory.Span, wanted, found, bytesMax);
            return;
        }

        var large = buffers.Begin(region.Length);
        using var small = large.IsEmpty ? new PooledBuffer(region.Length) : null;
        try
        {
            var bytes = small is null ? large : small.Span;
            region.CopyTo(0, bytes);
            Decode(bytes, wanted, found, bytesMax);
        }
        finally
        {
            buffers.Complete(isVerified: false);
        }
    }

    /// <summary>Lazily reads offsets in any order; a missing offset yields null. Throws <see cref="IOException"/>.</summary>
    public IEnumerable<(long Offset, AmqpMessage? Message)> Read(IReadOnlyList<long> offsets)
    {
        for (var next = 0; next < offsets.Count; )
        {
            var messages = RunFrom(offsets, next) is [_, ..] run ? Read(run, MessageReadBytes) : [null];
            if (messages.Count == 0)
                throw Unreadable();
            try
            {
                foreach (var message in messages)
                    yield return (offsets[next++], message);
            }
            finally
            {
                messages.ForEach(static message => message?.Release());
            }
        }
    }

    /// <summary>Returns the next records that a single read can fetch; empty if the first is missing.</summary>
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
            run.Add(new(offset, batch, MessageFacts.Unknown));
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

    private void Decode(ReadOnlySpan<byte> batches, List<OpenRecord> wanted, List<AmqpMessage?> found, long bytesMax)
    {
        foreach (var batch in new RecordBatchEnumerator(batches))
        {
            if (!IsSound(batch, wanted[found.Count].Offset))
                return;
            using var records = new RecordReader(batch);
            while (records.MoveNext())
            {
                var record = records.Current;
                while (found.Count < wanted.Count && wanted[found.Count].Offset < record.Offset)
                    found.Add(null);
                if (found.Count < wanted.Count && wanted[found.Count].Offset == record.Offset)
                {
                    found.Add(buffers.ToMessage(record, batch.Header));
                    bytesMax -= found[^1]!.Value.Bytes.Length;
                }

                if (found.Count == wanted.Count || bytesMax <= 0)
                    return;
            }

            if (records.Fault != RecordFault.None)
                return;
        }

        found.AddRange(new AmqpMessage?[wanted.Count - found.Count]);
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
