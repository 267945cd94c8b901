using System.Diagnostics.Metrics;
using LogCluster.Core;
using LogCluster.Metadata.Configuration;
using LogCluster.Metadata.Images;
using LogCluster.Node.Controllers;
using LogCluster.Node.Partitions;
using LogCluster.Node.Replication;
using LogCluster.Node.Runtime;
using LogCluster.Node.Settings;
using LogCluster.Replication;

namespace LogCluster.Node.Modules;

/// <summary>
/// The lifecycle of a node component that works on partitions, such as a coordinator. <c>NodeReplicas</c> owns all components, and
/// calls these methods in the order of their declaration. After a failed startup, it also stops components that never started.
/// </summary>
public interface INodePart
{
    /// <summary>
    /// Applies a new metadata image, after the partitions have applied it. Called by the metadata loader, even before <c>Start</c>.
    /// </summary>
    /// <param name="touched">The topics that changed since the last image.</param>
    void Apply(MetadataImage image, IReadOnlyCollection<Uuid> touched) { }

    /// <summary>
    /// Validates the broker's settings against the cluster metadata. Throws <see cref="BrokerConfigurationException"/> if the broker must
    /// not start.
    /// </summary>
    void CheckMetadata() { }

    /// <summary>Starts the component once the broker is registered.</summary>
    void Start(ControllerClient controller) { }

    /// <summary>Completes the startup once the broker is unfenced. The listeners of the component's module open afterwards.</summary>
    Task OnUnfencedAsync(CancellationToken stop) => Task.CompletedTask;

    /// <summary>Called when a log has been created after an earlier attempt failed.</summary>
    void OnLogRecovered() { }

    /// <summary>Finishes work that depends on other components. Called before any component is drained.</summary>
    Task PrepareDrainAsync() => Task.CompletedTask;

    /// <summary>
    /// Finishes work that should not wait for a restart. Called at the start of a clean shutdown, while the node still leads its
    /// partitions.
    /// </summary>
    Task DrainAsync() => Task.CompletedTask;

    /// <summary>Aborts all operations that requests may be waiting for.</summary>
    Task AbortWaitsAsync() => Task.CompletedTask;

    /// <summary>Stops the component after all requests have ended. It then writes to no log.</summary>
    Task StopAsync() => Task.CompletedTask;
}

/// <summary>The shared dependencies that each node component receives.</summary>
/// <param name="Meter">The node's meter; null if metrics are disabled.</param>
public sealed record PartEnvironment(
    NodeId Self,
    NodeConfig Config,
    LiveConfig Live,
    NodeRuntime Runtime,
    PartitionTable Partitions,
    NodeReplication Replication,
    Meter? Meter,
    ExtensionPoint<IRecordRules> RecordRules
)
{
    /// <summary>The failpoints and safety rules that tests have substituted, at most one of each type.</summary>
    public IReadOnlyList<object> Injected { private get; init; } = [];

    /// <summary>Wraps the log that a coordinator writes to. Only tests change it.</summary>
    public Func<IReplicatedLog, IReplicatedLog> CoordinatorLog { get; init; } = log => log;

    /// <summary>Returns the failpoints or safety rules that a test has injected, or else the production value.</summary>
    public T InjectedOr<T>(T production) => Injected.OfType<T>().FirstOrDefault(production);
}
