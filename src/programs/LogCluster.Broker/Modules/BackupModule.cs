using System.Diagnostics.Metrics;
using LogCluster.Backup;
using LogCluster.Backup.Runtime;
using LogCluster.Core;
using LogCluster.Core.Buffers;
using LogCluster.DeliveryEngine;
using LogCluster.Metadata.Images;
using LogCluster.Node.Controllers;
using LogCluster.Node.Modules;
using LogCluster.Node.Rpc;
using LogCluster.Protocol;
using LogCluster.Protocol.Rpc;

namespace LogCluster.Broker.Modules;

/// <summary>The module that adds continuous backup and restore to a node.</summary>
internal sealed class BackupModule : INodeModule
{
    public void Install(ModuleHost host)
    {
        var services = host.Services;
        var memory = host.Budgets.Add(new("backup", host.Budgets.HeapBytes / 16));
        var service = new Lazy<BackupService>(() =>
            new(CreateContext(host, memory), services.Authorizer, services.BrokerCalls, () => host.OpenRouter("backup"))
        );
        var backup = host.Parts.Add(new BackupPart(host.Node, service, services.BrokerCalls, host.Stopping));
        backup.Handlers.Register();
        host.AddControllerCall(RpcCalls.RestoreMetadata, (controller, request) =>
            controller.RestoreMetadataAsync(request, services.Metadata.Current)
        );
    }

    private static BackupContext CreateContext(ModuleHost host, MemoryBudget memory)
    {
        var (node, services, queues) = (host.Node, host.Services, host.Parts.Require<ShareGroupPart>());
        return new()
        {
            Self = node.Self,
            Runtime = node.Runtime,
            Live = node.Live,
            Metadata = services.Metadata,
            Controller = services.Controller,
            Partitions = node.Partitions,
            Groups = services.Groups,
            Transactions = services.Transactions.Coordinator,
            ProducerIds = services.Transactions.ProducerIds,
            Queues = queues.Engine,
            Exchanges = host.Parts.Require<ExchangePart>().Services,
            OffsetsTopic = services.OffsetsTopic,
            ShareStateTopic = queues.StateTopic,
            RequireRegistry = () => host.Parts.Require<SchemaRegistryPart>().Built,
            RequireQueueService = host.Parts.Require<AmqpPart>().Require,
            Failpoints = node.InjectedOr(BackupFailpoints.None),
            Repositories = host.Own(new RepositoryCache(host.OpenStore, node.Runtime.Time, host.Stopping)),
            Memory = memory,
            StatePools = [host.Budgets.Groups, host.Parts.Require<AmqpPart>().Budgets.AmqpObjects],
            Stopping = host.Stopping,
        };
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
        node.Meter?.CreateObservableGauge(
            "logcluster.backup.age",
            () => Measure(ageMs => ageMs),
            "s",
            "Age of the latest complete restore point. Only the backup coordinator reports this metric."
        );
        node.Meter?.CreateObservableGauge(
            "logcluster.backup.lag.limit",
            () => Measure(_ => node.Live.Current.BackupLagMs),
            "s",
            "The age beyond which the backup is late: logcluster.backup.lag.ms."
        );
        AddGauge(
            "backup.missing.objects",
            service => service.MissingCount,
            "Objects that retained restore points lacked in the last check."
        );
        AddGauge(
            "restore.running",
            service => service.Restore is { } report ? (report.IsRunning ? 1 : 0) : null,
            "1 while this broker coordinates a restore, and 0 afterwards."
        );
        AddGauge(
            "restore.completed.offsets",
            service => service.Restore?.Items.Sum(item => item.RestoredOffsets),
            "Offsets that the current or last restore has written."
        );
        AddGauge(
            "restore.remaining.offsets",
            service =>
                service.Restore?.Items.Where(item => item.State == RestoreState.Pending).Sum(item => item.Offsets - item.RestoredOffsets),
            "Offsets that the current restore still has to write."
        );
        AddGauge(
            "restore.differences",
            service =>
                service.Restore is { } report
                    ? report.Differences.Count + report.Items.Count(item => item.State == RestoreState.Failed)
                    : null,
            "Failed items, conflicts and other differences that the current or last restore has reported."
        );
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

    private void AddGauge(string name, Func<BackupService, long?> read, string description) =>
        node.Meter?.CreateObservableGauge(
            $"logcluster.{name}",
            IEnumerable<Measurement<long>> () => backup is { IsValueCreated: true } && read(backup.Value) is { } value ? [new(value)] : [],
            description: description
        );

    private IEnumerable<Measurement<double>> Measure(Func<long, long> millisecondsOf) =>
        backup is { IsValueCreated: true, Value.AgeMs: { } ageMs } ? [new(millisecondsOf(ageMs) / 1000.0)] : [];
}
