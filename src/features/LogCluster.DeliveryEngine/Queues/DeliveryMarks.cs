using LogCluster.Core;

namespace LogCluster.DeliveryEngine.Queues;

/// <summary>
/// Tracks which records may have been delivered, for use after a failover, without storing each delivery. Each priority has a stored mark,
/// and no record at or above it is delivered. The next leader flags all records below it as redelivered.
/// <code>
/// the queue          so the mark
/// delivers           is stored a lead ahead, again when half of that is used. The lead follows the rate, so no delivery waits
/// rests              comes back to the last delivery; while the queue has consumers and no pause, the smallest lead stays
/// stops              comes back to the last delivery, and stays there
/// moves              can no longer be written, so the former leader sends its exact place to the next one
/// </code>
/// Not thread-safe.
/// <para>Invariant: the limit of a priority is at most its mark in the last completed write, and in any later write.</para>
/// </summary>
public sealed class DeliveryMarks
{
    /// <summary>
    /// The minimum distance of a mark ahead of deliveries. It bounds a slow queue's false redelivery flags per priority after a crash.
    /// </summary>
    public const int LeadMin = 8;

    /// <summary>The maximum distance of a mark ahead of deliveries. Half of it covers one write at about 200,000 deliveries/s.</summary>
    public const int LeadMax = 2_048;

    /// <summary>
    /// The target time for deliveries to consume half of the lead, a mark's distance ahead of them. The lead grows if they are faster, and
    /// shrinks if they are ten times slower.
    /// </summary>
    private const int RenewalMs = 50;

    private readonly Mark[] _marks;
    private bool _isFinal;

    /// <summary>Creates the marks from the stored state.</summary>
    /// <param name="inherited">For each priority, the offset below which a former leader may have delivered.</param>
    public DeliveryMarks(IEnumerable<long> inherited) => _marks = [.. inherited.Select(offset => new Mark(offset))];

    /// <summary>Whether a mark must be stored. Deliveries are waiting for that write, or soon will be.</summary>
    public bool HasChanges { get; private set; }

    /// <summary>Whether a former leader may have delivered the record.</summary>
    public bool IsInherited(OpenRecord record) => record.Offset < _marks[record.Facts.Priority].Inherited;

    /// <summary>Applies the former leader's exact marks, which are more precise than the stored marks.</summary>
    public void Narrow(IReadOnlyList<long> exact)
    {
        for (var priority = 0; priority < _marks.Length && exact.Count == _marks.Length; priority++)
            _marks[priority].Inherited = Math.Min(_marks[priority].Inherited, exact[priority]);
    }

    /// <summary>Starts a state write, and returns the marks to store.</summary>
    public List<long> BeginWrite()
    {
        HasChanges = false;
        foreach (var mark in _marks)
            mark.Written = mark.Wanted;
        return [.. _marks.Select(mark => mark.Written)];
    }

    /// <summary>Records that the last write has completed. Returns true if a delivery was waiting for it.</summary>
    public bool EndWrite()
    {
        var wasAwaited = false;
        foreach (var mark in _marks)
        {
            mark.Limit = Math.Min(mark.Written, mark.Wanted);
            wasAwaited |= mark.IsAwaited;
            mark.IsAwaited = false;
        }

        return wasAwaited;
    }

    /// <summary>
    /// Reserves a record for delivery, advancing the mark if necessary. Returns false if the delivery must wait for a state write.
    /// </summary>
    internal bool TryReserve(OpenRecord record, long monotonicMs)
    {
        var mark = _marks[record.Facts.Priority];
        if (!_isFinal && mark.Wanted - record.Offset <= mark.Lead / 2 && record.Offset >= Math.Max(mark.Inherited, mark.Seen))
        {
            var lastedMs = monotonicMs - mark.RenewedMs;
            var lead = lastedMs < RenewalMs ? 4L * mark.Lead : Math.Min(mark.Lead, mark.Lead * 10L * RenewalMs / lastedMs);
            mark.Lead = (int)Math.Clamp(lead, LeadMin, LeadMax);
            mark.RenewedMs = monotonicMs;
            Raise(mark, record.Offset + 1 + mark.Lead);
        }

        Invariant.Check(mark.Limit <= Math.Min(mark.Written, mark.Wanted));
        mark.IsAwaited |= record.Offset >= mark.Limit;
        return record.Offset < mark.Limit;
    }

    /// <summary>Raises the mark past a record that a client has received, or will receive after the next write.</summary>
    internal void OnSeen(OpenRecord record)
    {
        var mark = _marks[record.Facts.Priority];
        mark.Seen = Math.Max(mark.Seen, record.Offset + 1);
        Raise(mark, mark.Seen);
    }

    /// <summary>Returns, per priority, the offset after the last record that was delivered or may be in flight to a client.</summary>
    internal List<long> Exact(IEnumerable<OpenRecord> open)
    {
        List<long> exact = [.. _marks.Select(mark => Math.Max(mark.Inherited, mark.Seen))];
        foreach (var held in open.Where(record => record.State == RecordState.Acquired))
            exact[held.Facts.Priority] = Math.Max(exact[held.Facts.Priority], held.Offset + 1);
        return exact;
    }

    /// <summary>Lowers the marks to <c>lead</c> offsets past the last deliveries.</summary>
    /// <param name="isFinal">Whether to freeze the marks, so that the queue delivers no new records.</param>
    internal void Retreat(IEnumerable<OpenRecord> open, int lead, bool isFinal)
    {
        _isFinal |= isFinal;
        if (Array.TrueForAll(_marks, mark => mark.Wanted <= Math.Max(mark.Inherited, mark.Seen) + lead))
            return;
        foreach (var (mark, exact) in _marks.Zip(Exact(open)))
        {
            if (mark.Wanted <= exact + lead)
                continue;
            (mark.Wanted, mark.Lead, HasChanges) = (exact + lead, LeadMin, true);
            mark.Limit = Math.Min(mark.Limit, mark.Wanted);
            Invariant.Check(mark.Wanted >= mark.Seen);
        }
    }

    private void Raise(Mark mark, long offset)
    {
        HasChanges |= offset > mark.Wanted;
        mark.Wanted = Math.Max(mark.Wanted, offset);
    }

    private sealed class Mark(long inherited)
    {
        public long Inherited { get; set; } = inherited;

        /// <summary>The offset after the last record known to have reached a client under this leader.</summary>
        public long Seen { get; set; }

        /// <summary>The mark to store in the next write.</summary>
        public long Wanted { get; set; } = inherited;

        /// <summary>The mark in the most recently started write.</summary>
        public long Written { get; set; } = inherited;

        /// <summary>The offset below which records may be delivered.</summary>
        public long Limit { get; set; } = inherited;

        public int Lead { get; set; } = LeadMin;

        public long RenewedMs { get; set; } = int.MinValue;

        public bool IsAwaited { get; set; }
    }
}
