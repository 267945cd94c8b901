namespace LogCluster.Backup.Format;

/// <summary>
/// Selects the restore points to retain: all of the last day, then one per hour for a week, then one per day, and the pinned ones. Ages are
/// in steady time, which excludes clock jumps and outages. Pure.
/// </summary>
/// <param name="Newest">The coordinator's latest restore point. It and all later ones are always retained.</param>
/// <param name="SteadyMs">The current steady time.</param>
/// <param name="DayMs">The length of a day, which tests shorten.</param>
public sealed record PointRetention(StoredPoint Newest, long SteadyMs, long KeepMs, long DayMs = TimeSpan.MillisecondsPerDay)
{
    private const int HourlyDays = 7;

    /// <summary>Returns the restore points to retain, in write order.</summary>
    /// <param name="inUse">The times of the restore points that restores are reading.</param>
    public List<RestorePointName> Retain(List<RestorePointName> names, IEnumerable<long> inUse)
    {
        var point = Newest.Point;
        // The last complete copy of a topic never expires.
        HashSet<long> needed = [.. inUse, point.CompleteMs, .. point.Topics.Select(topic => topic.TimeMs)];
        // The last copy of a lagging topic may be much older than its deletion or truncation.
        needed.UnionWith(point.Deleted.Where(item => IsRecent(item.LostAtMs)).Select(item => item.TimeMs));
        needed.UnionWith(point.Losses.Where(loss => IsRecent(loss.LostAtMs)).Select(loss => loss.TimeMs));
        HashSet<long> pinned = [.. point.PinnedTimes];
        var (oldest, firstRecent) = (FindLastOlder(names, KeepMs), FindLastOlder(names, DayMs));
        return
        [
            .. names.Where((name, index) => needed.Contains(name.TimeMs) || index == oldest || (index > oldest && !IsThinned(name, index))),
        ];

        bool IsThinned(RestorePointName name, int index)
        {
            if (
                index >= firstRecent
                || point.PinnedFromEpoch == 0
                || name.Round.Epoch < point.PinnedFromEpoch
                || pinned.Contains(name.TimeMs)
            )
                return false;
            var periodMs = SteadyMs - SteadyMsOf(name) > HourlyDays * DayMs ? DayMs : DayMs / TimeSpan.HoursPerDay;
            return SteadyMsOf(name) / periodMs == SteadyMsOf(names[index - 1]) / periodMs;
        }
    }

    /// <summary>Returns the deleted topics and queues whose last copies have not expired.</summary>
    public List<RestorePoint.DeletedItem> FindRestorable() =>
        Newest.Point.Deleted.FindAll(item =>
            IsRecent(item.LostAtMs) || (item.TimeMs <= Newest.Point.TimeMs && Newest.Point.TimeMs - item.TimeMs < KeepMs)
        );

    /// <summary>Returns the round from which all objects are retained, because a delayed restore point may still reference them.</summary>
    public RoundId FindHorizon(List<RestorePointName> names) => names[FindLastOlder(names, Math.Min(KeepMs, DayMs))].Round;

    /// <summary>
    /// Returns the index of the last restore point in the leading sequence that is at least <c>ageMs</c> old; 0 if there is none.
    /// </summary>
    private int FindLastOlder(List<RestorePointName> names, long ageMs) =>
        Math.Max(0, names.TakeWhile(name => SteadyMs - SteadyMsOf(name) >= ageMs && !Newest.Name.Round.IsBefore(name.Round)).Count() - 1);

    /// <summary>Returns whether a steady time is within the retention period; false for 0, which means unknown.</summary>
    private bool IsRecent(long steadyMs) => steadyMs != 0 && SteadyMs - steadyMs < KeepMs;

    private long SteadyMsOf(RestorePointName name) =>
        name.TimeMs - (Newest.Point.ClockSteps.FindLast(step => !name.Round.IsBefore(new(step.Epoch, step.Number)))?.SkewMs ?? 0);
}
