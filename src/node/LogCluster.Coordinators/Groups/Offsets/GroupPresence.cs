using System.Runtime.InteropServices;

namespace LogCluster.Coordinators.Groups.Offsets;

/// <summary>
/// When a group had members, in wall-clock time. It is derived from the timestamps of the group's records, so compaction may make the
/// times later. Immutable.
/// </summary>
/// <param name="JoinedAtMs">When the first member joined; <see cref="long.MaxValue"/> if none has.</param>
/// <param name="StoppedAtMs">When the group last became empty; 0 if never.</param>
/// <param name="ResumedAtMs">When the group last got its first member; 0 while it is empty.</param>
[StructLayout(LayoutKind.Auto)]
internal readonly record struct GroupPresence(long JoinedAtMs, long StoppedAtMs, long ResumedAtMs)
{
    /// <summary>
    /// The running time within which a group finds a new topic that its subscription matches. Clients refresh their metadata every five
    /// minutes by default. A later subscription is a change of the application, for which its reset policy applies.
    /// </summary>
    private const long DiscoveryMs = 3_600_000;

    public static GroupPresence None => new(long.MaxValue, 0, 0);

    /// <summary>Returns the presence after a record of the group.</summary>
    public GroupPresence After(bool isEmpty, long timestampMs) =>
        (isEmpty, IsRunning: ResumedAtMs > 0) switch
        {
            (false, false) => new(Math.Min(JoinedAtMs, timestampMs), StoppedAtMs, timestampMs),
            (true, var isRunning) when isRunning || StoppedAtMs == 0 => new(JoinedAtMs, timestampMs, 0),
            _ => this,
        };

    /// <summary>Returns whether the running group has had no earlier opportunity to subscribe to a topic with this creation time.</summary>
    public bool HasJustDiscovered(long createdAtMs, long wallClockMs) =>
        Math.Abs(wallClockMs - createdAtMs) < DiscoveryMs
        || (StoppedAtMs > 0 && createdAtMs > StoppedAtMs - DiscoveryMs && wallClockMs - ResumedAtMs < DiscoveryMs);
}
