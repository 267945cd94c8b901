using LogCluster.Core;
using LogCluster.DeliveryEngine;
using LogCluster.Metadata.Controllers;
using LogCluster.Metadata.Images;
using LogCluster.Node.Controllers;
using LogCluster.Node.Modules;
using LogCluster.Protocol;
using LogCluster.Protocol.Rpc;
using LogCluster.QueueService.Runtime;

namespace LogCluster.QueueService;

/// <summary>
/// Hosts a node's queue service, which is built only when this broker serves AMQP, or the cluster has an AMQP topology. Thread-safe.
/// </summary>
public sealed class QueueServicePart : INodePart
{
    private readonly ModuleHost _host;
    private readonly Lock _lock = new();
    private bool _isRunning;
    private MetadataImage? _image;
    private volatile QueueNode? _built;

    /// <summary>Adds the memory pools and the RPC handlers of the queue service to a node.</summary>
    public QueueServicePart(ModuleHost host)
    {
        _host = host;
        var queues = host.Parts.Require<ShareGroupPart>().Engine.Services;
        Budgets = new(host.Budgets, queues.Memory);
        queues.DeclarationSource.Register(new DeclarationSource(host.Node, () => _built));
        var calls = host.Services.BrokerCalls;
        calls.Add(RpcCalls.PeekQueue, async (request, context) =>
            _built is { } service ? await service.PeekAsync(request, context) : new PeekQueueResponse { UsesFetch = true }
        );
        calls.Add(RpcCalls.SendLinkFrame, request => new() { IsAccepted = _built?.Receive(request.Frame) ?? false });
    }

    public AmqpBudgets Budgets { get; }

    /// <summary>The queue service; null until it is used.</summary>
    public QueueNode? Built => _built;

    /// <summary>Returns the queue service, and builds it on first use.</summary>
    public QueueNode Require()
    {
        lock (_lock)
            return _built ??= Build();
    }

    public void Start(ControllerClient controller)
    {
        lock (_lock)
        {
            _isRunning = true;
            BuildIfUsed();
        }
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

    private void BuildIfUsed()
    {
        if (_isRunning && _image?.FindTopic(SystemTopic.AmqpTopology.Name) is not null)
            _built ??= Build();
    }

    private QueueNode Build()
    {
        // Nothing would stop a service that is built during shutdown.
        ObjectDisposedException.ThrowIf(!_isRunning, this);
        var service = new QueueNode(new(_host, Budgets), _host.OpenRouter("amqp-links", RpcCalls.SendLinkFrame.Timeout));
        if (_image is not null)
            service.Apply(_image, [.. _image.Topics.Values.Select(topic => topic.Id)]);
        return service;
    }
}
