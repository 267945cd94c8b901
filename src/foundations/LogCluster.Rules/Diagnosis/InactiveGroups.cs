namespace LogCluster.Rules.Diagnosis;

/// <summary>
/// Orders the groups without members for lists of a limited length. Abandoned groups lose records too, and may outnumber the groups that
/// matter. No broker can tell them apart for certain, so the order prevents any one kind of group from filling a list. Pure.
/// </summary>
public static class InactiveGroups
{
    /// <summary>
    /// Ranks the groups that have lost records, starting at 1. The topics take turns, because abandoned groups gather on a few of them.
    /// Within a topic, a group counts as recent for as long again as it was in use, so a periodic job precedes newer single-use groups.
    /// </summary>
    public static Dictionary<string, int> RankLosses(IEnumerable<InactiveLoss> losses) =>
        losses
            .OrderByDescending(loss => loss.UsedAtMs + Math.Max(0, loss.UsedAtMs - loss.FirstReadAtMs ?? 0))
            .ThenBy(loss => loss.Group, StringComparer.Ordinal)
            .GroupBy(loss => loss.Topic, StringComparer.Ordinal)
            .SelectMany(ofTopic => ofTopic.Index())
            .OrderBy(turn => turn.Index)
            .Select((turn, index) => (turn.Item.Group, index + 1))
            .ToDictionary(StringComparer.Ordinal);

    /// <summary>Alternates between the highest-ranked losses and the most recently used groups, which may be about to have one.</summary>
    /// <param name="lossRankOf">The result of <see cref="RankLosses"/> on the group's coordinator; 0 for a group without a loss.</param>
    public static List<T> Order<T>(IEnumerable<T> groups, Func<T, long> usedAtMsOf, Func<T, int> lossRankOf) =>
        [
            .. groups
                .OrderByDescending(usedAtMsOf)
                .Index()
                .OrderBy(one => lossRankOf(one.Item) is > 0 and var rank ? Math.Min(rank, one.Index + 1) : one.Index + 1)
                .Select(one => one.Item),
        ];
}

/// <summary>A group without members that has lost records.</summary>
/// <param name="Topic">The topic of its worst partition.</param>
/// <param name="FirstReadAtMs">When the group first read a topic; null if that is unknown.</param>
public sealed record InactiveLoss(string Group, string Topic, long? FirstReadAtMs, long UsedAtMs);
