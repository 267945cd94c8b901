using System.Diagnostics.Metrics;
using LogCluster.Backup;
using LogCluster.Node.Controllers;
using LogCluster.Node.Modules;

namespace LogCluster.Standby;

/// <summary>The module that lets a cluster be a standby, or the source of one. It shares the backup's memory pool.</summary>
public sealed class StandbyModule : INodeModule
{
    public void Install(ModuleHost host)
    {
        var backup = host.Parts.Require<BackupPart>();
        var service = new Lazy<StandbyService>(() => new(host, backup.Service.Context));
        host.Parts.Add(new StandbyPart(host, service));
        new StandbyHandlers(host.Services, backup.Handlers, () => service.Value).Register();
        host.AddControllerCall(RpcCalls.AlterStandby, (controller, request) =>
            controller.AlterStandbyAsync(request, host.Services.Metadata.Current)
        );
    }
}

/// <summary>Hosts a broker's standby service, which is built on first use, and runs no loop until the cluster is a standby.</summary>
internal sealed class StandbyPart(ModuleHost host, Lazy<StandbyService> service) : INodePart
{
    private volatile bool _isStarted;
    private Task? _loops;

    public void Start(ControllerClient controller)
    {
        _isStarted = true;
        AddGauge(
            "ready",
            unit: null,
            report => [new(report.IsReady ? 1 : 0)],
            "1 if a failover would succeed now. Only the standby coordinator reports the standby metrics."
        );
        AddGauge(
            "sync.point.age",
            "s",
            report => report.PointAgeMs < 0 ? [] : [new(report.PointAgeMs / 1000.0)],
            "Age of the last sync point: the writes that a failover may lose."
        );
        AddGauge("lag.limit", "s", report => [new(report.State.LagMs / 1000.0)], "The age beyond which the sync point is late.");
        AddGauge(
            "remaining.offsets",
            unit: null,
            report => [new(report.Topics.Sum(topic => topic.LagOffsets))],
            "Offsets that the standby still has to copy."
        );
        AddGauge(
            "topic.blocked",
            unit: null,
            report =>
                report
                    .Topics.Where(topic => topic.Status == CopyStatus.Blocked)
                    .Select(topic => new Measurement<double>(1, KeyValuePair.Create("topic", (object?)topic.Name))),
            "1 for each topic that differs from its source, and waits for logctl standby resync."
        );
    }

    public void Apply(MetadataImage image, IReadOnlyCollection<Uuid> touched)
    {
        if (_isStarted && (image.Standby.IsCoordinated() || image.Standby.AwaitsFence) && !host.Stopping.IsCancellationRequested)
            _loops ??= RunAsync();
    }

    private async Task RunAsync()
    {
        await Task.Yield();
        await service.Value.RunAsync(samples: host.Node.Meter is not null);
    }

    private void AddGauge(string name, string? unit, Func<StandbyReport, IEnumerable<Measurement<double>>> read, string description) =>
        host.Node.Meter?.CreateObservableGauge(
            $"logcluster.standby.{name}",
            () => service is { IsValueCreated: true, Value.Sampled: { } report } ? read(report) : [],
            unit,
            description
        );
}
