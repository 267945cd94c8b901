namespace LogCluster.SchemaRegistry.Log;

/// <summary>
/// Failpoints that inject bugs into the schema registry. The defaults are the production behavior; only tests and the simulator override
/// them, to prove that their checks detect each bug.
/// </summary>
public sealed record RegistryFailpoints
{
    public static readonly RegistryFailpoints None = new();

    /// <summary>Whether a request first refreshes the cache. Otherwise it can miss a schema that another node has confirmed.</summary>
    public bool RefreshesBeforeReading { get; init; } = true;

    /// <summary>Whether the leader reevaluates a change after the log has grown. Otherwise two schemas can get the same id.</summary>
    public bool ReevaluatesOnLatestState { get; init; } = true;

    /// <summary>Whether a change is confirmed only after it is committed. Otherwise it can be invisible, or lost in a failover.</summary>
    public bool WaitsForCommit { get; init; } = true;
}
