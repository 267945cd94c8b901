using System.Runtime.CompilerServices;
using System.Runtime.InteropServices;
using LogCluster.Coordinators.Groups.Offsets;
using LogCluster.Node.Authorization;
using LogCluster.Protocol;
using LogCluster.Replication.InSync;
using LogCluster.Rules.Diagnosis;

namespace LogCluster.Node.Groups;

/// <summary>
/// Remembers which clients have recently looked up the start or the end of a partition at its leader. A consumer without a valid offset
/// does that to apply its <c>auto.offset.reset</c>, so the lookups reveal positions that no commit shows. They serve the diagnosis
/// (<see cref="ResetWatch"/>) and, together with the fetch that follows them, the position of a group without a commit
/// (<see cref="StartOf"/>). Thread-safe.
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

    private const long NotFetched = -1;

    /// <summary>The client of an entry that stands for forgotten lookups of the log start offset, by any client.</summary>
    private const string AnyClient = "";

    /// <summary>Allows for rounding between the clocks of the leader and the coordinator.</summary>
    internal const int ClockSlackMs = 5;

    private static readonly ConditionalWeakTable<Partition, ResetLookups> ByPartition = [];

    /// <summary>Oldest first. It is also the lock.</summary>
    private readonly List<Lookup> _lookups = [];
    private readonly List<Lookup> _jumps = [];

    /// <summary>The newest lookup of the log start offset that the limits have displaced.</summary>
    private Lookup? _forgotten;

    /// <summary>Whether a lookup lacks its fetch. Otherwise, fetches take no lock.</summary>
    private volatile bool _awaitsFetch;

    /// <summary>Records that a consumer has fetched below the log start offset.</summary>
    public static void OnOutOfRange(Partition partition, in Client client, long monotonicMs) =>
        OnLookup(partition, client, OutOfRange, monotonicMs);

    /// <summary>Records that a client has looked up the log start offset or the end offset.</summary>
    public static void OnLookup(Partition partition, in Client client, long offset, long monotonicMs) =>
        ByPartition
            .GetOrCreateValue(partition)
            .Add(new(NameOf(client), ConnectionOf(client), monotonicMs, offset, partition.Log.LogStartOffset));

    /// <summary>
    /// Records a consumer's fetch as the outcome of the lookups on its connection. Some clients fetch on another connection, so the fetch
    /// also completes a lookup of the same client that returned this offset.
    /// </summary>
    public static void OnFetch(Partition partition, in Client client, long offset)
    {
        if (!ByPartition.TryGetValue(partition, out var known) || !known._awaitsFetch)
            return;
        var (connection, awaitsFetch) = (ConnectionOf(client), false);
        lock (known._lookups)
        {
            foreach (ref var lookup in CollectionsMarshal.AsSpan(known._lookups))
            {
                if (lookup.FetchedOffset != NotFetched || lookup.Offset == OutOfRange)
                    continue;
                if (lookup.Connection == connection || (lookup.Offset == offset && lookup.Client == NameOf(client)))
                    lookup = lookup with { FetchedOffset = offset };
                else
                    awaitsFetch = true;
            }

            known._awaitsFetch = awaitsFetch;
        }
    }

    /// <summary>
    /// Returns where a client has started according to a partition's recent lookups; null if that is not known. Several applications may
    /// share a client id and host. The result is therefore the end only if none of them may have started lower.
    /// </summary>
    /// <param name="client">As in <see cref="MemberSample.ClientOf"/>.</param>
    public static ConsumerStart? StartOf(List<ListOffsetsResponse.ResetLookup> lookups, string client, long ageMsMax)
    {
        var own = lookups.FindAll(one =>
            !one.IsJump && one.AgeMs <= ageMsMax + ClockSlackMs && (one.Client == client || one.Client == AnyClient)
        );
        var endOffset = own.Where(one => one.FetchedOffset == one.Offset && one.Offset > one.LogStartOffset).Min(one => (long?)one.Offset);
        if (own.Find(one => one.FetchedOffset != NotFetched && !(one.FetchedOffset >= endOffset)) is { } lower)
            return new(lower.FetchedOffset, IsAtEnd: false);
        return endOffset is { } offset && !own.Exists(one => one.FetchedOffset == NotFetched && one.Offset <= one.LogStartOffset)
            ? new(offset, IsAtEnd: true)
            : null;
    }

    /// <summary>Lists the recent jumps from below the log to its end and, if wanted, all remembered lookups, oldest first.</summary>
    public static List<ListOffsetsResponse.ResetLookup> Of(Partition partition, bool wantsAll, long monotonicMs)
    {
        if (!ByPartition.TryGetValue(partition, out var known))
            return [];
        lock (known._lookups)
        {
            known._jumps.RemoveAll(jump => monotonicMs - jump.AtMs > JumpAgeMsMax);
            var lookups = known
                ._lookups.Concat(known._forgotten is { } forgotten ? [forgotten] : [])
                .Where(lookup => wantsAll && lookup.Offset != OutOfRange);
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
                FetchedOffset = lookup.FetchedOffset,
            };
    }

    private static string NameOf(in Client client) => MemberSample.ClientOf(client.ClientId ?? "", client.Caller.Host);

    /// <summary>Identifies a connection without keeping it alive.</summary>
    private static int ConnectionOf(in Client client) => RuntimeHelpers.GetHashCode(client.Connection);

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
                Forget(count > 1 ? oldest : 0);
            _lookups.Add(lookup);
            _awaitsFetch = true;
        }
    }

    private void Forget(int index)
    {
        var lookup = _lookups[index];
        _lookups.RemoveAt(index);
        var position = lookup.FetchedOffset == NotFetched ? lookup.Offset : lookup.FetchedOffset;
        if (position != OutOfRange && position <= lookup.LogStartOffset && !(_forgotten?.AtMs > lookup.AtMs))
            _forgotten = lookup with { Client = AnyClient, Offset = position, FetchedOffset = NotFetched };
    }

    [StructLayout(LayoutKind.Auto)]
    private readonly record struct Lookup(
        string Client,
        int Connection,
        long AtMs,
        long Offset,
        long LogStartOffset,
        long FetchedOffset = NotFetched
    );
}
