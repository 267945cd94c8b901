using System.Collections;
using System.Runtime.InteropServices;
using LogCluster.Protocol;

namespace LogCluster.Coordinators.ShareStates;

/// <summary>
/// Stores the delivery states of offsets as sorted ranges. Where ranges overlap, a completed state is final; otherwise the higher delivery
/// count wins, then the later state (KIP-932). Changes may therefore arrive twice and in any order. Not thread-safe.
/// <para>
/// A worker may hold hundreds of thousands of records with acknowledged ones in between. So the ranges are a gap buffer: a change costs the
/// distance from the one before, and changes in ascending order take one pass together.
/// </para>
/// </summary>
public sealed class StateRanges
{
    /// <summary>The ranges before the gap, from <see cref="_removedCount"/> on.</summary>
    private readonly List<StateRange> _before = [];

    /// <summary>The ranges after the gap, in reverse order.</summary>
    private readonly List<StateRange> _behind = [];
    private int _removedCount;

    /// <summary>A live view of all ranges, in offset order.</summary>
    public IReadOnlyList<StateRange> All => field ??= new View(this);

    /// <summary>The number of acknowledged or archived offsets.</summary>
    public long DoneCount { get; private set; }

    private int BeforeCount => _before.Count - _removedCount;

    private int Count => BeforeCount + _behind.Count;

    private StateRange this[int index] => index < BeforeCount ? _before[_removedCount + index] : _behind[Count - 1 - index];

    /// <summary>Returns the first range that contains or follows the offset; null if there is none.</summary>
    public StateRange? From(long offset) => IndexOf(offset) is var index && index < Count ? this[index] : null;

    public void Merge(StateRange added)
    {
        MoveGapTo(IndexOf(added.First - 1));
        var next = added.First;
        while (_behind is [.., var old] && old.First <= added.Last + 1)
        {
            _behind.RemoveAt(_behind.Count - 1);
            DoneCount -= old.IsDone ? old.Count : 0;
            var winner = old.IsDone || (!added.IsDone && old.Rank >= added.Rank) ? old : added;
            Append(old.Within(old.First, added.First - 1));
            Append(added.Within(next, old.First - 1));
            Append(winner.Within(old.First, old.Last).Within(added.First, added.Last));
            Append(old.Within(added.Last + 1, old.Last));
            next = old.Last + 1;
        }
        Append(added.Within(next, added.Last));
        TrimExcess();
    }

    public void RemoveBelow(long offset)
    {
        while (Count > 0 && this[0] is var first && first.First < offset)
        {
            if (BeforeCount == 0)
                MoveGapTo(1);
            var rest = _before[_removedCount] = first.Within(offset, long.MaxValue);
            DoneCount -= first.IsDone ? first.Count - Math.Max(0, rest.Count) : 0;
            _removedCount += rest.Count > 0 ? 0 : 1;
        }
        if (_removedCount <= _before.Count / 2)
            return;
        _before.RemoveRange(0, _removedCount);
        _removedCount = 0;
        TrimExcess();
    }

    /// <summary>
    /// Releases unused list capacity. A message selector can create a range for every second record, until those records are completed.
    /// </summary>
    private void TrimExcess()
    {
        const int KeptCapacity = 1_024;
        var capacity = Math.Max(KeptCapacity, _before.Count + _behind.Count);
        if (_before.Capacity > 4 * capacity)
            _before.Capacity = capacity;
        if (_behind.Capacity > 4 * capacity)
            _behind.Capacity = capacity;
    }

    /// <summary>
    /// Appends a range before the gap, and coalesces adjacent equal or completed ranges. Otherwise one unacknowledged record would make the
    /// state grow without limit.
    /// </summary>
    private void Append(StateRange range)
    {
        if (range.Count <= 0)
            return;
        DoneCount += range.IsDone ? range.Count : 0;
        var last = BeforeCount > 0 ? _before[^1] : default;
        if (BeforeCount > 0 && last.Last + 1 == range.First && (last.Rank == range.Rank || (last.IsDone && range.IsDone)))
            _before[^1] = (last.Rank >= range.Rank ? last : range) with { First = last.First, Last = range.Last };
        else
            _before.Add(range);
    }

    private void MoveGapTo(int index)
    {
        while (BeforeCount > index)
            Move(_before, _behind);
        while (BeforeCount < index)
            Move(_behind, _before);

        static void Move(List<StateRange> from, List<StateRange> to)
        {
            to.Add(from[^1]);
            from.RemoveAt(from.Count - 1);
        }
    }

    private int IndexOf(long offset)
    {
        var low = 0;
        var high = Count;
        while (low < high)
        {
            var middle = (low + high) / 2;
            if (this[middle].Last < offset)
                low = middle + 1;
            else
                high = middle;
        }
        return low;
    }

    private sealed class View(StateRanges ranges) : IReadOnlyList<StateRange>
    {
        public int Count => ranges.Count;

        public StateRange this[int index] => ranges[index];

        public IEnumerator<StateRange> GetEnumerator()
        {
            for (var index = 0; index < Count; index++)
                yield return ranges[index];
        }

        IEnumerator IEnumerable.GetEnumerator() => GetEnumerator();
    }
}

/// <summary>The offsets from <paramref name="First"/> to <paramref name="Last"/>, inclusive, which have one state.</summary>
[StructLayout(LayoutKind.Auto)]
public readonly record struct StateRange(long First, long Last, DeliveryState State, short DeliveryCount)
{
    public long Count => Last - First + 1;

    public bool IsDone => State is DeliveryState.Acknowledged or DeliveryState.Archived;

    public static StateRange From(Shared.StateBatch batch) =>
        new(batch.FirstOffset, batch.LastOffset, (DeliveryState)batch.DeliveryState, batch.DeliveryCount);

    public Shared.StateBatch ToBatch() =>
        new()
        {
            FirstOffset = First,
            LastOffset = Last,
            DeliveryState = (sbyte)State,
            DeliveryCount = DeliveryCount,
        };

    internal int Rank => (DeliveryCount << 8) | (byte)State;

    internal StateRange Within(long first, long last) => this with { First = Math.Max(First, first), Last = Math.Min(Last, last) };
}

/// <summary>The stored delivery states of a record, with Kafka's numeric values. An acquired record is stored as available.</summary>
public enum DeliveryState : sbyte
{
    Available = 0,
    Acknowledged = 2,

    /// <summary>The record is waiting for its dead letter to be written (KIP-1191).</summary>
    Archiving = 3,
    Archived = 4,
}
