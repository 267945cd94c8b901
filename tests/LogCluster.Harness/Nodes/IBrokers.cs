namespace LogCluster.Harness.Nodes;

/// <summary>The nodes that a test uses: one, or several.</summary>
public interface IBrokers : IAsyncDisposable
{
    string Bootstrap { get; }

    /// <summary>The replication factor of new topics: the number of nodes.</summary>
    short ReplicationFactor { get; }

    /// <summary>
    /// Stops every node with SIGTERM or SIGKILL, and restarts it. With several nodes it restarts the next one when all replicas are in
    /// sync.
    /// </summary>
    Task RestartAsync(bool killed);
}
