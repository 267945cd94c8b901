using LogCluster.Backup.Runtime;
using LogCluster.Node.Controllers;
using LogCluster.Node.Modules;
using LogCluster.Node.Rpc;

namespace LogCluster.Backup;

/// <summary>The module that adds continuous backup and restore to a node.</summary>
public sealed class BackupModule : INodeModule
{
    public void Install(ModuleHost host)
    {
        var services = host.Services;
        var memory = host.Budgets.Add(new("backup", host.Budgets.HeapBytes / 16));
        var service = new Lazy<BackupService>(() => new(new BackupContext(host, memory)));
        var backup = host.Parts.Add(new BackupPart(host.Node, service, services.BrokerCalls, host.Stopping));
        backup.Handlers.Register();
        host.AddControllerCall(RpcCalls.RestoreMetadata, (controller, request) =>
            controller.RestoreMetadataAsync(request, services.Metadata.Current)
        );
    }
}

/// <summary>
/// Hosts a broker's backup and restore service. The service is built on first use, and runs no loop until backups are enabled. Thread-safe.
/// Shutdown cancels transfers without waiting for them, because they cannot append to closed partitions.
/// </summary>
internal sealed class BackupPart(PartEnvironment node, Lazy<BackupService> backup, RpcTable calls, CancellationToken stopping) : INodePart
{
    private volatile bool _isStarted;
    private Task? _rounds;

    /// <summary>True if the node runs on the thread pool, rather than in the simulator or on a test scheduler.</summary>
    public bool UsesThreadPool { get; private set; }

    public BackupService Service => backup.Value;

    public BackupHandlers Handlers => new(calls, () => backup.Value, () => UsesThreadPool);

    public void Start(ControllerClient controller)
    {
        UsesThreadPool = SynchronizationContext.Current is null;
        _isStarted = true;
        if (node.Meter is { } meter)
            new BackupMetrics(meter, node.Live, backup).Register();
    }

    /// <summary>
    /// Starts the backup loop once backups are enabled. At least one image always follows <see cref="Start"/>: the one that unfences this
    /// broker.
    /// </summary>
    public void Apply(MetadataImage image, IReadOnlyCollection<Uuid> touched)
    {
        if (_isStarted && node.Live.Current.BackupUrl is { Length: > 0 } && !stopping.IsCancellationRequested)
            _rounds ??= RunAsync(backup.Value);
    }

    private static async Task RunAsync(BackupService service)
    {
        await Task.Yield();
        await service.RunAsync();
    }
}
