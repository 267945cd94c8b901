using LogCluster.Messaging.Queues;
using LogCluster.Records;

namespace LogCluster.Amqp.Stores;

/// <summary>
/// Counts the waiting messages of a durable queue exactly, with their bytes, by reading each record once. Only a queue with a limit of its
/// length has one. Not thread-safe.
/// </summary>
internal sealed class ReadyTally(MessageLog log, long startOffset, Func<long, RecordState> stateOf)
{
    /// <summary>The sizes of the bodies that are out, and may come back.</summary>
    private readonly Dictionary<long, int> _out = [];

    public (long Count, long Bytes) Ready { get; private set; }

    /// <summary>It has counted the records below this offset.</summary>
    public long EndOffset { get; private set; } = startOffset;

    public void ReadOn() => EndOffset = log.Scan(EndOffset, Count);

    public void OnTaken(in StoredMessage taken)
    {
        if (taken.Offset < EndOffset && _out.TryAdd(taken.Offset, taken.Message.Body.Length))
            Ready = (Ready.Count - 1, Ready.Bytes - taken.Message.Body.Length);
    }

    public void OnSettled(long offset, Settlement outcome)
    {
        if (_out.Remove(offset, out var bytes) && outcome.GoesBack())
            Ready = (Ready.Count + 1, Ready.Bytes + bytes);
    }

    private void Count(in RecordView record)
    {
        var state = stateOf(record.Offset);
        if (state == RecordState.Available)
            Ready = (Ready.Count + 1, Ready.Bytes + record.Value.Span.Length);
        else if (state == RecordState.Lent)
            _out[record.Offset] = record.Value.Span.Length;
    }
}
