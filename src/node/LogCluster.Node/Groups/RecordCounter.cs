using System.Runtime.CompilerServices;
using System.Runtime.InteropServices;
using LogCluster.Core;
using LogCluster.Records;
using LogCluster.Replication.InSync;

namespace LogCluster.Node.Groups;

/// <summary>
/// Counts the records in an offset range, without transaction markers, aborted records and offset gaps. One instance serves one request or
/// sample, and limits the total work for all its ranges. Not thread-safe.
/// <para>
/// It reads batch headers, and remembers the counts of each partition in a bounded list of ranges. Offsets that it has not read count as
/// records: those of open transactions, in tiered storage, or beyond the work limit. The result is therefore an upper bound, which later
/// calls improve.
/// </para>
/// <para>
/// The counts outlive the deletion of their records, together with the longest holes, which are runs of offsets without a record. They
/// bound the number of records that a group has missed. They are not persisted.
/// </para>
/// </summary>
/// <param name="readsMax">The number of reads, of a few kilobytes each, after which each range gets only one small slice.</param>
public sealed class RecordCounter(TimeProvider time, int readsMax = 5_000)
{
    /// <summary>The number of batches after which a scan starts a new range, so that a later count rereads only that many.</summary>
    private const int BatchesPerRange = 256;

    private const int RangesMax = 64;

    private const int HolesMax = 64;

    /// <summary>Limits the work on a slow disk.</summary>
    private static readonly TimeSpan TimeMax = TimeSpan.FromMilliseconds(50);

    private static readonly ConditionalWeakTable<Partition, KnownRanges> Known = [];

    private readonly long _startedAt = time.GetTimestamp();
    private int _readCount;

    /// <summary>Whether the current range may read one slice beyond the limits, which suffices for a small lag.</summary>
    private bool _hasOwnSlice;

    private static int SliceBytes => Knob.Of(16 << 10);

    private static int ReadBytes => Knob.Of(4 << 10, min: RecordBatchLayout.HeaderSizeBytes);

    private bool HasBudget => _readCount < readsMax && time.GetElapsedTime(_startedAt) < TimeMax;

    /// <summary>Counts the records from an offset up to another, which is excluded. This node must lead the partition.</summary>
    public long Count(Partition partition, long fromOffset, long toOffset)
    {
        var log = partition.Log;
        fromOffset = Math.Max(fromOffset, log.LogStartOffset);
        var (offset, end) = (Math.Max(fromOffset, log.LocalStartOffset), Math.Min(toOffset, partition.LastStableOffset));
        if (offset >= end)
            return Math.Max(0, toOffset - fromOffset);
        _hasOwnSlice = true;
        var known = Known.GetOrCreateValue(partition);
        lock (known)
        {
            // A truncation or a compaction changes the counts.
            var version = (partition.Leadership.Epoch, log.CompactedOffset, log.View.Mark.EndOffset);
            if (known.Version != version)
            {
                known.Ranges.RemoveAll(range => range.To > log.LogStartOffset);
                // Only a change of the leader can replace a hole with records.
                known.Holes.RemoveAll(hole => known.Version.Epoch != version.Epoch && hole.To > log.LogStartOffset);
            }

            known.Version = version;
            var count = (offset - fromOffset) + Count(partition, known, offset, end) + (toOffset - end);
            Shrink(known.Ranges);
            return count;
        }
    }

    /// <summary>Counts like <see cref="Count(Partition, long, long)"/>, but includes the records below the log start offset.</summary>
    public long CountWithDeleted(Partition partition, long fromOffset, long toOffset)
    {
        var deletedEnd = Math.Clamp(partition.Log.LogStartOffset, fromOffset, Math.Max(fromOffset, toOffset));
        var count = (deletedEnd - fromOffset) + Count(partition, deletedEnd, toOffset);
        if (deletedEnd == fromOffset || !Known.TryGetValue(partition, out var known))
            return count;
        lock (known)
        {
            known.MergeHoles();
            count -= known.HoleLengthIn(fromOffset, deletedEnd);
            // A range may contain fewer records than its remembered holes show.
            foreach (var range in known.Ranges.Where(range => range.From < deletedEnd && range.To > fromOffset))
            {
                var (from, to) = (Math.Max(range.From, fromOffset), Math.Min(range.To, deletedEnd));
                count -= Math.Max(0, to - from - known.HoleLengthIn(from, to) - range.Records);
            }
        }

        return count;
    }

    private long Count(Partition partition, KnownRanges known, long offset, long end)
    {
        var ranges = known.Ranges;
        var (count, index) = (0L, ranges.FindLastIndex(range => range.To <= offset) + 1);
        while (offset < end)
        {
            var next = index < ranges.Count ? ranges[index] : new(end, end, 0);
            if (next.From <= offset)
            {
                count += CountPart(partition, known, next, offset, Math.Min(next.To, end));
                (offset, index) = (next.To, index + 1);
                continue;
            }

            var limit = Math.Min(next.From, end);
            if (Scan(partition, known, offset, limit, BatchesPerRange) is { Length: > 0 } scanned)
            {
                (count, offset) = (count + scanned.Records, scanned.To);
                if (index > 0 && ranges[index - 1] is { IsDense: true } before && before.To == scanned.From && scanned.IsDense)
                    ranges[index - 1] = before.Join(scanned);
                else
                    ranges.Insert(index++, scanned);
            }
            else
            {
                (count, offset) = (count + limit - offset, limit);
            }
        }

        return count;
    }

