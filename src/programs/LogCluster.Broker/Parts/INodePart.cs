using LogCluster.Broker.Metrics;
using LogCluster.Core;
using LogCluster.Metadata.Configuration;
using LogCluster.Metadata.Images;
using LogCluster.Node.Controllers;
using LogCluster.Node.Partitions;
using LogCluster.Node.Replication;
using LogCluster.Node.Runtime;
using LogCluster.Node.Settings;

namespace LogCluster.Broker.Parts;

/// <summary>
/// Something that works on the partitions of a node, such as a coordinator. <see cref="NodeReplicas"/> has the list of all parts, and calls
/// these methods in the order in which they stand here.
/// </summary>
internal interface INodePart
{
    /// <summary>The partitions have applied a new image. Called by the metadata loader, also before the start.</summary>
    /// <param name="touched">The topics that changed since the last image.</param>
    void Apply(MetadataImage image, IReadOnlyCollection<Uuid> touched) { }

    /// <summary>The broker is registered.</summary>
    void Start(ControllerClient controller) { }

    /// <summary>A log was created that could not be created before.</summary>
    void OnLogRecovered() { }

    /// <summary>A clean stop begins, and the node still leads. Completes work that should not wait for the next start.</summary>
    Task DrainAsync() => Task.CompletedTask;

    /// <summary>Ends everything that a request may wait for.</summary>
    Task AbortWaitsAsync() => Task.CompletedTask;

    /// <summary>Stops the part, which then writes to no log. No request is in progress.</summary>
    Task StopAsync() => Task.CompletedTask;
}

/// <summary>The things of a node that exist before its parts.</summary>
/// <param name="Metrics">Null on a node that measures nothing.</param>
internal sealed record PartEnvironment(
    NodeId Self,
    NodeConfig Config,
    LiveConfig Live,
    NodeRuntime Runtime,
    PartitionTable Partitions,
    NodeReplication Replication,
    NodeProbe Probe,
    BrokerMetrics? Metrics
);
