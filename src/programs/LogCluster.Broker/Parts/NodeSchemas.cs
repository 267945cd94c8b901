using LogCluster.Core;
using LogCluster.Core.Security;
using LogCluster.Node.Coordination;
using LogCluster.Node.Records;
using LogCluster.Node.Rpc;
using LogCluster.Node.Runtime;
using LogCluster.Protocol;
using LogCluster.Protocol.Rpc;
using LogCluster.Replication.InSync;
using LogCluster.Rules;
using LogCluster.SchemaRegistry;
using LogCluster.SchemaRegistry.Log;

namespace LogCluster.Broker.Parts;

/// <summary>
/// Hosts a node's schema registry. It is built only if it is enabled, or if a topic requires schemas, which an external registry may write.
/// Thread-safe.
/// </summary>
internal sealed class NodeSchemas(PartEnvironment node) : INodePart, ISchemaGuard, IDisposable
{
    private readonly Lock _lock = new();
    private readonly List<LeaderRouter> _routers = [];
    private Func<LeaderRouter, LeaderRouter, RegistryContext> _createContext = null!;
    private volatile RegistryService? _built;
    private bool _isStopped;

    public bool OwnsTopic { get; } = node.Config.SchemaRegistryListener is { Length: > 0 };

    public RegistryService Built => _built ?? Build();

    /// <summary>Supplies the node's services once they exist, and builds the registry if it is enabled.</summary>
    /// <param name="createContext">Creates the registry context from the routers for topic reads and forwarded calls.</param>
    public void Open(Func<LeaderRouter, LeaderRouter, RegistryContext> createContext)
    {
        _createContext = createContext;
        if (OwnsTopic)
            Build();
    }

    public ISchemaCheck CheckFor(string topic, SchemaDemand demand, Caller? producer) => Built.CheckFor(topic, demand, producer);

    public Task<T> RunInTurnAsync<T>(Principal user, Func<T> work) => Built.RunInTurnAsync(user, work);

    public Task<bool> TryRefreshAsync() => Built.TryRefreshAsync();

    /// <summary>Registers the handlers of the registry calls.</summary>
    public void Register(RpcTable table)
    {
        table.Add(RpcCalls.CallRegistry, (call, context) => HandleAsync(context.Sender.Caller, call, isForwarded: false));
        table.Add(RpcCalls.DeleteFromRegistry, (call, context) => HandleAsync(context.Sender.Caller, call, isForwarded: false));
        table.Add(RpcCalls.ForwardToRegistry, (call, _) => HandleAsync(Caller.TryParse(call.OnBehalfOf), call, isForwarded: true));

        async Task<RpcResult<HttpReply>> HandleAsync(Caller? caller, HttpCall call, bool isForwarded)
        {
            if (caller is null)
                return new Fault(ErrorCode.InvalidRequest, "the forwarded request does not name its caller");
            var (status, body) = await ServeAsync(caller, new(call.Method, call.Target, call.Body), isForwarded);
            return new HttpReply { Status = status, Body = body };
        }
    }

    /// <summary>Serves a schema registry call. The reply has status 0 if the registry is disabled.</summary>
    public async Task<RegistryReply> ServeAsync(Caller caller, RegistryCall call, bool isForwarded)
    {
        try
        {
            return OwnsTopic ? await Built.ServeAsync(caller, call, isForwarded) : default;
        }
        catch (Exception e)
        {
            node.Runtime.Failures.Report(FailureDomain.Request, "schema registry", e);
            return RegistryReply.Failure(RegistryError.Internal, "The request failed. See the node's log for details.");
        }
    }

    public Task AbortWaitsAsync()
    {
        Dispose();
        return Task.CompletedTask;
    }

    public void Dispose()
    {
        lock (_lock)
        {
            _isStopped = true;
            _routers.ForEach(router => router.Dispose());
        }
    }

    private RegistryService Build()
    {
        lock (_lock)
        {
            _built ??= new(
                _createContext(
                    OpenRouter("schema-reads", NodeQueues.RequestTimeout),
                    OpenRouter("schema-calls", RpcCalls.ForwardToRegistry.Timeout)
                ) with
                {
                    Failpoints = node.Probe.Registry,
                },
                node.Metrics?.Meter
            );
            if (_isStopped)
                Dispose();
            return _built;
        }
    }

    private LeaderRouter OpenRouter(string name, TimeSpan timeout)
    {
        _routers.Add(new(node.Self, name, timeout, node.Replication, node.Runtime));
        return _routers[^1];
    }
}
