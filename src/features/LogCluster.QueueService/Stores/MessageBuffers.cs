using LogCluster.Core;
using LogCluster.Core.Buffers;
using LogCluster.DeliveryEngine.Queues;
using LogCluster.Protocol.Amqp;
using LogCluster.QueueService.Publishing;
using LogCluster.QueueService.Runtime;
using LogCluster.QueueService.Topologies;
using LogCluster.Records;

namespace LogCluster.QueueService.Stores;

/// <summary>
/// Turns the records of a durable queue into messages. A large record that fills its batch stays in the read buffer. Large messages from a
/// scan are cached briefly, because their delivery usually follows. Not thread-safe.
/// </summary>
internal sealed class MessageBuffers(AmqpQueue queue, AmqpContext node) : IScanBuffers
{
    /// <summary>The space before a batch, so that the message head fits directly before the record value.</summary>
    private const int HeadroomBytes = 2 << 10;

    private const int CachedMsMax = 250;
    private const int CachedCountMax = 16;

    /// <summary>The number of large messages that fit one batch of a <see cref="TopicWriter"/>.</summary>
    private const int LargeRecordsMax = 4;

    /// <summary>Limits one cache to 1/N of the user's free queue memory.</summary>
    private const int BudgetParts = 8;

    /// <summary>The number of small reads after a bulk read before the queue resumes reading on the event loop.</summary>
    private const int ReadsAfterBulk = 64;

    private static int FillBytesMax => Knob.Of(256 << 10);

    private readonly List<(long Offset, AmqpMessage Message, long EndMs)> _cached = [];
    private readonly MemoryCharge _memory = new(node.Budgets.Queues.ShareOf(queue.MemoryUser));

    /// <summary>The current buffer, including its headroom; empty between reads and during small reads.</summary>
    private Memory<byte> _buffer;
    private int _bulkReadsLeft = -1;

    public bool EndsFill { get; private set; }

    /// <summary>Whether a recent read was too large for the event loop; null before the first read.</summary>
    public bool? HasReadBulk => _bulkReadsLeft < 0 ? null : _bulkReadsLeft > 0;

    private BodyPool Pool => node.Budgets.Bodies;

    /// <summary>Returns whether a batch consists of a few large messages, so that reading it whole is cheaper than an excerpt.</summary>
    public bool HasLargeMessages(SourceBatch batch) =>
        batch.OffsetCount <= LargeRecordsMax && batch.SizeBytes >= batch.OffsetCount * Pool.PooledBytesMin;

    public Span<byte> Begin(int bytes)
    {
        Invariant.Check(_buffer.IsEmpty);
        _bulkReadsLeft = bytes > node.BulkBytes ? ReadsAfterBulk : Math.Max(0, _bulkReadsLeft - 1);
        EndsFill = bytes > FillBytesMax;
        if (bytes < Pool.PooledBytesMin)
            return [];
        _buffer = Pool.Rent(HeadroomBytes + bytes);
        return _buffer.Span[HeadroomBytes..];
    }

    public void Complete(bool isVerified)
    {
        if (isVerified && _memory.Bytes + _buffer.Length <= _memory.Budget.FreeBytes / BudgetParts)
            Cache(_buffer.Span[HeadroomBytes..]);
        BodyPool.Release(_buffer);
        _buffer = default;
    }

    /// <summary>
    /// Converts a record to a message, which the caller must release. May overwrite the start of a single-record batch in the read buffer.
    /// </summary>
    public AmqpMessage ToMessage(in RecordView record, in RecordBatchHeader batch)
    {
        var body = record.Value.Span;
        if (body.Length < Pool.PooledBytesMin)
            return MessageRecords.ToMessage(record, queue.Name, body);
        var head = MessageRecords.ToMessage(record, queue.Name, body: []);
        var fillsBuffer =
            batch.RecordCount == 1
            && HeadroomBytes + batch.SizeBytes == _buffer.Length
            && batch.SizeBytes - body.Length <= 2 * HeadroomBytes;
        if (!fillsBuffer || !_buffer.Span.Overlaps(body, out var bodyAt) || head.Bytes.Length > bodyAt)
            return head.WithBody(body, Pool);
        var message = _buffer[(bodyAt - head.Bytes.Length)..(bodyAt + body.Length)];
        head.Bytes.CopyTo(message);
        return new(BodyPool.Retain(message));
    }

    /// <summary>Removes a message from the cache, and transfers its lease to the caller. Returns null if it is not cached.</summary>
    public AmqpMessage? Take(long offset)
    {
        for (var i = 0; i < _cached.Count; i++)
        {
            if (_cached[i].Offset == offset)
                return TakeAt(i);
        }

        return null;
    }

    /// <summary>Evicts the messages that have expired at this monotonic time, and returns the time of the next expiry.</summary>
    public long Evict(long monotonicMs)
    {
        while (_cached.Count > 0 && _cached[0].EndMs <= monotonicMs)
            TakeAt(0).Release();
        return _cached.Count > 0 ? _cached[0].EndMs : long.MaxValue;
    }

    private AmqpMessage TakeAt(int index)
    {
        var message = _cached[index].Message;
        _cached.RemoveAt(index);
        _memory.Set(_memory.Bytes - message.MemoryBytes);
        return message;
    }

    private void Cache(ReadOnlySpan<byte> bytes)
    {
        if (
            RecordBatchView.TryRead(bytes, out var batch) != BatchReadStatus.Complete
            || batch.Header.IsCompressed
            || batch.Header.RecordCount > CachedCountMax - _cached.Count
        )
            return;
        using var records = new RecordReader(batch);
        while (records.MoveNext())
        {
            // A producer chooses the offset deltas, and must not replace a message of another batch.
            var offset = records.Current.Offset;
            if (offset < batch.BaseOffset || offset > batch.LastOffset)
                return;
            var message = ToMessage(records.Current, batch.Header);
            _cached.Add((offset, message, node.MonotonicMs + CachedMsMax));
            _memory.Set(_memory.Bytes + message.MemoryBytes);
        }
    }
}
