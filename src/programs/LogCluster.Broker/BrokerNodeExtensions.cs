using LogCluster.Amqp;
using LogCluster.Amqp.Management;
using LogCluster.Broker.Modules;
using LogCluster.Core.Security;
using LogCluster.Networking;
using LogCluster.Node.Settings;
using LogCluster.QueueService;
using LogCluster.RocketMq;
using LogCluster.Rules;
using LogCluster.SchemaRegistry;

namespace LogCluster.Broker;

/// <summary>Extension methods through which the HTTP servers and the test cluster call a running broker's features. Thread-safe.</summary>
public static class BrokerNodeExtensions
{
    /// <summary>The listener kind of RabbitMQ and JMS clients.</summary>
    public static ListenerKind AmqpListener => AmqpModule.Listener;

    /// <inheritdoc cref="RocketMqModule.Listener"/>
    public static ListenerKind RocketMqListener => RocketMqModule.Listener;

    /// <summary>Returns the AMQP listeners and their bound addresses; empty until startup completes.</summary>
    public static IReadOnlyList<(string Name, PeerAddress Address)> AmqpAddresses(this BrokerNode node) => node.AddressesOf(AmqpListener);

    /// <inheritdoc cref="QueueNode.Outage"/>
    public static string? AmqpOutage(this BrokerNode node) => node.Part<QueueServicePart>().Built?.Outage;

    /// <summary>Serves a call of RabbitMQ's management API.</summary>
    public static Task<ManagementResponse> ManageAmqpAsync(this BrokerNode node, ManagementRequest request) =>
        node.Part<ManagementPart>().ManageAsync(request with { Listeners = node.AmqpAddresses() });

    /// <inheritdoc cref="AmqpNode.ScrapeAsync"/>
    public static Task<string?> ScrapeAmqpAsync(this BrokerNode node, string path, string query) =>
        node.Part<ManagementPart>().ScrapeAsync(path, query);

    /// <inheritdoc cref="ManagementPart.CompletePasswordAsync"/>
    public static Task CompletePasswordAsync(this BrokerNode node, Caller caller, string password) =>
        node.Part<ManagementPart>().CompletePasswordAsync(caller, password);

    /// <summary>Serves a call of the schema registry.</summary>
    public static Task<RegistryReply> CallRegistryAsync(this BrokerNode node, Caller caller, RegistryCall call) =>
        node.Part<SchemaRegistryPart>().ServeAsync(caller, call, isForwarded: false);
}
