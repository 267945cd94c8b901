using LogCluster.Core.Security;
using LogCluster.Replication.InSync;

namespace LogCluster.Node.Records;

/// <summary>Provides schema validation to the <see cref="ProduceService"/>. Thread-safe.</summary>
public interface ISchemaGuard
{
    /// <summary>Starts the validation of one batch.</summary>
    /// <param name="producer">The caller whose permissions select the usable subjects; null for the cluster itself.</param>
    ISchemaCheck CheckFor(string topic, SchemaDemand demand, Caller? producer);

    /// <summary>Loads all schemas registered before this call. Returns false if they cannot currently be read.</summary>
    Task<bool> TryRefreshAsync();

    /// <summary>Runs expensive work with limited concurrency. Each user runs one work item at a time, and users take turns.</summary>
    Task<T> RunInTurnAsync<T>(Principal user, Func<T> work);
}

/// <summary>Checks one batch against the schemas that the node knows. Not thread-safe.</summary>
public interface ISchemaCheck : IBatchCondition
{
    /// <summary>Whether the check rejected a schema id that refreshed schemas might allow.</summary>
    bool HasMissed { get; }

    /// <summary>
    /// Whether validation has paused to let other work run. Its error is then provisional, and the next call resumes at that record.
    /// </summary>
    bool IsPaused { get; }
}
