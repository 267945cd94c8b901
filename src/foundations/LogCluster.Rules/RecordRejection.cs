namespace LogCluster.Rules;

/// <summary>When and why a partition leader rejected a client's record.</summary>
/// <param name="TimeMs">In milliseconds since 1970.</param>
public sealed record RecordRejection(long TimeMs, string Reason);
