using LogCluster.Protocol;

namespace LogCluster.DeliveryEngine.Queues;

/// <summary>
/// A share group member's acknowledgement (accept, release or reject) of an offset range. <c>Types</c> has one entry for the range, or one
/// per offset.
/// </summary>
public sealed record Acknowledgement(long First, long Last, List<sbyte> Types)
{
    /// <summary>The maximum number of offsets in one request, which bounds its work. A member can hold far fewer.</summary>
    private const int OffsetsMax = 1 << 16;

    public static Acknowledgement From(Shared.AcknowledgementBatch batch) =>
        new(batch.FirstOffset, batch.LastOffset, batch.AcknowledgeTypes);

    public AcknowledgeType TypeOf(long offset) => (AcknowledgeType)Types[Types.Count == 1 ? 0 : (int)(offset - First)];

    /// <summary>
    /// Returns whether a client's acknowledgements for one partition are valid. The ranges must be ascending and must not overlap.
    /// </summary>
    public static bool AreValid(IReadOnlyList<Acknowledgement> all, bool mayRenew)
    {
        var previous = -1L;
        long room = OffsetsMax;
        var highest = mayRenew ? AcknowledgeType.Renew : AcknowledgeType.Reject;
        foreach (var (first, last, types) in all)
        {
            if (first <= previous || last < first || last - first >= room || (types.Count != 1 && types.Count != last - first + 1))
                return false;
            if (types.Exists(type => type < 0 || type > (sbyte)highest))
                return false;
            previous = last;
            room -= last - first + 1;
        }
        return true;
    }
}
