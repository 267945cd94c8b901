using System.Runtime.CompilerServices;
using System.Runtime.InteropServices;
using LogCluster.Protocol;
using LogCluster.Replication.InSync;
using LogCluster.Rules.Diagnosis;

namespace LogCluster.Node.Groups;

/// <summary>
/// Remembers which clients have recently looked up the start or the end of a partition at its leader. A consumer without a valid offset
/// does that to apply its <c>auto.offset.reset</c>, so the lookups reveal positions that no commit shows. They serve only the diagnosis
/// (<see cref="ResetWatch"/>), and never decide an offset. Thread-safe.
/// </summary>
public sealed class ResetLookups
{
    private const int LookupsMax = 12;
    private const int LookupsPerClientMax = 4;
    private const int JumpsMax = 4;

    /// <summary>The time after OFFSET_OUT_OF_RANGE in which a lookup of the end counts as the consumer's reaction.</summary>
    private const int ReactionMsMax = 10_000;

    private const int JumpAgeMsMax = 600_000;

    /// <summary>The offset of an entry that stands for a fetch below the log start offset.</summary>
    private const long OutOfRange = -1;

    private static readonly ConditionalWeakTable<Partition, ResetLookups> ByPartition = [];

    /// <summary>Oldest first. It is also the lock.</summary>
    private readonly List<Lookup> _lookups = [];
    private readonly List<Lookup> _jumps = [];

    /// <summary>Records that a consumer has fetched below the log start offset.</summary>
    public static void OnOutOfRange(Partition partition, string? clientId, string host, long monotonicMs) =>
        OnLookup(partition, MemberSample.ClientOf(clientId ?? "", host), OutOfRange, monotonicMs);

    /// <summary>Records that a client has looked up the log start offset or the end offset.</summary>
    /// <param name="client">As in <see cref="MemberSample.ClientOf"/>.</param>
    public static void OnLookup(Partition partition, string client, long offset, long monotonicMs) =>
        ByPartition.GetOrCreateValue(partition).Add(new(client, monotonicMs, offset, partition.Log.LogStartOffset));

    /// <summary>Lists the recent jumps from below the log to its end and, if wanted, all remembered lookups, oldest first.</summary>
    public static List<ListOffsetsResponse.ResetLookup> Of(Partition partition, bool wantsAll, long monotonicMs)
    {
        if (!ByPartition.TryGetValue(partition, out var known))
            return [];
        lock (known._lookups)
        {
            known._jumps.RemoveAll(jump => monotonicMs - jump.AtMs > JumpAgeMsMax);
            var lookups = known._lookups.Where(lookup => wantsAll && lookup.Offset != OutOfRange);
            return [.. known._jumps.Select(jump => NoteOf(jump, isJump: true)), .. lookups.Select(lookup => NoteOf(lookup, isJump: false))];
        }

        ListOffsetsResponse.ResetLookup NoteOf(Lookup lookup, bool isJump) =>
            new()
            {
                Client = lookup.Client,
                AgeMs = monotonicMs - lookup.AtMs,
                Offset = lookup.Offset,
                LogStartOffset = lookup.LogStartOffset,
                IsJump = isJump,
            };
    }

    private void Add(Lookup lookup)
    {
        lock (_lookups)
        {
            var (oldest, newest, count) = (0, -1, 0);
            for (var i = 0; i < _lookups.Count; i++)
            {
                if (_lookups[i].Client == lookup.Client)
                    (oldest, newest, count) = (count == 0 ? i : oldest, i, count + 1);
            }

            var isReaction = newest >= 0 && _lookups[newest] is { Offset: OutOfRange } fetch && lookup.AtMs - fetch.AtMs < ReactionMsMax;
            if (isReaction && lookup.Offset > lookup.LogStartOffset)
                _jumps.Add(lookup);
            if (_jumps.Count > JumpsMax)
                _jumps.RemoveAt(0);
            if (count == LookupsPerClientMax || _lookups.Count == LookupsMax)
                _lookups.RemoveAt(count > 1 ? oldest : 0);
            _lookups.Add(lookup);
        }
    }

    [StructLayout(LayoutKind.Auto)]
    private readonly record struct Lookup(string Client, long AtMs, long Offset, long LogStartOffset);
}