    private long CountPart(Partition partition, KnownRanges known, CountedRange range, long from, long to)
    {
        if (range.IsDense || range.Records == 0 || to - from == range.Length)
            return Math.Min(range.Records, to - from);
        var scanned = Scan(partition, known, from, to, int.MaxValue);
        return Math.Min(range.Records, scanned.Records + (to - scanned.To));
    }

    /// <summary>Reads batch headers from an offset. It stops early at the work limit, and at records that it cannot read.</summary>
    private CountedRange Scan(Partition partition, KnownRanges known, long from, long to, int batchesMax)
    {
        var (offset, records, batches) = (from, 0L, 0);
        Span<byte> buffer = stackalloc byte[ReadBytes];
        try
        {
            for (; offset < to && batches < batchesMax && (_hasOwnSlice || HasBudget); _hasOwnSlice = false)
            {
                var read = partition.Log.Read(offset, SliceBytes, partition.LastStableOffset, minOneBatch: true, committedOnly: true);
                using var slice = read.Slice;
                if (slice is not { Length: >= RecordBatchLayout.HeaderSizeBytes })
                    break;
                var outcomes = default(PartitionRead) with { AbortedTransactions = read.AbortedTransactions };
                for (int position = 0, bufferedFrom = 0, bufferedTo = 0; position < slice.Length && offset < to; batches++)
                {
                    if (position + RecordBatchLayout.HeaderSizeBytes > bufferedTo)
                    {
                        (bufferedFrom, bufferedTo) = (position, Math.Min(slice.Length, position + buffer.Length));
                        slice.CopyTo(position, buffer[..(bufferedTo - position)]);
                        _readCount++;
                    }

                    var bytes = buffer[(position - bufferedFrom)..(bufferedTo - bufferedFrom)];
                    if (RecordBatchHeader.TryRead(bytes, out var batch) != BatchReadStatus.Complete || batch.NextOffset <= offset)
                        return new(from, offset, records);
                    var next = Math.Min(batch.NextOffset, to);
                    var first =
                        batch.IsControl || batch.RecordCount == 0 || outcomes.IsAborted(batch)
                            ? next
                            : Math.Clamp(batch.BaseOffset, offset, next);
                    records += Math.Min(batch.RecordCount, next - first);
                    known.AddHole(offset, first);
                    (offset, position) = (next, position + batch.SizeBytes);
                }
            }
        }
        catch (IOException)
        {
            // The partition handles its own disk failures.
        }

        return new(from, offset, records);
    }

    /// <summary>Joins the shortest adjacent ranges, or forgets the shortest range, until the list fits its limit.</summary>
    private static void Shrink(List<CountedRange> ranges)
    {
        while (ranges.Count > RangesMax)
        {
            var index = Enumerable.Range(0, ranges.Count).MinBy(i => ranges[i].Length + (HasSuccessor(i) ? ranges[i + 1].Length : 0));
            if (index > 0 && !HasSuccessor(index) && HasSuccessor(index - 1))
                index--;
            if (HasSuccessor(index))
                ranges[index + 1] = ranges[index].Join(ranges[index + 1]);
            ranges.RemoveAt(index);
        }

        bool HasSuccessor(int index) => index + 1 < ranges.Count && ranges[index].To == ranges[index + 1].From;
    }

    private sealed class KnownRanges
    {
        /// <summary>Disjoint, in ascending order.</summary>
        public List<CountedRange> Ranges { get; } = [];

        public (LeaderEpoch Epoch, long? CompactedOffset, long MarkEndOffset) Version { get; set; }

        /// <summary>Ranges without records. They are disjoint and ascending only after <see cref="MergeHoles"/>.</summary>
        public List<CountedRange> Holes { get; private set; } = [];

        public void AddHole(long from, long to)
        {
            if (from == to)
                return;
            Holes.Add(new(from, to, 0));
            if (Holes.Count < 2 * HolesMax)
                return;
            MergeHoles();
            Holes = [.. Holes.OrderByDescending(hole => (hole.Length, hole.From)).Take(HolesMax)];
        }

        public void MergeHoles()
        {
            var merged = new List<CountedRange>(Holes.Count);
            foreach (var hole in Holes.OrderBy(hole => hole.From))
            {
                if (merged is [.., var last] && last.To >= hole.From)
                    merged[^1] = last with { To = Math.Max(last.To, hole.To) };
                else
                    merged.Add(hole);
            }

            Holes = merged;
        }

        public long HoleLengthIn(long from, long to) => Holes.Sum(hole => Math.Max(0, Math.Min(hole.To, to) - Math.Max(hole.From, from)));
    }

    [StructLayout(LayoutKind.Auto)]
    private readonly record struct CountedRange(long From, long To, long Records)
    {
        public long Length => To - From;

        public bool IsDense => Records == Length;

        public CountedRange Join(CountedRange next) => new(From, next.To, Records + next.Records);
    }
}
