using LogCluster.Protocol;

namespace LogCluster.Messaging.Queues;

/// <summary>The verdict of a member on some offsets: one type for all of them, or one for each.</summary>
public sealed record Acknowledgement(long First, long Last, List<sbyte> Types)
{
    /// <summary>Far more than a member can hold.</summary>
    private const int OffsetsMax = 1 << 16;

    public AcknowledgeType TypeOf(long offset) => (AcknowledgeType)Types[Types.Count == 1 ? 0 : (int)(offset - First)];

    /// <summary>The ranges must ascend without an overlap.</summary>
    public static bool AreValid(IReadOnlyList<Acknowledgement> all, bool mayRenew)
    {
        var (previous, room, highest) = (-1L, (long)OffsetsMax, mayRenew ? AcknowledgeType.Renew : AcknowledgeType.Reject);
        foreach (var (first, last, types) in all)
        {
            if (first <= previous || last < first || last - first >= room || (types.Count != 1 && types.Count != last - first + 1))
                return false;
            if (types.Exists(type => type < 0 || type > (sbyte)highest))
                return false;
            (previous, room) = (last, room - (last - first + 1));
        }
        return true;
    }
}
