using LogCluster.Amqp;
using LogCluster.Amqp.Connections;
using LogCluster.Amqp.Management;
using LogCluster.Amqp10;
using LogCluster.Core;
using LogCluster.Core.Security;
using LogCluster.DeliveryEngine;
using LogCluster.DeliveryEngine.Queues;
using LogCluster.Metadata.Controllers;
using LogCluster.Metadata.Images;
using LogCluster.Networking;
using LogCluster.Node.Controllers;
using LogCluster.Node.Logging;
using LogCluster.Node.Modules;
using LogCluster.Node.Rpc;
using LogCluster.Node.Settings;
using LogCluster.Protocol;
using LogCluster.Protocol.Rpc;
using LogCluster.QueueService;
using LogCluster.QueueService.Runtime;
using LogCluster.Rules;

namespace LogCluster.Broker.Modules;

/// <summary>The module for declared queues, served through AMQP 0-9-1, AMQP 1.0 and the RabbitMQ management API.</summary>
/// <param name="installation">The definitions to install before the listeners open, so that the first client finds them.</param>
internal sealed class AmqpModule(Installation? installation) : INodeModule
{
    public static ListenerKind Listener { get; } =
        new("amqp.listeners", DefaultPort: 5672, "AMQP clients")
        {
            PortVariable = "RABBITMQ_NODE_PORT",
            Advice = "RabbitMQ clients connect to amqp://{credentials}@{address}",
        };

    public IReadOnlyList<ListenerKind> Listeners { get; } =
    [
        Listener,
        new("amqp.management.listener", DefaultPort: 15672, "management API")
        {
            IsHttp = true,
            Requires = Listener,
            Advice = "The RabbitMQ management API is at http://{address}/api/overview",
        },
    ];

    public void Install(ModuleHost host)
    {
        var queues = host.Parts.Require<ShareGroupPart>().Engine.Services;
        var amqp = host.Parts.Add(new AmqpPart(host, new AmqpBudgets(host.Budgets, queues.Memory), installation));
        queues.DeclarationSource.Register(amqp);
        amqp.Register(host.Services.BrokerCalls);
        host.AddControllerCall(RpcCalls.AlterAmqpCatalog, (controller, request) =>
            controller.AlterAmqpCatalogAsync(request, host.Services.Metadata.Current)
        );
        host.Listen(Listener, AmqpContext.ClientId, amqp.Serve, host.Node.Runtime.Logging.Of(LogArea.Node).LogAmqpListening);
    }
}

/// <summary>
/// Hosts a node's queue service and AMQP protocols. It is built only when this broker has an AMQP listener, or the cluster has an AMQP
/// topology. Thread-safe.
/// </summary>
internal sealed class AmqpPart(ModuleHost host, AmqpBudgets budgets, Installation? installation) : INodePart, IQueueDeclarations
{
    private readonly Lock _lock = new();
    private bool _isRunning;
    private MetadataImage? _image;
    private volatile QueueNode? _built;

    public AmqpBudgets Budgets => budgets;

    private MetadataImage Image => host.Node.Replication.Image;

    /// <inheritdoc cref="QueueNode.Outage"/>
    public string? Outage => _built?.Outage;

    long IQueueDeclarations.Version => _built?.DeclarationsVersion ?? -1;

    bool IQueueDeclarations.IsDeclared(string groupId) => QueueIdOf(groupId) is not null;

    bool IQueueDeclarations.OwnsTopic(string topic) => QueueResources.QueueIdOf(ConfigResource.Topic(topic), Image) is not null;

    QueueDeclaration? IQueueDeclarations.Find(string groupId) => QueueIdOf(groupId) is { } id ? _built?.DeclarationOf(id) : null;

    public void Start(ControllerClient controller)
    {
        lock (_lock)
        {
            _isRunning = true;
            BuildIfUsed();
        }
    }

    /// <summary>Returns the protocol handler for an AMQP listener.</summary>
    public ISessionProtocol Serve() => Require().Serve(new Amqp10Protocol(), new AmqpProtocol());

    /// <inheritdoc cref="AmqpNode.ManageAsync"/>
    public Task<ManagementResponse> ManageAsync(ManagementRequest request) => new AmqpNode(Require()).ManageAsync(request);

    /// <summary>
    /// Throws <see cref="BrokerConfigurationException"/> if RabbitMQ permissions exist, but no authorizer is configured. RabbitMQ settings
    /// enable one implicitly, so removing an environment variable or adding one security setting would otherwise open every queue.
    /// </summary>
    public void CheckMetadata()
    {
        if (
            host.Services.Settings.ListenersOf(AmqpModule.Listener).Any()
            && !host.Node.Config.IsGiven("authorizer.class.name")
            && Image.Acls.Catalog.Entries.Any(entry => entry.Key.Kind == CatalogKind.Permission)
        )
            throw new BrokerConfigurationException(
                "This cluster has RabbitMQ permissions, but these settings enable no authorizer. Restore the previous settings, "
                    + "or set authorizer.class.name; an empty value lets every client access all queues."
            );
    }

    public async Task OnUnfencedAsync(CancellationToken stop)
    {
        if (installation is null)
            return;
        // If this node has replaced the last Kafka node, the controller is about to raise the level that users require.
        await host.Services.Metadata.WaitUntilAsync(image => image.IsFinalizedAt(ReleaseLevel.V011)).WaitAsync(stop);
        await new AmqpNode(Require()).InstallAsync(installation, stop);
    }

