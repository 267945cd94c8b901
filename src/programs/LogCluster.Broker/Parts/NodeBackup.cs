using System.Diagnostics.Metrics;
using LogCluster.Backup;
using LogCluster.Backup.Runtime;
using LogCluster.Core;
using LogCluster.Metadata.Images;
using LogCluster.Node.Authorization;
using LogCluster.Node.Coordination;
using LogCluster.Node.Rpc;
using LogCluster.Protocol;
using LogCluster.Storage.Objects;

namespace LogCluster.Broker.Parts;

/// <summary>
/// Hosts a broker's backup and restore service. The service is built on first use, and runs no loop until backups are enabled. Thread-safe.
/// </summary>
internal sealed class NodeBackup(PartEnvironment node, Func<BucketAddress, IObjectStore> connect) : INodePart, IDisposable
{
    private readonly Lock _lock = new();
    private readonly CancellationTokenSource _stop = new();
    private readonly List<IDisposable> _connections = [];
    private Lazy<BackupService>? _service;
    private RpcTable? _table;
    private Task? _rounds;

    /// <summary>True if the node runs on the thread pool, rather than in the simulator or on a test scheduler.</summary>
    private bool _usesPool;

    public BackupFailpoints Failpoints => node.Probe.Backup;

    /// <summary>Supplies the broker's services once they exist, and registers the backup metrics.</summary>
    public void Open(Func<RepositoryCache, CancellationToken, BackupContext> createContext, Authorizer authorizer)
    {
        _usesPool = SynchronizationContext.Current is null;
        _service = new(() =>
            new(
                createContext(Own(new RepositoryCache(connect, node.Runtime.Time, _stop.Token)), _stop.Token),
                authorizer,
                _table!,
                OpenRouter
            )
        );
        node.Metrics?.Meter.CreateObservableGauge(
            "logcluster.backup.age",
            () => Measure(ageMs => ageMs),
            "s",
            "Age of the latest complete restore point. Only the backup coordinator reports this metric."
        );
        node.Metrics?.Meter.CreateObservableGauge(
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

    /// <summary>Registers the handlers of the backup calls. The first call builds the service.</summary>
    public void Register(RpcTable table)
    {
        _table = table;
        new BackupHandlers(table, () => _service!.Value, () => _usesPool).Register();
    }

    /// <summary>
    /// Starts the backup loop once backups are enabled. At least one image always follows <see cref="Open"/>: the one that unfences this
    /// broker.
    /// </summary>
    public void Apply(MetadataImage image, IReadOnlyCollection<Uuid> touched)
    {
        if (_service is not null && node.Live.Current.BackupUrl is { Length: > 0 } && !_stop.IsCancellationRequested)
            _rounds ??= RunAsync(_service.Value);
    }

    public Task AbortWaitsAsync()
    {
        Dispose();
        return Task.CompletedTask;
    }

    /// <summary>Cancels all transfers. Shutdown does not wait for them, because they cannot append to closed partitions.</summary>
    public void Dispose()
    {
        _stop.Cancel();
        lock (_lock)
        {
            _connections.ForEach(connection => connection.Dispose());
            _connections.Clear();
        }
    }

    private static async Task RunAsync(BackupService service)
    {
        await Task.Yield();
        await service.RunAsync();
    }

    private void AddGauge(string name, Func<BackupService, long?> read, string description) =>
        node.Metrics?.Meter.CreateObservableGauge(
            $"logcluster.{name}",
            IEnumerable<Measurement<long>> () =>
                _service is { IsValueCreated: true } && read(_service.Value) is { } value ? [new(value)] : [],
            description: description
        );

    private IEnumerable<Measurement<double>> Measure(Func<long, long> millisecondsOf) =>
        _service is { IsValueCreated: true, Value.AgeMs: { } ageMs } ? [new(millisecondsOf(ageMs) / 1000.0)] : [];

    private LeaderRouter OpenRouter() =>
        Own(new LeaderRouter(node.Self, "backup", NodeQueues.RequestTimeout, node.Replication, node.Runtime));

    private T Own<T>(T connection)
        where T : IDisposable
    {
        lock (_lock)
        {
            if (_stop.IsCancellationRequested)
                connection.Dispose();
            else
                _connections.Add(connection);
            return connection;
        }
    }
}
