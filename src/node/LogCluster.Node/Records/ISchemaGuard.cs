using LogCluster.Core.Security;
using LogCluster.Replication.InSync;

namespace LogCluster.Node.Records;

/// <summary>The schemas of the cluster, as the <see cref="ProduceService"/> needs them. Thread-safe.</summary>
public interface ISchemaGuard
{
    ISchemaCheck CheckFor(string topic, SchemaDemand demand);

    /// <summary>Reads all schemas that were registered before this call. False if that is not possible now.</summary>
    Task<bool> TryRefreshAsync();

    /// <summary>
    /// Runs costly work, of which a node does only a little at once. A user has one piece at a time, and users take turns.
    /// </summary>
    Task<T> RunInTurnAsync<T>(Principal user, Func<T> work);
}

/// <summary>Checks one batch against the schemas that the node knows. Used once.</summary>
public interface ISchemaCheck : IBatchCondition
{
    /// <summary>It has refused an id, which newer schemas may allow.</summary>
    bool HasMissed { get; }
}
