using LogCluster.Coordinators.ShareStates;
using LogCluster.Core;
using LogCluster.Protocol;
using LogCluster.Storage;

namespace LogCluster.DeliveryEngine.Queues;

/// <summary>
/// Truncates queue state when the log loses its tail after a power loss or an unclean election. Otherwise new records would reuse offsets
/// marked as done. Each state write includes the leader epoch of the last known record. A new leader finds that epoch's end offset, as
/// consumers do (KIP-320), and discards the state beyond it.
/// </summary>
internal static class QueueTruncation
{
    /// <summary>Records the log position that the state covers, so that a later leader can detect truncation.</summary>
    public static void Mark(QueueNotes notes, long endOffset, PartitionLog log)
    {
        var epochs = log.LeaderEpochs.Entries;
        if (epochs.Count == 0)
            return;
        // Retention may have deleted all those records. The first epoch then begins at or above the offset.
        var last = epochs.LastOrDefault(epoch => epoch.StartOffset < endOffset, epochs[0]);
        notes.EndOffset = endOffset;
        notes.LastEpoch = last.Epoch.Value;
        notes.LastEpochStartOffset = last.StartOffset;
    }

    /// <summary>Returns the first offset at which the log has lost a record that the state covers; null if nothing was lost.</summary>
    public static long? FindDivergence(ShareState state, PartitionLog log)
    {
        var commonEnd = log.LogEndOffset;
        if (state.Notes is { } notes && log.LeaderEpochs.EndOffsetFor(new(notes.LastEpoch), commonEnd) is { Offset: >= 0 } found)
        {
            var epochEnd = found.Epoch.Value == notes.LastEpoch ? found.Offset : Math.Min(found.Offset, notes.LastEpochStartOffset);
            if (epochEnd < notes.EndOffset)
                commonEnd = Math.Max(epochEnd, log.LogStartOffset);
        }
        return commonEnd < EndOf(state) ? commonEnd : null;
    }

    /// <summary>Counts the unfinished records that the state covers at or above an offset.</summary>
    public static long OpenCountFrom(ShareState state, long offset) =>
        EndOf(state)
        - Math.Max(offset, state.StartOffset)
        - state.Ranges.Where(range => range.IsDone).Sum(range => Math.Max(0, range.Last + 1 - Math.Max(range.First, offset)));

    /// <summary>Builds a replacement for the stored state that omits all records at or above an offset.</summary>
    public static ShareState Truncate(ShareState state, long offset, long serial, PartitionLog log)
    {
        Invariant.Check(offset < EndOf(state));
        var ranges = state
            .Ranges.Where(range => range.First < offset)
            .Select(range => range with { Last = Math.Min(range.Last, offset - 1) })
            .ToList();
        // A copy, because a coordinator on this node still uses the original.
        var notes = VersionPrefix.Decode<QueueNotes>(VersionPrefix.Encode(state.Notes)) ?? new();
        notes.Serial = serial;
        notes.Replaces = true;
        notes.Locks = notes.ListsLocks ? StoredLocks.From(StoredLocks.HoldersOf(state).Where(held => held.Key < offset)) : [];
        Mark(notes, offset, log);
        // A shipment keeps its number of letters, or its target would not recognise it.
        foreach (var letter in notes.InFlight?.DeadLetters.Where(letter => letter.Offset >= offset) ?? [])
            letter.Offset = ShareState.NoOffset;
        return state with
        {
            StartOffset = Math.Min(state.StartOffset, offset),
            DoneCount = (int)Math.Min(ranges.Where(range => range.IsDone).Sum(range => range.Count), int.MaxValue),
            Ranges = ranges,
            Notes = notes,
        };
    }

    private static long EndOf(ShareState state) =>
        Math.Max(state.Notes?.EndOffset ?? 0, state.Ranges is [.., var last] ? last.Last + 1 : state.StartOffset);
}
