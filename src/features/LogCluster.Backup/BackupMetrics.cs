using System.Diagnostics.Metrics;
using LogCluster.Node.Settings;

namespace LogCluster.Backup;

/// <summary>The backup and restore gauges of a broker. They report nothing until the service is built.</summary>
internal sealed class BackupMetrics(Meter meter, LiveConfig config, Lazy<BackupService> backup)
{
    public void Register()
    {
        meter.CreateObservableGauge(
            "logcluster.backup.age",
            () => Measure(ageMs => ageMs),
            "s",
            "Age of the latest complete restore point. Only the backup coordinator reports this metric."
        );
        meter.CreateObservableGauge(
            "logcluster.backup.lag.limit",
            () => Measure(_ => config.Current.BackupLagMs),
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

    private void AddGauge(string name, Func<BackupService, long?> read, string description) =>
        meter.CreateObservableGauge(
            $"logcluster.{name}",
            IEnumerable<Measurement<long>> () => backup is { IsValueCreated: true } && read(backup.Value) is { } value ? [new(value)] : [],
            description: description
        );

    private IEnumerable<Measurement<double>> Measure(Func<long, long> millisecondsOf) =>
        backup is { IsValueCreated: true, Value.AgeMs: { } ageMs } ? [new(millisecondsOf(ageMs) / 1000.0)] : [];
}
