using LogCluster.Core;
using LogCluster.Core.Buffers;
using LogCluster.Core.Security;
using LogCluster.Metadata.Configuration;
using LogCluster.Node.Controllers;
using LogCluster.Node.Modules;
using LogCluster.Node.Records;
using LogCluster.Node.Rpc;
using LogCluster.Node.Runtime;
using LogCluster.Node.Settings;
using LogCluster.Protocol;
using LogCluster.Protocol.Rpc;
using LogCluster.Replication.InSync;
using LogCluster.Rules;

namespace LogCluster.SchemaRegistry;

/// <summary>The module for the schema registry and for schema validation of produced records.</summary>
public sealed class SchemaRegistryModule : INodeModule
{
    public IReadOnlyList<ListenerKind> Listeners { get; } =
    [
        new(RegistryCall.ListenerKey, DefaultPort: 8081, "schema registry")
        {
            IsHttp = true,
            IsClusterWide = true,
            Advice = "The schema registry is at http://{address}",
        },
    ];

    public BrokerIdentity Advertise(BrokerIdentity identity, NodeConfig config) => identity with { RunsSchemaRegistry = IsEnabled(config) };

    public void Install(ModuleHost host)
    {
        var memory = host.Budgets.Add(new("schemas", host.Budgets.HeapBytes / 8), hasPriority: true);
        var isEnabled = IsEnabled(host.Node.Config);
        Lazy<RegistryService> registry = isEnabled ? new(Build(host, memory)) : new(() => Build(host, memory));
        var schemas = host.Parts.Add(new SchemaRegistryPart(host.Node, registry, isEnabled));
        schemas.Register(host.Services.BrokerCalls);
        host.Services.SchemaGuard.Register(schemas);
    }

    private static bool IsEnabled(NodeConfig config) => config.SchemaRegistryListener is { Length: > 0 };

    private static RegistryService Build(ModuleHost host, MemoryBudget memory) => new(new(host, memory));
}

/// <summary>
/// Hosts a node's schema registry. It is built only if it is enabled, or if a topic requires schemas, which an external registry may write.
/// Thread-safe.
/// </summary>
public sealed class SchemaRegistryPart(PartEnvironment node, Lazy<RegistryService> registry, bool isEnabled) : INodePart, ISchemaGuard
{
    public RegistryService Built => registry.Value;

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
            return isEnabled ? await Built.ServeAsync(caller, call, isForwarded) : default;
        }
        catch (Exception e)
        {
            node.Runtime.Failures.Report(FailureDomain.Request, "schema registry", e);
            return RegistryReply.Failure(RegistryError.Internal, "The request failed. See the node's log for details.");
        }
    }
}
