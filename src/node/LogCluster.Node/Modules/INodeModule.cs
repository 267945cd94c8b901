using LogCluster.Metadata.Configuration;
using LogCluster.Node.Controllers;
using LogCluster.Node.Runtime;
using LogCluster.Node.Settings;

namespace LogCluster.Node.Modules;

/// <summary>
/// Wires one feature into a node (docs/internals/runtime.md#modules). A module is immutable, and several nodes may share it; its running
/// state belongs to the parts that it installs. A node calls the methods in the order of their declaration.
/// </summary>
public interface INodeModule
{
    /// <summary>The ports that the feature can open.</summary>
    IReadOnlyList<ListenerKind> Listeners => [];

    /// <summary>Validates the settings before the node opens its log directories, and throws if they must not be opened.</summary>
    void CheckStorage(NodeRuntime runtime, NodeSettings settings, NodeConfig config) { }

    /// <summary>
    /// Returns the broker's registration data, extended with the information that other nodes require about this feature.
    /// </summary>
    BrokerIdentity Advertise(BrokerIdentity identity, NodeConfig config) => identity;

    /// <summary>
    /// Adds the feature's memory pools, parts, RPC handlers and listeners. It runs on every node, after the services exist and before the
    /// first metadata image. It must be cheap: build expensive services on first use.
    /// </summary>
    void Install(ModuleHost host);
}
