using LogCluster.Amqp.Management;
using LogCluster.Backup;
using LogCluster.Broker.Modules;
using LogCluster.DeliveryEngine;
using LogCluster.Node.Modules;
using LogCluster.Node.Settings;
using LogCluster.RocketMq;
using LogCluster.SchemaRegistry;
using LogCluster.Standby;
using LogCluster.Storage.Objects;
using LogCluster.Tiering;

namespace LogCluster.Broker;

/// <summary>The list of a node's features (docs/internals/runtime.md#modules). Immutable.</summary>
public sealed class NodeModules
{
    internal NodeModules(IReadOnlyList<INodeModule> all) => All = all;

    /// <summary>The default module list: all features, with no RabbitMQ definitions to install.</summary>
    public static NodeModules Default { get; } = Create(installation: null);

    /// <summary>The ports that the features can open.</summary>
    public IReadOnlyList<ListenerKind> Listeners => [.. All.SelectMany(module => module.Listeners)];

    internal IReadOnlyList<INodeModule> All { get; }

    /// <summary>Creates the list of all feature modules. A module may depend on earlier modules, and stops before them.</summary>
    /// <param name="installation">The RabbitMQ definitions and default user that a broker creates at startup; null for none.</param>
    public static NodeModules Create(Installation? installation) =>
        new([
            new ShareGroupModule(),
            new ExchangeModule(),
            new AccessKeyModule(),
            new TopicDeletionModule(),
            new RocketMqModule(),
            new AmqpModule(installation),
            new SchemaRegistryModule(),
            new TieringModule(),
            new BackupModule(),
            new StandbyModule(),
        ]);

    /// <summary>Returns this list with one more module, such as a feature outside the deterministic zone.</summary>
    public NodeModules With(INodeModule module) => new([.. All, module]);

    /// <summary>Installs each module with its own host, and adds the resulting components to <paramref name="parts"/>.</summary>
    internal void Install(PartEnvironment node, NodeServices services, NodeParts parts, Func<BucketAddress, IObjectStore> openStore)
    {
        foreach (var module in All)
        {
            var host = new ModuleHost(node, services, parts, openStore);
            try
            {
                module.Install(host);
            }
            finally
            {
                // Also after a failure, so that the node closes what the module has opened.
                parts.Add(host);
            }
        }
    }
}
