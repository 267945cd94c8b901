using System.Runtime.InteropServices;
using LogCluster.Protocol;

namespace LogCluster.Coordinators.ShareStates;

/// <summary>
/// The delivery states of offsets, as sorted ranges. Where two meet, the higher delivery count wins, and then the later state (KIP-932). So
/// changes may arrive twice and in any order. Not thread-safe.
/// </summary>
public sealed class StateRanges
{
    private readonly List<StateRange> _ranges = [];

    public IReadOnlyList<StateRange> All => _ranges;

    /// <summary>The first range that contains the offset or lies above it.</summary>
    public StateRange? From(long offset) => IndexOf(offset) is var index && index < _ranges.Count ? _ranges[index] : null;

    public void Merge(StateRange added)
    {
        if (_ranges.Count == 0 || _ranges[^1].Last < added.First)
        {
            Append(_ranges, added);
            return;
        }
        var merged = new List<StateRange>();
        var next = added.First;
        var from = IndexOf(added.First - 1);
        var to = from;
        for (; to < _ranges.Count && _ranges[to].First <= added.Last + 1; to++)
        {
            var old = _ranges[to];
            var winner = old.IsDone || (!added.IsDone && old.Rank >= added.Rank) ? old : added;
            Append(merged, old.Within(old.First, added.First - 1));
            Append(merged, added.Within(next, old.First - 1));
            Append(merged, winner.Within(old.First, old.Last).Within(added.First, added.Last));
            Append(merged, old.Within(added.Last + 1, old.Last));
            next = old.Last + 1;
        }
        Append(merged, added.Within(next, added.Last));
        _ranges.RemoveRange(from, to - from);
        _ranges.InsertRange(from, merged);
    }

    public void RemoveBelow(long offset)
    {
        _ranges.RemoveRange(0, IndexOf(offset));
        if (_ranges.Count > 0)
            _ranges[0] = _ranges[0].Within(offset, long.MaxValue);
    }

    /// <summary>Joins all neighbours that are done. Otherwise the state would grow without end behind one record that waits.</summary>
    private static void Append(List<StateRange> ranges, StateRange range)
    {
        if (range.Count <= 0)
            return;
        if (ranges is [.., var last] && last.Last + 1 == range.First && (last.Rank == range.Rank || (last.IsDone && range.IsDone)))
            ranges[^1] = (last.Rank >= range.Rank ? last : range) with { First = last.First, Last = range.Last };
        else
            ranges.Add(range);
    }

    private int IndexOf(long offset)
    {
        var low = 0;
        var high = _ranges.Count;
        while (low < high)
        {
            var middle = (low + high) / 2;
            if (_ranges[middle].Last < offset)
                low = middle + 1;
            else
                high = middle;
        }
        return low;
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

/// <summary>The stored states of a record, with Kafka's numbers. An acquired record is stored as available.</summary>
public enum DeliveryState : sbyte
{
    Available = 0,
    Acknowledged = 2,

    /// <summary>Its dead letter has to be written (KIP-1191).</summary>
    Archiving = 3,
    Archived = 4,
}
