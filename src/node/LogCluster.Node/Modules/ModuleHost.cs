using LogCluster.Networking;
using LogCluster.Node.Controllers;
using LogCluster.Node.Coordination;
using LogCluster.Node.Runtime;
using LogCluster.Node.Settings;
using LogCluster.Protocol;
using LogCluster.Protocol.Rpc;
using LogCluster.Storage.Objects;

namespace LogCluster.Node.Modules;

/// <summary>
/// Gives one module access to the node's services, and owns that module's listeners and connections. It starts after the module's
/// components and stops before them, so that they outlive its listeners and connections. <see cref="Own"/> and <see cref="OpenRouter"/> are
/// thread-safe; register everything else during <see cref="INodeModule.Install"/>.
/// </summary>
public sealed class ModuleHost(PartEnvironment node, NodeServices services, NodeParts parts, Func<BucketAddress, IObjectStore> openStore)
    : INodePart,
        IDisposable
{
    /// <summary>
    /// The inter-broker request timeout. It exceeds the remote broker's replication timeout, so that the caller receives the actual result.
    /// </summary>
    private static readonly TimeSpan RequestTimeout = TimeSpan.FromSeconds(6);

    private readonly Lock _lock = new();
    private readonly CancellationTokenSource _stop = new();
    private readonly List<IDisposable> _owned = [];
    private readonly List<(ListenerKind Kind, string ClientId, Func<ISessionProtocol> Serve, Action<string>? Log)> _protocols = [];
    private volatile (ListenerKind Kind, string Name, PeerAddress Address)[] _bound = [];

    public PartEnvironment Node => node;

    public NodeServices Services => services;

    /// <summary>The node's parts. A module adds its own, and may require those of earlier modules.</summary>
    public NodeParts Parts => parts;

    /// <summary>The node's memory pools, to which a module adds its own.</summary>
    public NodeBudgets Budgets => node.Runtime.Budgets;

    /// <summary>Cancelled when the module must stop.</summary>
    public CancellationToken Stopping => _stop.Token;

    /// <summary>Serves a protocol on each configured listener of a kind, once the broker is unfenced.</summary>
    /// <param name="clientId">The client id for the quotas of all clients of this protocol.</param>
    /// <param name="serve">Creates the protocol. It is never called on a node without such a listener.</param>
    /// <param name="log">Receives each bound address as NAME://host:port.</param>
    public void Listen(ListenerKind kind, string clientId, Func<ISessionProtocol> serve, Action<string>? log = null) =>
        _protocols.Add((kind, clientId, serve, log));

    /// <summary>Returns the module's open listeners of a kind, with their bound addresses. Thread-safe.</summary>
    public IReadOnlyList<(string Name, PeerAddress Address)> AddressesOf(ListenerKind kind) =>
        [.. _bound.Where(listener => listener.Kind == kind).Select(listener => (listener.Name, listener.Address))];

    /// <summary>Serves an internal call on the controller listeners, and converts controller faults to error codes.</summary>
    public void AddControllerCall<TRequest, TResponse>(
        RpcCall<TRequest, TResponse> call,
        Func<ControllerClient, TRequest, Task<RpcResult<TResponse>>> handle
    )
        where TRequest : class, IMessage<TRequest>
        where TResponse : class, IMessage<TResponse>
    {
        services.ControllerCalls.Add(call, (request, _) => HandleAsync(request));

        async Task<RpcResult<TResponse>> HandleAsync(TRequest request)
        {
            try
            {
                return await handle(services.LocalController, request);
            }
            catch (Exception e) when (e.IsControllerFault())
            {
                return ControllerFaults.Of(e);
            }
        }
    }

    /// <summary>Opens an object store, which the caller disposes.</summary>
    public IObjectStore OpenStore(BucketAddress address) => openStore(address);

    /// <summary>Creates connections to the other brokers, which close when the module stops.</summary>
    /// <param name="purpose">The prefix of the client id.</param>
    public LeaderRouter OpenRouter(string purpose, TimeSpan? timeout = null) =>
        Own(new LeaderRouter(node.Self, purpose, timeout ?? RequestTimeout, node.Replication, node.Runtime));

    /// <summary>Disposes a resource when the module stops, or immediately if it has stopped. Returns the resource.</summary>
    public T Own<T>(T resource)
        where T : IDisposable
    {
        lock (_lock)
        {
            if (_stop.IsCancellationRequested)
                resource.Dispose();
            else
                _owned.Add(resource);
            return resource;
        }
    }

    Task INodePart.OnUnfencedAsync(CancellationToken stop)
    {
        foreach (var (kind, clientId, serve, log) in _protocols)
        {
            foreach (var (name, configured) in services.Settings.ListenersOf(kind))
            {
                var address = services.Listeners.Listen(name, configured, serve(), clientId);
                _bound = [.. _bound, (kind, name, address)];
                log?.Invoke($"{name}://{address}");
            }
        }

        return Task.CompletedTask;
    }

    Task INodePart.AbortWaitsAsync()
    {
        Dispose();
        return Task.CompletedTask;
    }

    public void Dispose()
    {
        _stop.Cancel();
        IDisposable[] owned;
        lock (_lock)
        {
            owned = [.. _owned];
            _owned.Clear();
        }

        Array.ForEach(owned, resource => resource.Dispose());
    }
}
