namespace LogCluster.Standby.Runtime;

/// <summary>Failpoints that inject bugs into a standby. Only tests change them, to prove that the checks detect the bugs.</summary>
public sealed record StandbyFailpoints
{
    public static readonly StandbyFailpoints None = new();

    /// <summary>Whether a log is compared with its source before a fetch. Otherwise it mixes two histories after a data loss.</summary>
    public bool ChecksDivergence { get; init; } = true;

    /// <summary>The distance of a copy's leader epoch from its source's. With 0 or 1,000,000, both clusters may write one epoch.</summary>
    public int EpochJump { get; init; } = LeaderEpochJump.Distance;

    /// <summary>Whether the standby leaves the source's producer id range. Otherwise new records count as duplicates.</summary>
    public bool SkipsProducerIds { get; init; } = true;

    /// <summary>Whether a promotion truncates the commits after the sync point. Otherwise it splits transactions.</summary>
    public bool TruncatesLaterCommits { get; init; } = true;

    /// <summary>Whether a switchover fences the source before the final sync point. Otherwise it loses acknowledged records.</summary>
    public bool FencesFirst { get; init; } = true;

    /// <summary>Whether a promotion removes stale offsets, definitions and permissions. Otherwise consumers skip records.</summary>
    public bool RemovesStaleState { get; init; } = true;

    /// <summary>Whether a source sends credentials only over TLS or loopback. The simulator has neither.</summary>
    public bool RequiresTls { get; init; } = true;
}
