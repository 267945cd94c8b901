using LogCluster.Coordinators.ShareStates;
using LogCluster.Protocol;

namespace LogCluster.DeliveryEngine.Queues;

/// <summary>
/// Encodes and decodes the locks of a key-ordered queue, so that the next leader does not assign locked keys to other members.
/// </summary>
internal static class StoredLocks
{
    /// <summary>The placeholder for an unknown lock holder. No member has this id, so its locks remain until they expire.</summary>
    public const string UnknownMember = "";

    /// <summary>The longest member id that is stored, which limits the state size. Clients use ids of 22 characters.</summary>
    private const int MemberIdLengthMax = 64;

    /// <summary>Joins the locks of each member into ranges.</summary>
    public static List<QueueNotes.StoredLock> From(IEnumerable<KeyValuePair<long, string>> holders) =>
        [
            .. holders
                .GroupBy(
                    held => held.Value.Length > MemberIdLengthMax ? UnknownMember : held.Value,
                    held => held.Key,
                    StringComparer.Ordinal
                )
                .Select(offsets => new QueueNotes.StoredLock { MemberId = offsets.Key, Ranges = RangesOf(offsets) }),
        ];

    /// <summary>
    /// Maps each locked offset to its member. Kafka coordinators do not store the lock list; without it, every delivered record counts as
    /// locked.
    /// </summary>
    public static Dictionary<long, string> HoldersOf(ShareState state)
    {
        var ranges = state.Notes is { ListsLocks: true } notes
            ? notes.Locks.SelectMany(held => held.Ranges, (held, range) => (held.MemberId, range.First, Count: (long)range.Count))
            : state
                .Ranges.Where(range => range.State == DeliveryState.Available)
                .Select(range => (UnknownMember, range.First, range.Count));
        var holders = new Dictionary<long, string>();
        foreach (var (memberId, first, count) in ranges)
        {
            for (var offset = first; offset < first + count && holders.Count < DeliveryWindow.OpenRecordsMax; offset++)
                holders[offset] = memberId;
        }
        return holders;
    }

    private static List<QueueNotes.LockedRange> RangesOf(IEnumerable<long> offsets)
    {
        var ranges = new List<QueueNotes.LockedRange>();
        foreach (var offset in offsets.Order())
        {
            if (ranges is [.., var last] && last.First + last.Count == offset)
                last.Count++;
            else
                ranges.Add(new() { First = offset, Count = 1 });
        }
        return ranges;
    }
}
