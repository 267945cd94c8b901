using LogCluster.Protocol;

namespace LogCluster.DeliveryEngine.Queues;

/// <summary>Says whether a member accepts, releases or rejects a range of offsets: one type for all of them, or one for each.</summary>
public sealed record Acknowledgement(long First, long Last, List<sbyte> Types)
{
    /// <summary>The maximum number of offsets in one request, which bounds its work. A member can hold far fewer.</summary>
    private const int OffsetsMax = 1 << 16;

    public static Acknowledgement From(Shared.AcknowledgementBatch batch) =>
        new(batch.FirstOffset, batch.LastOffset, batch.AcknowledgeTypes);

    public AcknowledgeType TypeOf(long offset) => (AcknowledgeType)Types[Types.Count == 1 ? 0 : (int)(offset - First)];

    /// <summary>Checks the acknowledgements of a client for one partition. The ranges must ascend without an overlap.</summary>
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