    /// <inheritdoc cref="AmqpNode.CompletePasswordAsync"/>
    public Task CompletePasswordAsync(Caller caller, string password) =>
        Image.Credentials.Users.GetValueOrDefault(caller.Principal.Name)?.Values.Any(one => one.RabbitHash is [_, ..]) == true
            ? new AmqpNode(Require()).CompletePasswordAsync(caller, password)
            : Task.CompletedTask;

    /// <summary>
    /// Serves a RabbitMQ management API call from logctl or the console. It never starts the queue service. Only a PUT, or listing the
    /// virtual hosts, creates the topology.
    /// </summary>
    private async Task<RpcResult<HttpReply>> ManageForToolAsync(Caller caller, string method, HttpCall call)
    {
        if (_built is not { } service)
            return new HttpReply();
        var request = new ManagementRequest(caller, method, call.Target)
        {
            ReadBodyAsync = () => Task.FromResult(call.Body),
            IsFromTool = true,
        };
        var isServed = method == "PUT" || request.Path is ["vhosts"] || Image.FindTopic(SystemTopic.AmqpTopology.Name) is not null;
        var response = isServed ? await new AmqpNode(service).ManageAsync(request) : ManagementResponse.Missing;
        return new HttpReply { Status = response.Status, Body = response.Body };
    }

    /// <summary>Registers the handlers of the AMQP calls.</summary>
    public void Register(RpcTable table)
    {
        table.Add(RpcCalls.ReadAmqp, (call, context) => ManageForToolAsync(context.Sender.Caller, "GET", call));
        table.Add(RpcCalls.ChangeAmqp, (call, context) => ManageForToolAsync(context.Sender.Caller, call.Method, call));
        table.Add(RpcCalls.PeekQueue, async (request, context) =>
            _built is { } service ? await service.PeekAsync(request, context) : new PeekQueueResponse { UsesFetch = true }
        );
        table.Add(RpcCalls.SendLinkFrame, request => new() { IsAccepted = _built?.Receive(request.Frame) ?? false });
    }

    public void Apply(MetadataImage image, IReadOnlyCollection<Uuid> touched)
    {
        lock (_lock)
        {
            _image = image;
            _built?.Apply(image, touched);
            BuildIfUsed();
        }
    }

    public void OnLogRecovered() => _built?.OnLogRecovered();

    public Task PrepareDrainAsync() => _built?.PrepareDrainAsync() ?? Task.CompletedTask;

    public Task DrainAsync() => _built?.DrainAsync() ?? Task.CompletedTask;

    public Task AbortWaitsAsync()
    {
        lock (_lock)
            _isRunning = false;
        return _built?.StopAsync() ?? Task.CompletedTask;
    }

    public Task StopAsync() => _built?.WaitUntilStoppedAsync() ?? Task.CompletedTask;

    /// <summary>
    /// Returns the id of the declared queue that uses a group, or null. Without an AMQP topology, the group's settings are ignored.
    /// </summary>
    private string? QueueIdOf(string groupId) =>
        Image is var image && image.FindTopic(SystemTopic.AmqpTopology.Name) is not null
            ? QueueResources.QueueIdOf(new(ConfigResource.GroupType, groupId), image)
            : null;

    /// <summary>Returns the queue service, and builds it on first use.</summary>
    public QueueNode Require()
    {
        lock (_lock)
            return _built ??= Build();
    }

    private void BuildIfUsed()
    {
        if (_isRunning && _image?.FindTopic(SystemTopic.AmqpTopology.Name) is not null)
            _built ??= Build();
    }

    private QueueNode Build()
    {
        // Nothing would stop a service that is built during shutdown.
        ObjectDisposedException.ThrowIf(!_isRunning, this);
        var service = new QueueNode(CreateContext(), host.OpenRouter("amqp-links", RpcCalls.SendLinkFrame.Timeout));
        if (_image is not null)
            service.Apply(_image, [.. _image.Topics.Values.Select(topic => topic.Id)]);
        return service;
    }

    private AmqpContext CreateContext()
    {
        var (node, services, queues) = (host.Node, host.Services, host.Parts.Require<ShareGroupPart>());
        return new(node.Self, node.Runtime, node.Replication, node.Live)
        {
            Loop = node.Runtime.Network.LoopContext,
            Partitions = node.Partitions,
            Queues = queues.Engine,
            Exchanges = host.Parts.Require<ExchangePart>().Led,
            Groups = services.Groups,
            ProducerIds = services.Transactions.ProducerIds,
            Metadata = services.Metadata,
            Authorizer = services.Authorizer,
            Quotas = services.Quotas,
            Traffic = services.Traffic,
            Gate = services.Gate,
            Controller = services.Controller,
            Topics = services.Topics,
            TopologyTopic = services.TopicOf(SystemTopic.AmqpTopology, node.Runtime.Logging.Of(LogArea.Groups).LogAmqpTopicMissing),
            TransactionTopic = services.TransactionTopic,
            Transactions = services.Transactions.Coordinator,
            OffsetsTopic = services.OffsetsTopic,
            ShareStateTopic = queues.StateTopic,
            Writes = services.ProduceOver(host.OpenRouter("amqp-writes")),
            Budgets = budgets,
            Metrics = node.Meter is null ? null : new(node.Meter),
            Failpoints = node.InjectedOr(AmqpFailpoints.None),
        };
    }
}
