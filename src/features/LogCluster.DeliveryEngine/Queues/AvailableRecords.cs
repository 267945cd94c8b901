using LogCluster.Core;

namespace LogCluster.DeliveryEngine.Queues;

/// <summary>
/// A window's available records in delivery order: highest priority first, then oldest first. Uses a heap with lazy deletion, so removal
/// takes constant time. Not thread-safe.
/// </summary>
internal sealed class AvailableRecords(int priorityMax)
{
    /// <summary>
    /// The bit position of the priority in a heap key. No offset reaches this bit, so a priority above it outweighs every offset.
    /// </summary>
    private const int PriorityShift = 54;

    private readonly PriorityQueue<OpenRecord, long> _heap = new();
    private readonly int[] _countByPriority = new int[priorityMax + 1];

    public int Count { get; private set; }

    public long BodyBytes { get; private set; }

    /// <summary>The next record to deliver; null if there is none.</summary>
    public OpenRecord? First
    {
        get
        {
            while (_heap.TryPeek(out var first, out _))
            {
                if (first.State == RecordState.Available)
                    return first;
                _heap.Dequeue().IsInHeap = false;
            }

            Invariant.Check(Count == 0 && BodyBytes == 0);
            return null;
        }
    }

    /// <summary>Counts the records that have at least this priority.</summary>
    public int CountFrom(int priority)
    {
        var count = 0;
        for (; priority < _countByPriority.Length; priority++)
            count += _countByPriority[priority];
        return count;
    }

    public void Add(OpenRecord record)
    {
        Tally(record, 1);
        if (!record.IsInHeap)
            _heap.Enqueue(record, record.Offset - ((long)record.Facts.Priority << PriorityShift));
        record.IsInHeap = true;
    }

    /// <summary>Removes a record. The caller must change the record's state before the next call.</summary>
    public void Remove(OpenRecord record) => Tally(record, -1);

    /// <summary>Frees the heap entries of removed records.</summary>
    public void TrimExcess()
    {
        if (_heap.Count > Count)
        {
            var entries = _heap.UnorderedItems.ToList();
            _heap.Clear();
            entries.ForEach(entry => entry.Element.IsInHeap = entry.Element.State == RecordState.Available);
            _heap.EnqueueRange(entries.Where(entry => entry.Element.IsInHeap));
        }

        Invariant.Check(_heap.Count == Count);
        _heap.TrimExcess();
    }

    private void Tally(OpenRecord record, int change)
    {
        Count += change;
        BodyBytes += change * record.Facts.BodyBytes;
        _countByPriority[record.Facts.Priority] += change;
    }
}
