using LogCluster.Core;

namespace LogCluster.DeliveryEngine.Queues;

/// <summary>
/// Expires the records of a <see cref="DeliveryWindow"/> that wait behind its head. It groups the records with their own TTL into short
/// offset ranges, stores only the earliest expiry time of each range, and rescans a range when that time has passed. Not thread-safe.
/// </summary>
public sealed class ExpirySweeper(DeliveryWindow window)
{
    private const int RangeOffsetsMax = 1_024;
    private const int RangeContentBytesMax = 1 << 20;
    private const int RangeBytes = 64;
    private const int PrunedCountMin = 64;

    /// <summary>The pause between two scans of a range. It grows with the number of ranges, to limit the reads of a long queue.</summary>
    private const int PauseMsMin = 1_000;
    private const int PauseMsPerRange = 20;

    /// <summary>The interval between checks of an expired record that cannot leave yet, usually because a consumer holds it.</summary>
    private const int RecheckMs = 30_000;

    private readonly List<ExpiringRange> _ranges = [];
    private int _pruneAtCount = PrunedCountMin;

    /// <summary>The wall-clock time at which <see cref="Sweep"/> may have work.</summary>
    public long DueMs { get; private set; } = long.MaxValue;

    internal long SizeBytes => (long)_ranges.Count * RangeBytes;

    /// <summary>Performs at most one read, and expires the records in it. Returns true if more work is due.</summary>
    /// <param name="scan">Visits some unfinished records from an offset on, and returns the offset at which to continue.</param>
    public bool Sweep(long wallClockMs, Func<long, Func<OpenRecord, bool>, long> scan)
    {
        if (_ranges.MinBy(one => one.DueMs) is { } range && range.DueMs <= wallClockMs)
        {
            if (window.Dead.WaitingCount > RangeOffsetsMax || !TryAdvance(range, wallClockMs, scan))
            {
                DueMs = wallClockMs + PauseMsPerRange;
                return false;
            }

            if (range.Position >= range.End)
                EndPass(range, wallClockMs);
        }

        DueMs = _ranges.Count == 0 ? long.MaxValue : _ranges.Min(one => one.DueMs);
        return DueMs <= wallClockMs;
    }

    internal void Add(long offset, in MessageFacts facts)
    {
        var expiryMs = ExpiryOf(facts);
        if (expiryMs == long.MaxValue || window.SuspendsExpiry)
            return;
        if (
            _ranges is not [.., { ContentBytes: < RangeContentBytesMax } last]
            || offset < last.End
            || offset >= last.First + RangeOffsetsMax
        )
        {
            Prune();
            _ranges.Add(last = new(offset));
        }

        // The pause lets consumers and the head of the queue remove most records without a scan.
        (last.End, last.ContentBytes, last.DueMs) = (
            offset + 1,
            last.ContentBytes + facts.SizeBytes,
            Math.Min(last.DueMs, Math.Max(expiryMs, facts.TimestampMs) + PauseMsMin)
        );
        DueMs = Math.Min(DueMs, last.DueMs);
    }

    private static long ExpiryOf(in MessageFacts facts) =>
        facts.TimestampMs < 0 || facts.TtlMs >= long.MaxValue - PauseMsMin - facts.TimestampMs
            ? long.MaxValue
            : facts.TimestampMs + facts.TtlMs;

    private bool TryAdvance(ExpiringRange range, long wallClockMs, Func<long, Func<OpenRecord, bool>, long> scan)
    {
        var first = range.Position = window.Cursors.NextPendingFrom(range.Position);
        if (first >= range.End)
            return true;
        List<OpenRecord> records = [];
        try
        {
            range.Position = scan(first, record =>
            {
                records.Add(record);
                return record.Offset + 1 < range.End;
            });
        }
        catch (IOException)
        {
            // The store reports its own disk, and may recover.
            return false;
        }

        foreach (var record in records)
        {
            if (MayExpire(record))
                window.BeginArchiving(window.Cursors.Select(record), DeathReason.Expired);
            else
                range.NextExpiryMs = Math.Min(
                    range.NextExpiryMs,
                    ExpiryOf(record.Facts) is var ms && ms > wallClockMs ? ms : wallClockMs + RecheckMs
                );
        }

        return range.Position > first;
    }

    private bool MayExpire(OpenRecord record) =>
        window.IsExpired(record, window.Consumers.RoomSinceMs)
        && window.Cursors.IsReady(record.Offset)
        && !window.Consumers.MayStillClaim(record)
        && (!window.Cursors.IsSaturated || window.HasReached(record.Offset));

    private void EndPass(ExpiringRange range, long wallClockMs)
    {
        Invariant.Check(range.First < range.End && range.End <= range.Position);
        range.DueMs = Math.Max(range.NextExpiryMs, wallClockMs + PauseMsMin + ((long)_ranges.Count * PauseMsPerRange));
        (range.Position, range.NextExpiryMs) = (range.First, long.MaxValue);
        if (range.DueMs == long.MaxValue)
            _ranges.Remove(range);
    }

    /// <summary>Removes the ranges that were consumed long before their expiry.</summary>
    private void Prune()
    {
        if (_ranges.Count < _pruneAtCount)
            return;
        _ranges.RemoveAll(range =>
            range.End <= window.LogEndOffset
            && !Enumerable.Range(0, (int)(range.End - range.First)).Any(index => window.IsPending(range.First + index))
        );
        _pruneAtCount = Math.Max(PrunedCountMin, 2 * _ranges.Count);
    }

    private sealed class ExpiringRange(long first)
    {
        public long First { get; } = first;

        public long End { get; set; }

        public long ContentBytes { get; set; }

        public long DueMs { get; set; } = long.MaxValue;

        /// <summary>The offset at which the current pass continues.</summary>
        public long Position { get; set; } = first;

        /// <summary>The earliest expiry time of the records that the current pass has left in the queue.</summary>
        public long NextExpiryMs { get; set; } = long.MaxValue;
    }
}
