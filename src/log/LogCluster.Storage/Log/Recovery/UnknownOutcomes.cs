namespace LogCluster.Storage;

/// <summary>
/// The offsets of transactions that may have been committed or aborted: a corrupt batch may have been their marker, and no intact
/// transaction index lists the aborts. The log neither serves these offsets with read_committed nor compacts, until it is copied from
/// another replica or repaired offline.
/// </summary>
/// <param name="FirstOffset">The first offset of the oldest transaction that was open at a corrupt batch.</param>
/// <param name="DamagedOffset">The offset of the last such batch.</param>
public sealed record UnknownOutcomes(long FirstOffset, long DamagedOffset);
